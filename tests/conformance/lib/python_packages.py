"""Packages from PyPI for one test, apart from those of the system."""
import fcntl
import os
import re
import subprocess

# Debian's: programs that the tests start as another user can run it wherever the tests' own Python is.
PYTHON = "/usr/bin/python3"


def install(args, *requirements):
    """The directory of these packages, for PYTHONPATH."""
    name = re.sub(r"[^\w.]+", "-", " ".join(requirements))
    directory = os.path.join(os.path.abspath(args.work_dir), "python", name)
    os.makedirs(os.path.dirname(directory), exist_ok=True)
    with open(directory + ".lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # tests that run side by side need the same packages
        if not os.path.exists(directory):
            command = [PYTHON, "-m", "pip", "install", "--quiet", "--target", directory + ".new", "--upgrade", *requirements]
            subprocess.run(command, timeout=300, check=True)
            os.rename(directory + ".new", directory)
    return directory
