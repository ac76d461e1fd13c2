"""docs/benchmarks.md and the README's table are up to date, and bench/record.py records only a benchmark that has passed."""
import contextlib
import pathlib
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "bench"))
import page
import record


def check_pages():
    for path, text in page.pages(ROOT).items():
        assert path.read_text(encoding="utf-8") == text, f"{path.relative_to(ROOT)} is out of date; run bench/page.py"
    for name, scenario in page.recorded_scenarios(ROOT).items():
        for row in page.ROWS[name]:
            assert all(scenario.figure(row, system) != page.MISSING for system in scenario.versions), f"{name} lacks {row}"
    template = (ROOT / "scripts/reference/benchmarks.md").read_text(encoding="utf-8")
    for name in [*page.ROWS, *page.sections_of((ROOT / "bench/results/others.md").read_text(encoding="utf-8"))]:
        assert template.count("{{" + name + "}}") == 1, f"the page must show {name} once"


def check_named_build():
    """The README names the build that the recorded commands have measured."""
    sections = page.sections_of((ROOT / "bench/results/table.md").read_text(encoding="utf-8"))
    if "kubernetes" not in sections:  # a new version has not been measured yet
        return
    ordinary = sections["kubernetes"].replace("run.py --dist", "run.py")
    for section, build in ((ordinary, "programs"), (ordinary.replace("run.py", "run.py --dist"), "dist")):
        assert page.readme_table({"kubernetes": page.Scenario(section)}).endswith(f"measured as `make {build}` builds it.")


def check_recording(root):
    for folder in ("bench/results", "scripts/reference"):
        shutil.copytree(ROOT / folder, root / folder)
    for name in ("README.md", "CMakeLists.txt"):
        shutil.copy(ROOT / name, root)
    (root / "docs").mkdir()
    git = ["git", "-C", root, "-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false"]
    for command in (["init", "-q"], ["commit", "-q", "--no-verify", "--allow-empty", "-m", "measured"]):
        subprocess.run([*git, *command], check=True)
    results = root / "bench/results/others.md"
    before = page.sections_of(results.read_text(encoding="utf-8"))

    def attempt(name, output, table="", code=0):
        (root / "output").write_text(output)
        with contextlib.suppress(record.Failed):
            record.record(root, name, ["sh", "-c", f"cat output; exit {code}"], table, {})
        return page.sections_of(results.read_text(encoding="utf-8"))

    first, second = "| first | x |\n|---|---|\n| a | 4711 |\n", "| second | x |\n|---|---|\n| a | 4712 |\n"
    assert attempt("python", first, code=1) == attempt("python", "no table\n") == attempt("unknown", first) == before
    assert attempt("python", first, table="second") == before
    assert attempt("python", f"{first}\n{second}")["python"].endswith(f"`:\n\n{first}\n{second}")
    after = attempt("python", f"{first}\n{second}", table="second")
    assert after["python"].endswith(f"`:\n\n{second}") and after["python"].count("Measured with") == 1
    assert after["python"].startswith(before["python"].partition("Measured with")[0])
    assert after | {"python": ""} == before | {"python": ""}
    assert second in (root / "docs/benchmarks.md").read_text(encoding="utf-8")


check_pages()
check_named_build()
with tempfile.TemporaryDirectory() as directory:
    check_recording(pathlib.Path(directory))
