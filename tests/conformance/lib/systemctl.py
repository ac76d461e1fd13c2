"""The systemctl of lib/machine.py: start, enable --now, stop, restart, edit and daemon-reload.

It obeys User, EnvironmentFile, ExecStartPre, ExecStart, Restart, StateDirectory and Type=notify of the unit and its drop-in. It
does not confine a service; deployment/debian_package.py and service_paths.py cover that.
"""
import contextlib
import os
import pathlib
import select
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import time

UNITS = pathlib.Path("/etc/systemd/system")


def settings_in(*files):
    lines = [line for file in files if file.exists() for line in file.read_text().splitlines()]
    return dict(line.split("=", 1) for line in lines if "=" in line and not line.startswith("#"))


def start(name):
    unit = settings_in(UNITS / f"{name}.service", UNITS / f"{name}.service.d/override.conf")
    assert unit["Type"] == "notify" and not os.path.exists(f"/run/{name}.pid")
    if "StateDirectory" in unit:
        os.makedirs(f"/var/lib/{unit['StateDirectory']}", 0o700, exist_ok=True)
        shutil.chown(f"/var/lib/{unit['StateDirectory']}", unit["User"], unit["User"])
    variables = settings_in(pathlib.Path(unit["EnvironmentFile"].lstrip("-"))) if "EnvironmentFile" in unit else {}
    if "ExecStartPre" in unit:
        subprocess.run(shlex.split(unit["ExecStartPre"].lstrip("-+")), check=False)
    file = pathlib.Path(f"/run/{name}.pid")

    def run():
        with open("/run/journal", "ab") as journal:
            process = subprocess.Popen(shlex.split(unit["ExecStart"]), env={**variables, "NOTIFY_SOCKET": f"@{name}"}, cwd="/",
                                       user=unit["User"], group=unit["User"], extra_groups=[], stdin=subprocess.DEVNULL,
                                       stdout=journal, stderr=journal)
        file.write_text(str(process.pid))
        return process

    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notices:
        notices.bind(f"\0{name}")
        service = run()
        while not (select.select([notices], [], [], 0.1)[0] and b"READY=1" in notices.recv(4096)):
            if service.poll() is not None:
                file.unlink()
                sys.exit(f"{name} has exited with {service.returncode}")
    if "Restart" in unit and os.fork() == 0:
        for _ in range(100):
            select.select([os.pidfd_open(service.pid)], [], [])
            time.sleep(1)
            if not file.exists() or file.read_text() != str(service.pid):
                break
            service = run()


def stop(name):
    file = pathlib.Path(f"/run/{name}.pid")
    pid = int(file.read_text())
    file.unlink()
    with contextlib.suppress(ProcessLookupError):
        process = os.pidfd_open(pid)
        signal.pidfd_send_signal(process, signal.SIGTERM)
        assert select.select([process], [], [], 90)[0], f"{name} does not exit"


def edit(file):
    file.parent.mkdir(exist_ok=True)
    subprocess.run([*os.environ["EDITOR"].split(), file], check=True)


match sys.argv[1:]:
    case ["start", service_name] | ["enable", "--now", service_name]:
        start(service_name)
    case ["enable", "--now", "--no-block", service_name]:
        if os.fork() == 0:
            start(service_name)
    case ["stop", service_name]:
        stop(service_name)
    case ["restart", service_name]:
        stop(service_name)
        start(service_name)
    case ["edit", "--full", service_name]:
        edit(UNITS / f"{service_name}.service")
    case ["edit", service_name]:
        edit(UNITS / f"{service_name}.service.d/override.conf")
    case ["daemon-reload"]:
        pass
    case _:
        sys.exit(f"systemctl {sys.argv[1:]} is not supported")
