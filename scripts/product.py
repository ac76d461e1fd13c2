"""What a step of a release has tested: the files of the product, and whether some of them have changed."""
import hashlib
import os
import pathlib
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[1]
# What users get, and what builds and packs it, as git's pathspecs. The manual is left out, because it quotes the steps.
PRODUCT = ("cmake", "deploy", "include", "proto", "python/kvd", "src", "tools",
           "CMakeLists.txt", "CMakePresets.json", "Makefile", "pyproject.toml", "Dockerfile", ".dockerignore",
           "scripts/build-image.sh", "scripts/cross.sh", "scripts/debian", "scripts/dist*", "scripts/fetch-openssl.sh",
           "scripts/image-root.sh", "scripts/install-deps.sh", "scripts/package-deb.sh", "scripts/run-debhelper.sh",
           ":!*.md", ":!cmake/KvdSchedule.cmake", ":!cmake/tsan.supp")


def git(*words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    done = subprocess.run(["git", *words], cwd=ROOT, capture_output=True, encoding="utf-8", check=False)
    if check and done.returncode != 0:
        raise SystemExit(f"git {words[0]} has failed: {done.stderr.strip()}")
    return done


def files(*options: str) -> list[str]:
    # Without the user's own lists of ignored files, so that each clone counts the same files.
    return git("ls-files", "-z", "--exclude-per-directory=.gitignore", *options).stdout.split("\0")[:-1]


def fingerprint() -> str:
    """A hash of the product as it is on disk, with uncommitted and untracked files. No commit or rebase changes it."""
    digest = hashlib.sha256()
    for name in sorted(set(files("--cached", "--others", "--", *PRODUCT))):
        path = ROOT / name
        if path.is_symlink():
            digest.update(f"{name}\0link {os.readlink(path)}\0".encode())
        elif path.is_file():
            content = path.read_bytes()
            digest.update(f"{name}\0{path.stat().st_mode & 0o100} {len(content)}\0".encode() + content)
    return digest.hexdigest()[:12]


def has_changed(paths: tuple[str, ...], commit: str) -> bool:
    """Also true for a commit that is dirty, or that this clone lacks."""
    return git("diff", "--quiet", commit, "--", *paths, check=False).returncode != 0 or bool(files("--others", "--", *paths))


def current_commit() -> str:
    """The steps write pages and the profile, so those do not make the checkout dirty."""
    is_dirty = has_changed((".", ":!*.md", ":!tests/release-steps.new", ":!bench/results", ":!cmake/kvd.proftext.xz"), "HEAD")
    return git("rev-parse", "--short=8", "HEAD").stdout.strip() + "-dirty" * is_dirty
