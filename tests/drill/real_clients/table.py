"""The failed calls of all rounds, as the tables of docs/guarantees.md."""
from faults import FAULTS

TITLES = {"go": "Go", "pick_first": "`pick_first`", "round_robin": "`round_robin`", "jetcd": "jetcd", "libkvd": "libkvd",
          "json": "JSON"}


def row(*cells):
    return "| " + " | ".join(cells) + " |"


def table(results, places, has_all):
    """`results`: by (server, fault, place). A cell has a number for each place, and those of etcd in brackets."""
    def counts(server, fault, kind):
        rounds = [results.get((server, fault, place)) for place in places]
        return " / ".join(str(len(one.tallies[kind, has_all].errors)) if one else "–" for one in rounds)

    def has(server, fault):
        return any((server, fault, place) in results for place in places)

    def cell(fault, kind):
        return counts("kvd", fault, kind) + (f" ({counts('etcd', fault, kind)})" if has("etcd", fault) and not has_all else "")

    kinds = [kind for kind in TITLES if any((kind, has_all) in result.tallies for result in results.values())]
    lines = [row("with all endpoints" if has_all else "with one endpoint", *map(TITLES.get, kinds)),
             "|---" * (len(kinds) + 1) + "|"]
    lines += [row(FAULTS[fault].title, *(cell(fault, kind) for kind in kinds)) for fault in FAULTS if has("kvd", fault)]
    return "\n".join(lines)
