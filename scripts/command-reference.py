#!/usr/bin/env python3
"""Prints docs/kvctl.md or docs/kvutl.md, from what the program says with --help.

  command-reference.py build/release/bin/kvctl > docs/kvctl.md
"""
import sys
from collections.abc import Iterator

from tool_help import Command, Flag, Tool, read_tool

INTRODUCTIONS = {
    "kvctl": """It has the commands, flags, output and exit codes of `etcdctl`, and more commands.
[First steps](first-steps.md) shows it at work, and [Networking](bootstrapping.md#networking) explains endpoints and proxies.
[Scripts](scripts.md) has the fields of `-w json`.

A flag of every command can also be a variable: `--endpoints` is `KVCTL_ENDPOINTS` or `ETCDCTL_ENDPOINTS`. It is an error to
set both the flag and its variable.""",
    "kvutl": """It has the commands of `etcdutl`, and more. Only `cluster-file --rotate-cas` needs running members.
[Recovery](recovery.md) and [Backup and restore](backup.md) show it at work.
[Scripts](scripts.md) has the fields of `-w json`.""",
}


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
    yield f"# {tool.name}\n\n<!-- Written by scripts/command-reference.py from `{tool.name} --help`. -->\n"
    yield f"`{tool.name}` is {tool.summary}. {INTRODUCTIONS[tool.name]}"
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


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    print("\n".join(page(read_tool(sys.argv[1]))))
