#!/usr/bin/env python3
"""Prints docs/configuration.md, from `kvd --help`, which comes from the flag table.

  flag-reference.py build/release/bin/kvd > docs/configuration.md
"""
import subprocess
import sys

INTRODUCTION = """\
This page lists every flag of the server `kvd`, as `kvd --help` does. To change one on a running cluster, follow
[Change a setting](production.md#change-a-setting).

You can give each flag as a variable instead. For example, `--data-dir` is `ETCD_DATA_DIR`, or `KVD_DATA_DIR`.
[Cluster file and configuration file](config-file.md) explains the other sources of settings, the units, and `--check-config`.

A flag marked (\\*) has no effect. kvd accepts it so that etcd's command lines keep working."""


def unwrapped(lines):
    """Joins the lines of each explanation."""
    joined = []
    for line in lines:
        if line.startswith("    ") and joined[-1].startswith("    "):
            joined[-1] += " " + line.strip()
        else:
            joined.append(line)
    return joined


def page(lines):
    first = next(i for i, line in enumerate(lines) if line.startswith("Every flag"))
    groups = lines.index("", first)
    yield "# Flags\n\n<!-- Written by scripts/flag-reference.py from src/server/config/settings.inc. -->\n"
    yield INTRODUCTION
    for line, following in zip(lines[groups:], lines[groups + 1:] + [""]):
        if line.startswith("  --") and following.startswith("    "):
            flag, _, default = line.strip().partition(" ")
            cells = f"`{flag}`", default and f"`{default}`", following.strip().replace("*", "\\*").replace("<", "\\<")
            yield "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |"
        elif line.startswith("    --"):
            yield " ".join(f"`{flag}`" for flag in line.split())
        elif line and not line.startswith(" "):
            yield f"\n## {line.removesuffix(':')}\n"
            if following.startswith("  --"):
                yield "| flag | default | meaning |\n|---|---|---|"


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    print("\n".join(page(unwrapped(subprocess.check_output([sys.argv[1], "--help"], text=True).splitlines()))))
