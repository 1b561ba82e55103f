"""A relay as a service: what systemd hears, SIGHUP, its children, its tables, and the packaged files."""

import contextlib
import os
import re
import signal
import socket
import sqlite3
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

from tests import ROOT
from tests.command.serve.running import AS_BEFORE, DaemonTest, has
from tests.command.serve.server import (PATH, PATIENCE, WAYBILL, Server, Shop, World, event, eventually, free_port,
                                        mysql_servers)

PACKAGING = ROOT / "tools" / "packaging"
UNITS = PACKAGING / "systemd"
OUT = 'to = "stdout:"\n'
SLOW = 'to = ["slow=exec:./slow?timeout=5m", "stdout:"]\nlease = "10m"\n'
# Starts a command that is given orphans as process 1 is (PR_SET_CHILD_SUBREAPER), with SIGCHLD as the first word says.
AS_INIT = (sys.executable, "-c", "import ctypes, os, signal, sys; ctypes.CDLL(None).prctl(36, 1, 0, 0, 0); "
           "signal.signal(signal.SIGCHLD, getattr(signal, sys.argv[1])); os.execv(sys.argv[2], sys.argv[2:])")


class Relay(DaemonTest):
    def start_slow(self, more="", **environment):
        """With a delivery under way, until let_go()."""
        self.program("slow", "echo $$ > held; while [ -e held ]; do sleep 0.05; done")
        self.world.put([event(0, topic="slow")])
        self.start("relay", SLOW + more, **environment)
        eventually(lambda: self.read("held"))

    def let_go(self):
        (self.folder / "held").unlink()

    def begin_reload(self, text):
        """The check has passed, and the new run has not begun."""
        self.start_slow('shutdown-deadline = "5m"')
        self.configure(text)
        self.hang_up("then this holds")

    def test_the_watchdog_is_fed_through_a_long_delivery_and_a_long_wait(self):
        self.start_slow('poll = "1h"\nrecovery = "1h"', WATCHDOG_USEC="60000")
        for _ in range(20):
            self.hear("WATCHDOG=1")
        self.let_go()
        self.end()

    def test_a_manager_that_does_not_listen_holds_nothing_up(self):
        self.start("relay", OUT, WATCHDOG_USEC="60000")
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as other, self.assertRaises(BlockingIOError):
            other.setblocking(False)
            while True:
                other.sendto(b"x", self.manager.getsockname())
        time.sleep(0.1)  # some beats of the watchdog's
        self.end()

    def test_sighup_makes_a_changed_configuration_hold_and_nothing_else(self):
        self.start("relay", OUT)
        self.hang_up("no file has changed")
        for bad in (OUT + 'what = "is this"', 'to = "exec:"', OUT + "check = true"):
            self.configure(bad)
            self.hang_up(AS_BEFORE)
        self.hear("READY=1")  # the last one passed the check
        self.delivers(2)
        self.configure('to = "stdout:?format=payload"')
        self.hang_up("then this holds: a.toml")
        self.hear("READY=1")
        self.delivers(3, '\n{"no": "E3"}\n')
        self.end()

    def test_a_port_that_is_taken_after_the_check(self):
        port = free_port()
        self.begin_reload(f'to = "stdout:?format=payload"\nlisten = {port}')
        with socket.create_server(("127.0.0.1", port)):
            self.let_go()
            self.logs(AS_BEFORE)
            self.delivers(1)
        self.hang_up(f"on port {port}")
        self.end()

    def test_a_file_that_is_spoilt_and_a_store_that_is_away_after_the_check(self):
        self.begin_reload(OUT)
        self.configure("to = [")
        (self.folder / "events.db").rename(self.folder / "away")
        self.let_go()
        self.logs("waybill relay: a.toml", 2)
        (self.folder / "away").rename(self.folder / "events.db")
        self.logs(AS_BEFORE)
        self.end()

    def test_sigterm_wins_over_a_reload(self):
        self.begin_reload(OUT)
        self.daemon.terminate()
        self.let_go()
        self.assertEqual(self.daemon.wait(timeout=PATIENCE), 0)

    def test_a_reload_outlives_a_delivery_that_does_not_end_and_more_sighups(self):
        self.start_slow('shutdown-deadline = "10ms"')
        self.configure(OUT)
        self.hang_up("then this holds")
        eventually(lambda: self.daemon.send_signal(signal.SIGHUP) or '"id":"E0"' in self.read("out"))
        self.end()

    def test_orphans_are_reaped_and_no_exit_status_is_lost(self):
        self.program("forks", "true & echo $! >> orphans; echo $WAYBILL_EVENT_NO >> tried; exec false")
        for first, disposition in ((0, "SIG_DFL"), (10, "SIG_IGN")):
            self.world.put([event(number, number) for number in range(first, first + 10)])
            self.start("relay", 'to = "exec:./forks"\nbatch = 1\nworkers = 2', under=(*AS_INIT, disposition))
            eventually(lambda first=first: len(set(self.read("tried").split())) == first + 10)
            eventually(lambda: not any(Path("/proc", pid).exists() for pid in self.read("orphans").split()))
            self.end()
        self.assertEqual(self.world.stats()["by_status"]["failed"], 20)

    def test_a_program_inherits_what_env_names(self):
        self.program("tells", 'echo "$WAYBILL_ATTEMPT$A_1$A_2$B$WAYBILL_MYSQL_PASSWORD" > "$1"')
        cases = {"": "1abc", "?env=all": "1abcd", "?env=*,WAYBILL_MYSQL_PASSWORD": "1abcd",
                 "?env=none": "1", "?env=A_*,B": "1abc", "?env=A,A_2": "1b"}
        self.world.put([event(number, topic=f"t{number}") for number in range(len(cases))])
        routes = [f"--to=t{number}=exec:./tells {number}{option}" for number, option in enumerate(cases)]
        self.world.waybill("relay", "--drain", *routes, A_1="a", A_2="b", B="c", WAYBILL_MYSQL_PASSWORD="d")
        self.assertEqual([self.read(str(number)).strip() for number in range(len(cases))], list(cases.values()))


