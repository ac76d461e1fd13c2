"""Debian's Firefox, through its own protocol Marionette, because Debian has no geckodriver. It needs a network of its own."""
import contextlib
import json
import os
import socket
import subprocess
import tempfile

from lib import testing
from lib.bootstrap import accepts
from lib.browser import Browser
from lib.cluster import tied, wait_until

PORT = 2828


class Firefox(Browser):
    """Has those methods of Browser that only open pages and run scripts."""

    def __init__(self, stream):
        self.stream = stream
        self.receive()
        self.command("WebDriver:NewSession")

    def receive(self):
        length = b"".join(iter(lambda: self.stream.read(1) or b":", b":"))
        return json.loads(self.stream.read(int(length)))

    def command(self, name, **parameters):
        message = json.dumps([0, 1, name, parameters]).encode()
        self.stream.write(b"%d:%s" % (len(message), message))
        self.stream.flush()
        _, _, error, result = self.receive()
        assert error is None, error
        return result

    def open(self, url):
        for place in ("about:blank", url):
            self.command("WebDriver:Navigate", url=place)

    def run(self, script, *args):
        return self.command("WebDriver:ExecuteScript", script=script, args=args)["value"]


@contextlib.contextmanager
def firefox():
    testing.need_program("firefox-esr")
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as home:
        command = tied(["firefox-esr", "--headless", "--marionette", "--no-remote", "--profile", home])
        with subprocess.Popen(command, env={"PATH": os.environ["PATH"], "HOME": home}) as process:
            try:
                wait_until("Firefox listens", lambda: accepts(PORT), 180, pause=0.5)
                with socket.create_connection(("127.0.0.1", PORT), timeout=180) as connection:
                    yield Firefox(connection.makefile("rwb"))
            finally:
                process.terminate()
