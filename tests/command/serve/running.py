"""A verb that keeps running, started as a service manager starts it."""

import os
import signal
import socket
import subprocess
import unittest

from tests.command.serve.server import PATIENCE, WAYBILL, World, event, eventually

STORE = 'store = "sqlite:events.db"\n'
AS_BEFORE = "all goes on as before"


def has(scheme):
    """Whether this build has that store or transport."""
    return scheme in subprocess.run([WAYBILL, "urls"], capture_output=True, text=True, check=True).stdout


class DaemonTest(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.folder = self.world.folder
        self.manager = self.keep(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        self.manager.bind(str(self.folder / "notify"))
        self.manager.settimeout(PATIENCE)

    def keep(self, thing):
        self.addCleanup(thing.close)
        return thing

    def write(self, name, text):
        (self.folder / name).write_text(text, encoding="utf-8")

    def read(self, name):
        path = self.folder / name
        return path.read_text(encoding="utf-8") if path.exists() else ""

    def program(self, name, lines):
        self.write(name, "#!/bin/sh\n" + lines)
        (self.folder / name).chmod(0o755)

    def configure(self, text):
        self.write("a.toml", text if "store =" in text else STORE + text)

    def call(self, verb, *words, **more):
        return subprocess.run([WAYBILL, verb, "--config", "a.toml", *words], cwd=self.folder, capture_output=True,
                              text=True, timeout=PATIENCE, check=False, **more)

    def start(self, verb, text, under=(), **environment):
        self.configure(text)
        with open(self.folder / "out", "wb") as out, open(self.folder / "log", "wb") as log:
            self.daemon = self.world.start(
                *under, WAYBILL, verb, "--config", "a.toml", stdout=out, stderr=log,
                env={**os.environ, "NOTIFY_SOCKET": self.manager.getsockname(), **environment})
        self.hear("READY=1")

    def end(self):
        self.daemon.terminate()
        self.assertEqual(self.daemon.wait(timeout=PATIENCE), 0, self.read("log"))

    def hear(self, wanted):
        while self.manager.recv(100).decode() != wanted:
            pass

    def logs(self, line, times=1):
        eventually(lambda: self.read("log").count(line) >= times or self.daemon.poll() is not None)
        self.assertIsNone(self.daemon.poll(), self.read("log"))

    def hang_up(self, answer):
        """Until the log has that answer once more."""
        before = self.read("log").count(answer)
        self.daemon.send_signal(signal.SIGHUP)
        self.logs(answer, before + 1)

    def delivers(self, number, line=None):
        self.world.put([event(number, event_payload={"no": f"E{number}"})])
        eventually(lambda: (line or f'"id":"E{number}"') in self.read("out"))
