"""Runs the commands on a page of docs/.

`check` runs the blocks of ```sh as one script, in which a comment behind a command is a part of its output. `follow` also runs
the blocks of ```console, and compares their output. `Page` is for commands that belong on different machines, or between steps
that the page describes in words.
"""
import os
import pathlib
import re
import subprocess
import textwrap

from lib import testing
from lib.releases import ROOT

FENCED = re.compile(r"^ *```(\w*)\n(.*?)^ *```$", re.MULTILINE | re.DOTALL)
COMMAND = re.compile(r"(\w+=\S+ )*(\S*/)?(kvd|kvctl|kvutl|kvbench|etcdctl|etcdutl|kubectl|kubeadm|crictl|helm|podman|docker|aws|"
                     r"systemctl|apt|make|curl|openssl|cp|mv|[\w-]+\.sh) \S")


def commands_in(language, block):
    """Those of one fenced block, without comments. A block without a language may have commands too."""
    lines = [line.strip() for line in re.sub(r" *\\\n *", " ", block).splitlines()]
    if language == "console":
        return [line[2:] for line in lines if line.startswith("$ ")]
    if language in ("sh", "bash", "shell"):
        return [re.sub(r" +#.*", "", line) for line in lines if line and not line.startswith("#")]
    return [] if language else [line.removeprefix("$ ") for line in lines if COMMAND.match(line.removeprefix("$ "))]


class Page:
    """Hands out the commands of a page, also those within sentences. `finish` fails if one was neither taken nor left."""

    def __init__(self, name, fill=None, text=None):
        """`fill`: what stands for the placeholders of the page. `text`: a part of the page, in the place of all of it."""
        self.name, self.fill = name, fill or {}
        self.text = text or pathlib.Path(ROOT, "docs", name).read_text(encoding="utf-8")
        self.blocks = [(language, textwrap.dedent(block)) for language, block in FENCED.findall(self.text)]
        spans = [" ".join(span.split()) for span in re.findall(r"`([^`]+)`", FENCED.sub("", self.text))]
        self.commands = {command for block in self.blocks for command in commands_in(*block)}
        self.commands.update(span for span in spans if COMMAND.match(span))
        self.taken, self.left = set(), set()

    def _heading(self, title):
        found = re.search(rf"^(#+) {re.escape(title)}$", self.text, re.MULTILINE)
        assert found, f"docs/{self.name} has no section {title!r}"
        return found

    def section(self, title):
        """A page of this section and its subsections."""
        heading = self._heading(title)
        text = re.split(rf"^#{{2,{len(heading[1])}}} ", self.text[heading.end():], flags=re.MULTILINE)[0]
        return Page(self.name, self.fill, text)

    def before(self, title):
        """A page of all that stands before this section."""
        return Page(self.name, self.fill, self.text[:self._heading(title).start()])

    def _find(self, beginning):
        found = [beginning] if beginning in self.commands else [one for one in self.commands if one.startswith(beginning)]
        assert len(found) == 1, f"docs/{self.name} has {len(found)} commands that begin with {beginning!r}: {found}"
        return found[0]

    def take(self, *beginnings, fill=None):
        """A script of the commands that begin with these texts."""
        commands = [self._find(beginning) for beginning in beginnings]
        self.taken.update(commands)
        script = "\n".join(commands)
        for placeholder, text in {**self.fill, **(fill or {})}.items():
            script = script.replace(placeholder, text)
        return script

    def _block(self, beginning):
        found = [block for block in self.blocks if block[1].lstrip().startswith(beginning)]
        assert len(found) == 1, f"docs/{self.name} has {len(found)} blocks that begin with {beginning!r}"
        return found[0]

    def block(self, beginning):
        """The text of a fenced block."""
        return self._block(beginning)[1]

    def take_block(self, beginning, fill=None):
        return self.take(*commands_in(*self._block(beginning)), fill=fill)

    def leave(self, test, *beginnings):
        """`test`: the script below tests/conformance that runs these commands, or None."""
        assert test is None or os.path.exists(f"{ROOT}/tests/conformance/{test}"), test
        commands = [self._find(beginning) for beginning in beginnings]
        self.left.update(commands)
        testing.step(f"left to {test or 'no test'}: {'; '.join(commands)}")

    def names_only(self, *names):
        """These stand in a sentence as the name of a command, without its arguments."""
        self.left.update(self._find(name) for name in names)

    def finish(self):
        forgotten = self.commands - self.taken - self.left
        assert not forgotten, f"no test runs these commands of docs/{self.name}: {sorted(forgotten)}"
        testing.step(f"{len(self.taken)} commands do what docs/{self.name} says")