class Tables(DaemonTest):
    def test_they_are_made_for_the_group_of_a_shared_folder(self):
        self.folder.chmod(0o2770)
        self.configure(OUT + 'store = "sqlite:new.db?recover=quarantine"')
        done = self.call("relay", "--create-tables", "--drain", "--quiet", umask=0o027)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        self.assertEqual({file.stat().st_mode & 0o777 for file in self.folder.glob("new.db*")}, {0o660})

    def test_they_are_made_beside_those_of_an_application_and_then_left_alone(self):
        store = self.keep(sqlite3.connect(self.folder / "shop.db"))
        store.execute("CREATE TABLE orders (id)")
        schemas = []
        for indexes in ("lean", "full"):
            self.configure(OUT + f'store = "sqlite:shop.db?indexes={indexes}"')
            self.assertEqual(self.call("relay", "--create-tables", "--drain").returncode, 0)
            schemas.append(store.execute("SELECT sql FROM sqlite_schema").fetchall())
        self.assertEqual(*schemas)

    @unittest.skipUnless(has("mysql:"), "built without MySQL")
    def test_on_mysql_a_start_makes_them_and_a_check_does_not(self):
        steps = (("--check --create-tables", 0), ("--check", 1), ("--drain --create-tables", 0), ("--check", 0))
        for url in mysql_servers():
            with Shop(url, "service") as shop:
                self.configure(OUT + f'store = "{shop.url}"')
                for words, status in steps:
                    done = self.call("relay", *words.split())
                    self.assertEqual(done.returncode, status, done.stderr)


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
        self.assertEqual(self.server.process.wait(timeout=PATIENCE), 0)


class Packaged(DaemonTest):
    @unittest.skipUnless(has("zmq+pub") and has("https:"), "built without ZeroMQ or HTTP")
    def test_each_destination_of_the_example_is_sound(self):
        text = (PACKAGING / "etc" / "default.toml").read_text(encoding="utf-8")
        text = re.sub("/(etc|run|var/lib)/waybill", str(self.folder), re.sub(r"(127\.0\.0\.1):\d+", r"\1:0", text))
        text = re.sub("^#(?=listen|audit)", "", text, flags=re.MULTILINE)
        self.write("hooks.secret", "whsec_" + "c2VjcmV0" * 5)
        for line in re.findall("^#(to = .*)", text, flags=re.MULTILINE):
            self.configure(text.replace("#" + line, line))
            done = self.call("relay", "--check")
            self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(self.call("serve", "--check").returncode, 0)

    def test_systemd_finds_nothing_wrong_with_the_units(self):
        with tempfile.TemporaryDirectory() as folder:
            for unit in UNITS.glob("*.service"):
                text = unit.read_text(encoding="utf-8").replace("=waybill ", f"={WAYBILL} ")
                text = re.sub("^Documentation=.*\n", "", text, flags=re.MULTILINE)  # the manual is not installed here
                copy = Path(folder, unit.name.replace("@", "@test"))
                copy.write_text(text, encoding="utf-8")
                done = subprocess.run(["systemd-analyze", "verify", copy], capture_output=True, text=True, check=False)
                # systemd-analyze reads the machine's other units as well, and says what is wrong with those.
                ours = [line for line in (done.stdout + done.stderr).splitlines() if "waybill" in line]
                self.assertEqual((done.returncode, ours), (0, []))


if __name__ == "__main__":
    unittest.main()
