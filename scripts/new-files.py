#!/usr/bin/python3
"""Lists the files that were added after the last commit without linters, one a line. Untracked files count. A file of that
commit stays old when it is moved. Run it at the top of the repository. Exit code 1 if the history does not reach the commit."""
import argparse
import os
import pathlib
import re
import subprocess
import sys
import tempfile

BASE = "4afb066ba5b8651e3bc65ff3b3bb23deeb8c245a"
SUFFIXES = {"c++": (".h", ".hpp", ".c", ".cc", ".cpp"), "python": (".py", ".pyi"), "shell": (".sh", ".bash"),
            "javascript": (".js", ".mjs"), "go": (".go",)}
INTERPRETERS = {"python": rb"#!.*\bpython", "shell": rb"#!.*\b(ba|da)?sh\b"}


def git(*arguments: str, index: str | None = None) -> list[str]:
    """The NUL-separated fields that the command prints."""
    environment = {**os.environ, "GIT_INDEX_FILE": index} if index else None
    output = subprocess.run(["git", *arguments], env=environment, stdout=subprocess.PIPE, text=True, check=True).stdout
    return [field for field in output.split("\0") if field]


def follow_moves(old: set[str], command: str, *arguments: str, index: str | None = None) -> set[str]:
    """`old`, and the names that its files get in the moves that `git diff` or `git log` lists."""
    fields = git(command, "-z", "--name-status", "--find-renames", "-l0", "--diff-filter=R", *arguments, "--", index=index)
    names = set(old)
    for source, target in zip(fields[1::3], fields[2::3], strict=True):
        if source in names:
            names.add(target)
    return names


def new_files(base: str) -> list[str]:
    original = set(git("ls-tree", "-rz", "--name-only", base))
    # Commit by commit, because later changes can make a moved file too different from its original.
    old = follow_moves(original, "log", "--format=", "--reverse", "--topo-order", "--no-merges", f"{base}..HEAD")
    # Git finds moves only among the files of an index, so a temporary one names the untracked files too.
    with tempfile.TemporaryDirectory() as directory:
        index = os.path.join(directory, "index")
        git("read-tree", "HEAD", index=index)
        git("add", "--intent-to-add", ".", index=index)
        old |= follow_moves(old, "diff", "HEAD", index=index) | follow_moves(original, "diff", base, index=index)
        present = git("ls-files", "-z", index=index)
    return [path for path in present if path not in old and os.path.isfile(path) and not os.path.islink(path)]


def changed_files(commit: str) -> set[str]:
    untracked = git("ls-files", "-z", "--others", "--exclude-standard")
    return {*untracked, *git("diff", "-z", "--name-only", "--no-renames", commit, "--")}


def language(path: str) -> str | None:
    for name, suffixes in SUFFIXES.items():
        if path.endswith(suffixes):
            return name
    with pathlib.Path(path).open("rb") as file:
        first_line = file.readline(200)
    return next((name for name, pattern in INTERPRETERS.items() if re.match(pattern, first_line)), None)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("language", choices=SUFFIXES)
    parser.add_argument("--base", default=BASE, help="the commit whose files are old")
    parser.add_argument("--changed-since", metavar="COMMIT", help="leave out the files that are the same in this commit")
    args = parser.parse_args()
    if subprocess.run(["git", "merge-base", "--is-ancestor", args.base, "HEAD"], check=False).returncode != 0:
        sys.exit(f"new-files: the history does not reach the commit {args.base}. In a shallow clone, run: git fetch --unshallow")
    changed = changed_files(args.changed_since or args.base)
    for path in new_files(args.base):
        if path in changed and language(path) == args.language:
            print(path)


if __name__ == "__main__":
    main()
