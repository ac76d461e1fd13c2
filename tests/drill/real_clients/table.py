"""The failed calls of all rounds, as tables. docs/benchmarks.md has the one for one endpoint."""
from faults import FAULTS

TITLES = {"go": "Go", "pick_first": "`pick_first`", "round_robin": "`round_robin`", "jetcd": "jetcd", "libkvd": "libkvd",
          "json": "JSON"}


def row(*cells):
    return "| " + " | ".join(cells) + " |"


def table(results, places, reach):
    """`results`: by (server, fault, place). A cell has a number for each place, and those of etcd in brackets."""
    def counts(server, fault, kind):
        rounds = [results.get((server, fault, place)) for place in places]
        return " / ".join(str(len(one.tallies[kind, reach].errors)) if one else "–" for one in rounds)

    def has(server, fault):
        return any((server, fault, place) in results for place in places)

    def cell(fault, kind):
        return counts("kvd", fault, kind) + (f" ({counts('etcd', fault, kind)})" if has("etcd", fault) else "")

    kinds = [kind for kind in TITLES if any((kind, reach) in result.tallies for result in results.values())]
    lines = [row(reach, *map(TITLES.get, kinds)),
             "|---" * (len(kinds) + 1) + "|"]
    lines += [row(FAULTS[fault].title, *(cell(fault, kind) for kind in kinds)) for fault in FAULTS if has("kvd", fault)]
    return "\n".join(lines)
