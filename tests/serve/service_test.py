"""A relay as a service: what systemd hears, SIGHUP, and the unit files."""

import contextlib
import os
import re
import signal
import socket
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

from server import PATH, WAYBILL, Server, World, event, eventually, free_port

UNITS = Path(__file__).resolve().parents[2] / "tools" / "packaging" / "systemd"


class Manager:
    """The part of systemd that listens."""

    def __init__(self, folder):
        self.path = str(folder / "notify")
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(self.path)
        self.socket.settimeout(60)

    def hear(self, wanted):
        while self.socket.recv(100).decode() != wanted:
            pass


class Relay(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.folder = self.world.folder
        self.manager = Manager(self.folder)
        self.addCleanup(self.manager.socket.close)
        self.configure("stdout:")
        with open(self.folder / "out", "wb") as out, open(self.folder / "log", "wb") as log:
            self.relay = self.world.start(
                WAYBILL, "relay", "--config", "relay.toml", stdout=out, stderr=log,
                env={**os.environ, "NOTIFY_SOCKET": self.manager.path, "WATCHDOG_USEC": "1500000"})
        self.addCleanup(self.end)
        self.manager.hear("READY=1")

    def end(self):
        self.relay.terminate()
        self.assertEqual(self.relay.wait(timeout=20), 0)

    def configure(self, url, more=""):
        text = f'store = "sqlite:events.db"\n[[route]]\nto = "{url}"\n{more}'
        (self.folder / "relay.toml").write_text(text, encoding="utf-8")

    def hang_up(self, answer):
        """Until the log has that answer."""
        self.relay.send_signal(signal.SIGHUP)
        eventually(lambda: answer in (self.folder / "log").read_text(encoding="utf-8"))

    def delivers(self, number, line):
        self.world.put([event(number, event_payload={"no": f"E{number}"})])
        eventually(lambda: line in (self.folder / "out").read_text(encoding="utf-8"))

    def test_the_watchdog_hears_of_a_relay_that_moves(self):
        self.manager.hear("WATCHDOG=1")
        self.manager.hear("WATCHDOG=1")

    def test_a_manager_that_does_not_listen_holds_nothing_up(self):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as other, self.assertRaises(BlockingIOError):
            other.setblocking(False)
            while True:
                other.sendto(b"x", self.manager.path)
        time.sleep(1)  # a second beat of the watchdog's
        self.end()

    def test_sighup_makes_a_changed_configuration_hold_and_nothing_else(self):
        self.delivers(1, '"id":"E1"')
        self.hang_up("no file has changed")
        self.configure("stdout:", 'what = "is this"\n')
        self.hang_up("all goes on as before")
        self.delivers(2, '"id":"E2"')
        self.configure("stdout:?format=payload")
        self.hang_up("then this holds: relay.toml")
        self.manager.hear("READY=1")
        self.delivers(3, '\n{"no": "E3"}\n')


class Serve(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.tokens = self.world.folder / "tokens"
        self.write("one")
        self.server = Server(self.world, "--tokens", "tokens", "--log-format", "json", port=free_port())

    def write(self, name):
        self.tokens.write_text(f"read somebody {name}-of-sixteen-characters\n", encoding="utf-8")

    def is_known(self, name):
        with contextlib.closing(self.server.connect()) as connection, contextlib.suppress(OSError):
            connection.request("GET", PATH, headers={"Authorization": f"Bearer {name}-of-sixteen-characters"})
            return connection.getresponse().status == 200
        return False

    def test_sighup_makes_changed_tokens_hold_in_the_same_process(self):
        self.assertTrue(self.is_known("one"))
        self.write("two")
        self.server.process.send_signal(signal.SIGHUP)
        eventually(lambda: self.is_known("two"))
        self.assertFalse(self.is_known("one"))
        self.tokens.write_text("read nobody short\n", encoding="utf-8")
        self.server.process.send_signal(signal.SIGHUP)
        eventually(lambda: "all goes on as before" in self.server.log.read_text(encoding="utf-8"))
        self.assertTrue(self.is_known("two"))
        self.server.process.terminate()
        self.assertEqual(self.server.process.wait(timeout=20), 0)


class Units(unittest.TestCase):
    def test_systemd_finds_nothing_wrong_with_them(self):
        with tempfile.TemporaryDirectory() as folder:
            for unit in UNITS.glob("*.service"):
                text = unit.read_text(encoding="utf-8").replace("ExecStart=waybill", f"ExecStart={WAYBILL}")
                text = re.sub("^Documentation=.*\n", "", text, flags=re.MULTILINE)  # the manual is not installed here
                copy = Path(folder, unit.name.replace("@", "@test"))
                copy.write_text(text, encoding="utf-8")
                done = subprocess.run(["systemd-analyze", "verify", copy], capture_output=True, text=True, check=False)
                # It reads the machine's other units as well, and says what is wrong with those.
                ours = [line for line in (done.stdout + done.stderr).splitlines() if "waybill" in line]
                self.assertEqual((done.returncode, ours), (0, []))


if __name__ == "__main__":
    unittest.main()
