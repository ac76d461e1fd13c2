"""Whether results may be published under the version that their program reports."""
import pathlib
import subprocess


def has_sources_of(root: pathlib.Path, commit: str) -> bool:
    """Whether the product's files in `root` are those of the commit. False if git does not know the commit."""
    compare = ["git", "diff", "--quiet", commit, "--", "src", "include", "proto"]
    return subprocess.run(compare, cwd=root, stderr=subprocess.DEVNULL, check=False).returncode == 0


def refusal(name: str, version: str, commit: str, root: pathlib.Path, releases: dict[str, str]) -> str | None:
    """The reason against it, if there is one. `releases`: the commit of each released version."""
    if not has_sources_of(root, commit):
        return f"{name} was measured on {commit}, whose sources are not today's; commit, and measure it again"
    if version in releases and not has_sources_of(root, releases[version]):
        return (f"{name} would be labelled kvd {version}, but the sources are not those of the release {version}; "
                "raise the version, and measure it again")
    return None
