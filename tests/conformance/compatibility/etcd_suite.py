"""Some of etcd's own end-to-end tests, with kvd in the place of etcd. `make proof` runs all of them.

TESTS is a name of the table below, or SUITE:PATTERN with a name of lib/suites.py, for example common:TestKVPut. The
output is in the folder etcd_suite_TESTS in --work-dir.
"""
import os
import re
import shutil
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.suites import FAIL, PASS, SUITES

SETS = {
    # Not TestAuthority, which reads the debugging output of Go's HTTP/2.
    "auth": "common:Auth([A-Z]|$)|User|Role",
    "gateway": "e2e:^TestCurlV3",
}


def main():
    args = testing.arguments(__doc__, tests=None)
    name, pattern = SETS.get(args.tests, args.tests).split(":", 1)
    suite = SUITES[name]
    logs = os.path.join(args.work_dir, f"etcd_suite_{re.sub('[^A-Za-z0-9]+', '_', args.tests)}")
    shutil.rmtree(logs, ignore_errors=True)
    results = suite.run(args.work_dir, args.implementation.binary, suite.tests(args.work_dir, pattern), logs)
    passed, failed = ([test for test, result in results.items() if result == wanted] for wanted in (PASS, FAIL))
    testing.step(f"{len(passed)} tests passed, {len(failed)} failed, {len(results) - len(passed) - len(failed)} skipped")
    if failed or not passed:
        sys.exit(f"failed: {' '.join(failed)}; see {logs}")


if __name__ == "__main__":
    main()