def mortal(command):
    """A pair for `replace`: the command, which the page starts in the background, exits with the page's shell."""
    return command, f"setpriv --pdeathsig KILL {command}"


def expect_lines(command, shown, output):
    """Each line that a page shows is in the output. Times, IDs and numbers of three digits or more may differ."""
    varies = r"…|\d{4}-\d\d-\d\dT[\d:.]+Z|\b(?=[a-f]*\d)[0-9a-f]{3,}\b"
    lines = [" ".join(line.split()) for line in output.splitlines()]
    for line in filter(str.strip, shown.splitlines()):
        parts = re.split(varies, re.sub(r" ?… ?", "…", " ".join(line.split())))
        pattern = ".*".join(map(re.escape, parts))
        assert any(re.fullmatch(pattern, one) for one in lines), f"{command}\n  the page: {line}\n  in fact:  {output}"


def follow(page, environment, directory, replace=(), at_least=1):
    """Runs the blocks of a `Page` as one script. `replace`: pairs of a text in the blocks, and what it has to be here."""
    blocks = [block for block in page.blocks if block[0] in ("sh", "console")]
    for there, here in replace:
        assert any(there in text for _, text in blocks), there
        blocks = [(language, text.replace(there, here)) for language, text in blocks]
    steps = []  # (commands, their output on the page)
    for language, text in blocks:
        shown = re.findall(r"^\$ (.*)\n((?:(?!\$ ).*\n)*)", text.replace("\\\n", ""), re.MULTILINE)
        steps += [(text, "")] if language == "sh" else shown
    compared = sum(bool(shown) for _, shown in steps)
    assert compared >= at_least, compared
    script = "".join(f"{commands}\necho; echo '--- end ---'\n" for commands, _ in steps)
    done = subprocess.run(["bash", "-e", "-c", script], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=180,
                          env=environment, cwd=directory)
    assert done.returncode == 0, done.stdout
    for (commands, shown), output in zip(steps, done.stdout.split("--- end ---\n")[:-1], strict=True):
        expect_lines(commands, shown, output)
    testing.step(f"{compared} commands print what docs/{page.name} shows")


def check(page, environment, directory, replace=(), at_least=10):
    """`replace`: pairs of a text on the page, and what it has to be here."""
    with open(os.path.join(ROOT, "docs", page)) as text:
        commands = "\n".join(re.findall(r"^```sh\n(.*?)^```$", text.read(), re.MULTILINE | re.DOTALL))
    for there, here in replace:
        assert there in commands
        commands = commands.replace(there, here)
    # (command, its output): a comment after a blank or more.
    expected = [(command.strip(), output) for command, output in re.findall(r"^(.*\S) +# (.+)$", commands, re.MULTILINE)]
    assert len(expected) >= at_least
    # Each command with an output says where it ends.
    script = re.sub(r"^(.*\S) +# .+$", r"{ \1; } 2>&1; echo; echo '---'", commands, flags=re.MULTILINE)
    done = subprocess.run(["bash", "-e", "-c", script], capture_output=True, text=True, timeout=120, env=environment,
                          cwd=directory)
    outputs = done.stdout.split("---\n")
    for (command, output), seen in zip(expected, outputs):
        assert output in seen, f"{command}\n  the page: {output}\n  in fact:  {seen}"
    assert done.returncode == 0, done.stderr + done.stdout
    assert len(outputs) == len(expected) + 1
    testing.step(f"{len(expected)} commands do what docs/{page} says")
