"""Container images for lib/nodes.py, in the format of `docker save`. The nodes reach no registry."""
import hashlib
import io
import json
import os
import re
import shutil
import subprocess
import tarfile
import tempfile

from lib.releases import ROOT

SHELL = "registry.example.com/shell:1"
PROGRAMS = "/usr/local/bin"


def add_libraries(root):
    """The programs of a development build are not static."""
    programs = [entry.path for entry in os.scandir(root + PROGRAMS) if not entry.is_symlink()]
    listing = subprocess.run(["ldd", "/bin/true", *programs], capture_output=True, text=True, check=False).stdout
    subprocess.run(["cp", "-L", "--parents", "-t", root, *set(re.findall(r"(/\S+) \(0x", listing))], check=True)


def write_archive(path, root, tags, config):
    with tarfile.open(path, "w") as archive:
        def add(name, content):
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))

        layer = subprocess.check_output(["tar", "-C", root, "-c", "."])
        add("layer.tar", layer)
        add("config.json", json.dumps({
            "architecture": "amd64", "os": "linux", "config": {"Env": [f"PATH={PROGRAMS}"], **config},
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]}}).encode())
        add("manifest.json", json.dumps([{"Config": "config.json", "RepoTags": tags, "Layers": ["layer.tar"]}]).encode())


def of_programs(path, programs, tags, **config):
    with tempfile.TemporaryDirectory(dir=os.path.dirname(path)) as scratch:
        root = f"{scratch}/root"
        os.makedirs(root + PROGRAMS)
        for program in programs:
            shutil.copy(program, root + PROGRAMS)
        add_libraries(root)
        write_archive(path, root, tags, config)


def of_kvd(path, bin_dir):
    """The layout of the Dockerfile, under each name that the manual, deploy/ and the fixtures use."""
    with open(f"{ROOT}/CMakeLists.txt", encoding="utf-8") as file:
        version = re.search(r"project\(kvd VERSION ([\d.]+)", file.read())[1]
    tags = [f"kvd:{version}", "kvd:0.3.0", f"registry.example.com/kvd:{version}", f"registry.example.com/kvd:{version}-1",
            f"registry.example.com/kvd/etcd:3.7.4-kvd.{version}"]
    with tempfile.TemporaryDirectory(dir=os.path.dirname(path)) as scratch:
        for name in ("kvd", "kvctl", "kvutl"):
            subprocess.run(["strip", "-o", f"{scratch}/{name}", f"{bin_dir}/{name}"], check=True)
        subprocess.run([f"{ROOT}/scripts/image-root.sh", scratch, f"{scratch}/root"], check=True)
        add_libraries(f"{scratch}/root")
        write_archive(path, f"{scratch}/root", tags, {"Cmd": [f"{PROGRAMS}/etcd"]})
