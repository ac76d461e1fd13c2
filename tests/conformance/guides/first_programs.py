"""The program of docs/first-steps.md in one language runs with the package that the page names."""
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import go_writers, guide, python_packages, testing
from lib.cluster import Cluster, clean_environment

PAGE = guide.Page("first-steps.md")
POM = """<project><modelVersion>4.0.0</modelVersion><groupId>kvd</groupId><artifactId>hello</artifactId><version>1</version>
<dependencies>{}</dependencies></project>"""


def named_after(command):
    return PAGE.text.split(f"`{command} ")[1].split("`")[0]


def python(args, source):
    packages = python_packages.install(args, named_after("pip install"))
    # -S hides Debian's packages, as a virtual environment does.
    return ["env", f"PYTHONPATH={packages}", python_packages.PYTHON, "-S", source]


def go(args, source):
    assert f'"{named_after("go get")}"' in source.read_text()
    return [go_writers.build(args, source)]


def java(_args, source):
    testing.need_program("mvn")
    source.with_name("pom.xml").write_text(POM.format(PAGE.block("<dependency>")))
    subprocess.run(["mvn", "--quiet", "--batch-mode", "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies"],
                   cwd=source.parent, timeout=600, check=True)
    return ["java", "-cp", source.parent / "target/dependency/*", source]


def main():
    builders = {"python": python, "go": go, "java": java}
    args = testing.arguments(__doc__, language=builders)
    # kvctl_guides.py runs the shell commands.
    assert {language for language, _ in PAGE.blocks} == {"sh", "xml", *builders}, "the page has an example that no test runs"
    [program] = (block for language, block in PAGE.blocks if language == args.language)
    assert "2379" in program
    with Cluster(args.implementation) as cluster:
        source = pathlib.Path(cluster.directory, f"hello.{args.language}")
        source.write_text(program.replace("2379", str(cluster.members[0].client_port)), encoding="utf-8")
        printed = subprocess.check_output(builders[args.language](args, source), env=clean_environment(), text=True, timeout=120)
        assert printed == "hello\n", printed
        assert cluster.etcdctl("get", "greeting").stdout == "greeting\nhello\n"


main()
