#!/usr/bin/python3
"""Every link to a page leads to a page and a section that exist, and the tables of contents list every page.

It checks the links in all Markdown files, and the pages that messages, comments, alerts, scripts and the chart name. These
name a section as `docs/PAGE.md#anchor`, or as `"Heading" in docs/PAGE.md`. It needs no build.
"""
import functools
import os
import pathlib
import re
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
# The tests of an earlier release name the pages of that release.
NOT_READ = ("build", "node_modules", "__pycache__", "tests/released/", "tests/fuzz/corpus", "tests/lint/doc_links.py")


def prose(page):
    return re.sub(r"^ *```.*?^ *```$", "", page.read_text(encoding="utf-8"), flags=re.MULTILINE | re.DOTALL)


def links(page):
    return re.findall(r"\]\((?!https?:|mailto:)([^)#\s]*)#?([^)\s]*)\)", prose(page))


def anchor_of(heading):
    """As GitHub makes it."""
    return re.sub(r"[^\w -]", "", re.sub(r"\]\(.*?\)", "", heading).lower()).replace(" ", "-")


@functools.cache
def anchors(page):
    found = [anchor_of(heading) for heading in re.findall(r"^#+ (.+)$", prose(page), re.MULTILINE)]
    return {f"{name}-{found[:i].count(name)}" if name in found[:i] else name for i, name in enumerate(found)}


def mentions(path):
    """The pages and anchors in a file that is not Markdown. A heading can go on in the next string or line of a comment."""
    text = path.read_bytes().decode(errors="replace")
    text = re.sub(r'(?<!\\)"\s*\n\s*"', "", text).replace('\\"', '"')
    text = re.sub(r"\s*\n\s*(//|#)? *", " ", text)
    for heading, page, anchor in re.findall(r'(?:"(\w[^"]*)" (?:in|of) \S*)?\b(docs/[a-z0-9/-]+\.md)(?:#([\w-]+))?', text):
        yield page, anchor or anchor_of(heading)


def files(root):
    for folder, folders, names in os.walk(root):
        paths = {name: pathlib.Path(folder, name) for name in [*folders, *names]}
        read = {name for name, path in paths.items() if name not in NOT_READ and not name.startswith(".git")
                and (name == "README.md" or not path.relative_to(root).as_posix().startswith(NOT_READ))}
        folders[:] = sorted(read.intersection(folders))
        yield from (paths[name] for name in sorted(read.intersection(names)) if paths[name].is_file())


def faults(root):
    for path in files(root):
        is_page = path.suffix == ".md"
        # A script makes each file of that folder a part of the page with the same name.
        place = root / "docs" / path.name if path.parent == root / "scripts/reference" else path
        for name, anchor in dict.fromkeys(links(path) if is_page else mentions(path)):
            target = (place.parent if is_page else root) / name if name else place
            if not target.exists():
                yield f"{path.relative_to(root)}: there is no {name}"
            elif anchor and anchor not in anchors(target):
                yield f"{path.relative_to(root)}: {name or path.name} has no section #{anchor}"
    for contents in (root / "docs").rglob("README.md"):
        listed = {name for name, _ in links(contents)} | {"README.md"}
        for page in sorted(contents.parent.glob("*.md")):
            if page.name not in listed:
                yield f"{contents.relative_to(root)}: does not list {page.name}"


def check_planted_faults():
    planted = {
        "docs/README.md": "[a](a.md#a-disk-is-lost) [b](gone.md) [c](a.md#gone)",
        "docs/a.md": "# A `disk` is lost\n",
        "docs/unlisted.md": "",
        "alerts.yml": "url: file:///usr/share/doc/kvd/docs/a.md#a-disk-is-lost\nurl: docs/a.md#renamed\n# (docs/moved.md)",
        "message.cc": r'f("see \"A disk is lost\" in docs/a.md", "see \"A cat "' + "\n" + r'  "is lost\" in docs/a.md");',
    }
    with tempfile.TemporaryDirectory() as directory:
        root = pathlib.Path(directory)
        (root / "docs").mkdir()
        for name, text in planted.items():
            (root / name).write_text(text)
        found = sorted(fault.split()[-1] for fault in faults(root))
    assert found == ["#a-cat-is-lost", "#gone", "#renamed", "docs/moved.md", "gone.md", "unlisted.md"], found


check_planted_faults()
sys.exit("\n".join(faults(ROOT)) or None)
