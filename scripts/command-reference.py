#!/usr/bin/env python3
"""Prints docs/kvctl.md or docs/kvutl.md, from what the program says with --help.

  command-reference.py build/release/bin/kvctl > docs/kvctl.md

The text before and after the commands is in scripts/reference.
"""
import pathlib
import sys
from collections.abc import Iterator

from tool_help import Command, Flag, Tool, read_tool

HANDWRITTEN = pathlib.Path(__file__).resolve().parent / "reference"


def cell(text: str) -> str:
    return text.replace("|", "\\|").replace("\\x", "\\\\x")


def flag_table(flags: list[Flag]) -> Iterator[str]:
    yield "\n| flag | default | meaning |\n|---|---|---|"
    for flag in flags:
        default = flag.default.removeprefix("[").removeprefix("=").strip('"[]')
        if "If not set:" in flag.text:  # the text has the default
            default = ""
        yield f"| `{flag.name}` | {f'`{default}`' if default else ''} | {cell(flag.text)} |"


def code(lines: list[str]) -> str:
    return "\n```\n" + "\n".join(lines) + "\n```"


def command_section(tool: Tool, command: Command) -> Iterator[str]:
    yield f"\n### {command.name}\n\n`{tool.name} {command.usage}`: {command.summary}."
    if command.details:
        yield "\n" + "\n".join("  " + line if line.startswith(" ") else line for line in command.details)
    if command.examples:
        yield code(command.examples)
    if command.flags:
        yield from flag_table(command.flags)


def page(tool: Tool) -> Iterator[str]:
    before, after = (HANDWRITTEN / f"{tool.name}.md").read_text(encoding="utf-8").split("<!-- commands -->")
    yield f"# {tool.name}\n"
    yield f"<!-- Written by scripts/command-reference.py from `{tool.name} --help` and scripts/reference/{tool.name}.md. -->\n"
    yield before.strip()
    yield code(tool.examples)
    yield "\n| topic | commands |\n|---|---|"
    for title, commands in tool.groups.items():
        links = ", ".join(f"[{command.name}](#{command.name.replace(' ', '-')})" for command in commands)
        yield f"| {title} | {links} |"
    yield "\n## Flags of every command"
    yield from flag_table(tool.flags)
    for title, commands in tool.groups.items():
        yield f"\n## {title}"
        for command in commands:
            yield from command_section(tool, command)
    yield "\n" + after.strip()


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    print("\n".join(page(read_tool(sys.argv[1]))))
