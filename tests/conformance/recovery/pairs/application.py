"""A program with an embedded member: application.py serve|failover|recover|take_back ARGUMENTS-IN-JSON"""
import json
import logging
import queue
import sys

import kvd


def main():
    action, arguments = sys.argv[1], json.loads(sys.argv[2])
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    try:
        if action == "serve":
            ends = queue.Queue()
            with kvd.Store(**arguments, on_end=ends.put):
                sys.exit(f"the member has ended: {ends.get()}")
        kept = {"failover": kvd.failover, "recover": kvd.recover, "take_back": kvd.take_back}[action](**arguments)
        # In one write, because the thread of the log shares this pipe.
        sys.stdout.write(f"the result names the writes after revision {kept}\n")
    except kvd.Error as error:
        sys.exit(f"Error: {error}")


main()
