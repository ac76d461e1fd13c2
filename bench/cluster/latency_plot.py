"""Draws the scenario "curve" as SVG: latency against throughput, on logarithmic axes."""
import math
import statistics

COLOURS = {"kvd": "#1864ab", "etcd": "#d9480f"}
WIDTH, HEIGHT, LEFT, TOP = 360, 260, 70, 70  # of a panel


def points(rounds, system, command):
    """(requests a second, median ms, p99 ms) for each number of calls in flight."""
    def median(name, figure):
        return statistics.median(r[system][name][figure] for r in rounds)

    return [(median(name, "ops_per_second"), median(name, "p50_us") / 1000, median(name, "p99_us") / 1000)
            for name in rounds[0][system] if name.startswith(command + "_")]


def axis(values, length):
    """The powers of ten around the values, and a function from a value to its position."""
    low, high = math.floor(math.log10(min(values))), math.floor(math.log10(max(values))) + 1
    return [10 ** power for power in range(low, high + 1)], lambda value: length * (math.log10(value) - low) / (high - low)


def panel(result, command, title):
    curves = {system: points(result["rounds"], system, command) for system in result["versions"]}
    rates, x = axis([point[0] for curve in curves.values() for point in curve], WIDTH)
    times, y = axis([time for curve in curves.values() for point in curve for time in point[1:]], -HEIGHT)
    yield f'<text x="{WIDTH / 2}" y="38" text-anchor="middle">{title} a second</text>'
    for rate in rates:
        yield f'<path d="M{x(rate):.1f} 0v{-HEIGHT}" stroke="#ddd"/>'
        yield f'<text x="{x(rate):.1f}" y="18" text-anchor="middle">{rate:,}</text>'
    for time in times:
        yield f'<path d="M0 {y(time):.1f}h{WIDTH}" stroke="#ddd"/>'
        yield f'<text x="-6" y="{y(time) + 4:.1f}" text-anchor="end">{time:g} ms</text>'
    for row, (system, curve) in enumerate(curves.items()):
        colour = COLOURS[system]
        for column, dashes in ((1, "none"), (2, "4 3")):
            line = " ".join(f"{x(point[0]):.1f},{y(point[column]):.1f}" for point in curve)
            yield f'<polyline points="{line}" fill="none" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}"/>'
        for rate, time, _ in curve:
            yield f'<circle cx="{x(rate):.1f}" cy="{y(time):.1f}" r="3" fill="{colour}"/>'
        yield f'<text x="8" y="{18 * (row + 1) - HEIGHT}" fill="{colour}">{result["versions"][system]}</text>'


def draw(result):
    out = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{2 * (LEFT + WIDTH + 30) + 10}" height="{TOP + HEIGHT + 50}" '
           'font-family="sans-serif" font-size="12">', '<rect width="100%" height="100%" fill="#fff"/>',
           '<text x="10" y="22" font-size="15">Latency against throughput: three members, TLS on both ports</text>',
           '<text x="10" y="42" fill="#555">1, 4, 16, 64 and 256 calls in flight. Solid: median. Dashed: 99th percentile. '
           'Lower and further right is better.</text>']
    for i, (command, title) in enumerate((("put", "puts"), ("get", "linearizable reads"))):
        out += [f'<g transform="translate({LEFT + i * (LEFT + WIDTH + 30)} {TOP + HEIGHT})">', *panel(result, command, title),
                "</g>"]
    return "\n".join([*out, "</svg>\n"])
