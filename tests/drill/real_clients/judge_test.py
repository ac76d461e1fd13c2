"""The verdict of the drill fails each result that docs/guarantees.md rules out."""
import run
from faults import FAULTS
from one_round import USUAL, Result, Tally
from worker import ALL, BALANCED, ONE


def passes(fault, client, on_kvd, on_etcd):
    """With so many failed calls in each round."""
    results = {(server, name, "leader"): Result({client: Tally(26, [(9, "no leader")] * failed)}, [], 0)
               for name in FAULTS for server, failed in (("kvd", on_kvd), ("etcd", on_etcd))}
    return not run.verdict(results, ("kvd", fault, "leader"), USUAL)


def main():
    for fault in FAULTS:
        for reach in (ALL, BALANCED):
            assert passes(fault, ("go", reach), 0, 0), (fault, reach)
            assert not passes(fault, ("go", reach), 1, 26), (fault, reach)
    for fault, kind, on_etcd, most in (("stall", "json", 0, 0), ("stall", "json", 2, 6), ("long-stall", "json", 0, 10),
                                       ("long-stall", "libkvd", 0, 0)):
        assert passes(fault, (kind, ONE), most, on_etcd), (fault, kind)
        assert not passes(fault, (kind, ONE), most + 1, on_etcd), (fault, kind)


if __name__ == "__main__":
    main()
