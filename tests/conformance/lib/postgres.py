"""PostgreSQL under Patroni, which keeps its lock in a cluster of the test."""
import contextlib
import ctypes
import glob
import json
import os
import shutil
import signal
import subprocess
import sys
import urllib.request

from lib import testing
from lib.bootstrap import Scratch
from lib.cluster import clean_environment, free_port, wait_until
from lib.python_packages import PYTHON, install

# Patroni accepts no shorter one: how long after its end a primary still has its lock.
TTL = 20
WAIT = 180


def end_with_parent():
    """Patroni stops PostgreSQL when it is told to end."""
    pr_set_pdeathsig = 1
    ctypes.CDLL(None).prctl(pr_set_pdeathsig, signal.SIGTERM)


class Instance:
    """Patroni and its PostgreSQL. PostgreSQL does not run as root."""

    def __init__(self, directory, number, programs, endpoints, environment):
        self.name = f"p{number}"
        self.port, self.rest_port = free_port(), free_port()
        self.data = os.path.join(directory, self.name)
        self.log = self.data + ".log"
        self.environment = environment
        self.process = None
        self.config = self.data + ".json"
        with open(self.config, "w") as config:
            json.dump({
                "scope": "test", "name": self.name, "etcd3": {"hosts": endpoints},
                "restapi": {"listen": f"127.0.0.1:{self.rest_port}", "connect_address": f"127.0.0.1:{self.rest_port}"},
                "bootstrap": {"dcs": {"ttl": TTL, "loop_wait": 2, "retry_timeout": 5, "postgresql": {"use_pg_rewind": True}},
                              "initdb": ["data-checksums", {"encoding": "UTF8"}]},
                "postgresql": {
                    "listen": f"127.0.0.1:{self.port}", "connect_address": f"127.0.0.1:{self.port}",
                    "data_dir": self.data, "bin_dir": programs, "pgpass": self.data + ".pass",
                    "authentication": {"superuser": {"username": "postgres", "password": "p"},
                                       "replication": {"username": "replicator", "password": "r"}},
                    "parameters": {"unix_socket_directories": directory},
                    "pg_hba": ["host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"]}}, config)

    def start(self):
        user = {"user": "postgres", "group": "postgres", "extra_groups": []} if os.geteuid() == 0 else {}
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([PYTHON, "-m", "patroni", self.config], stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log, env=self.environment, preexec_fn=end_with_parent, **user)

    def kill(self):
        """Both at once, as a machine that loses its power."""
        self.process.kill()
        self.process.wait(10)
        try:
            with open(os.path.join(self.data, "postmaster.pid")) as pid:
                os.kill(int(pid.readline()), signal.SIGKILL)
        except (FileNotFoundError, ProcessLookupError):
            pass

    def members(self):
        """What Patroni says about all instances: name -> (role, state)."""
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.rest_port}/cluster", timeout=5) as answer:
                return {member["name"]: (member["role"], member["state"]) for member in json.load(answer)["members"]}
        except (OSError, ValueError):
            return {}


class Database:
    def __init__(self, instances, programs):
        self.instances = instances
        self.psql = os.path.join(programs, "psql")

    def running(self):
        return [instance for instance in self.instances if instance.process.poll() is None]

    def sql(self, text):
        """Runs it on the primary: its output, or None."""
        running = self.running()
        address = f"host={','.join(['127.0.0.1'] * len(running))} port={','.join(str(i.port) for i in running)}"
        result = subprocess.run([self.psql, "-XAtq", "-c", text,
                                 f"{address} user=postgres dbname=postgres target_session_attrs=read-write connect_timeout=5"],
                                capture_output=True, text=True, timeout=60, env=clean_environment())
        return result.stdout.strip() if result.returncode == 0 else None

    def primary(self, not_these=()):
        """Waits for a primary, with every other running instance as its replica."""
        def find():
            running = self.running()
            seen = running[0].members()
            leaders = [i for i in running if seen.get(i.name, ("",))[0] == "leader" and i.name not in not_these]
            replicas = [i for i in running if seen.get(i.name) == ("replica", "streaming")]
            return len(leaders) == 1 and len(replicas) == len(running) - 1 and leaders[0]

        return wait_until("a primary with its replicas", find, WAIT, pause=0.5)

    def write(self, value):
        insert = f"insert into t values ({value}) on conflict do nothing"
        wait_until(f"{value} is written", lambda: self.sql(insert) is not None, WAIT, pause=0.5)


@contextlib.contextmanager
def database_on(cluster, args, size):
    """A Database of `size` instances, with the row 0 in its table t."""
    programs = sorted(glob.glob("/usr/lib/postgresql/*/bin"))
    if not programs:
        testing.skip("there is no PostgreSQL")
    packages = install(args, "patroni[etcd3]==4.1.5", "psycopg[binary]==3.3.10")
    environment = {**clean_environment(), "PYTHONPATH": packages}
    with Scratch() as directory:
        endpoints = [member.endpoint for member in cluster.members]
        instances = [Instance(directory, i, programs[-1], endpoints, environment) for i in range(size)]
        if os.geteuid() == 0:
            shutil.chown(directory, "postgres", "postgres")
        database = Database(instances, programs[-1])
        try:
            for instance in instances:
                instance.start()
            testing.step(f"{database.primary().name} is the primary of {size}")
            assert database.sql("create table t (v int primary key)") is not None
            database.write(0)
            yield database
        except BaseException:
            for instance in instances:
                with open(instance.log, errors="replace") as log:
                    print(f"--- {instance.name}\n{''.join(log.readlines()[-20:])}", file=sys.stderr)
            raise
        finally:
            for instance in instances:
                if instance.process is not None:
                    instance.kill()
