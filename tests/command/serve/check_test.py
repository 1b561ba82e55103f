"""--check refuses what a start refuses, changes nothing, and works beside the one that runs."""

import codecs
import contextlib
import socket
import sqlite3
import unittest

from tests.command.serve.running import AS_BEFORE, STORE, DaemonTest, has
from tests.command.serve.server import free_port

OUT = 'to = "stdout:"\n'


class Check(DaemonTest):
    def setUp(self):
        super().setUp()
        self.taken = self.keep(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        self.write("junk", "neither a store nor a key\n" * 50)

    def state(self):
        with contextlib.closing(sqlite3.connect(self.folder / "events.db")) as store:
            return sorted(self.folder.iterdir()), [line for line in store.iterdump() if "zmq epochs" in line]

    def agrees_with_the_start(self, verb, mistakes):
        for text in mistakes:
            with self.subTest(text):
                self.configure(text)
                checked = self.call(verb, "--check")
                self.assertIn(checked.returncode, (1, 2), checked.stderr)
                self.assertEqual(checked.returncode, self.call(verb).returncode)

    def test_relay_check_fails_with_the_same_status_as_starting_the_relay(self):
        port, path = free_port(), self.folder / "socket"
        self.agrees_with_the_start("relay", [
            OUT + 'store = "sqlite:none.db"',
            OUT + 'store = "sqlite:junk"',
            OUT + 'store = "sqlite:events.db?table=outbox"',
            OUT + 'store = "sqlite:none/a.db"\ncreate-tables = true',
            OUT + f'store = "mysql://u@127.0.0.1:{port}/d"',
            OUT + f"listen = {self.taken}",
            '[[route]]\ndeadline = "1h"\n' + OUT,
            'to = "exec:"',
            f'to = "http://127.0.0.1:{port}/?sign_secret_file=none"',
            f'to = "zmq+pub://127.0.0.1:{port}?replay=127.0.0.1:{self.taken}"',
            f'to = "zmq+pub://127.0.0.1:{port}?curve_key_file=junk"',
            f'to = "zmq+pub://localhost:{port}"\nlisten = {port}',
            f'to = "zmq+ack://127.0.0.1:{port}"',
            f'to = "zmq+pub+ipc://{path}"\nworkers = 2',
            f'to = "zmq+pub+ipc://{self.folder}/none/socket"',
            f'to = "zmq+pub+ipc://{path}{"x" * 100}"',
            f'to = "zmq+pub+ipc://{path}?replay={path}2"\nstore = "sqlite:events.db?table=biz_message_event"'])

    def test_work_check_finds_a_missing_store_or_program(self):
        self.agrees_with_the_start("work", ['exec = "true"\nstore = "sqlite:none.db"'])
        self.configure('exec = "./none"')
        self.assertIn("'./none' is not found", self.call("work", "--check").stderr)

    def test_serve_check_fails_with_the_same_status_as_starting_the_server(self):
        self.agrees_with_the_start("serve", [
            f"listen = {self.taken}", 'listen = 0\naudit = "none/audit"', 'listen = 0\nstore = "sqlite:none.db"'])

    def test_check_creates_no_file(self):
        self.configure(OUT + 'store = "sqlite:new.db"\ncreate-tables = true\naudit = "audit"\nlisten = 0')
        before = self.state()
        self.assertEqual([self.call(verb, "--check").returncode for verb in ("relay", "serve")], [0, 0])
        self.assertEqual(self.state(), before)

    @unittest.skipUnless(has("zmq+pub"), "built without ZeroMQ")
    def test_check_works_while_a_running_relay_holds_the_same_ports_and_sockets(self):
        path = self.folder / "replay"
        text = f'to = ["x=zmq+pub://127.0.0.1:{free_port()}?replay={path}", "stdout:"]\n'
        listen = f"listen = {free_port()}\n"
        self.start("relay", text + listen)
        before = self.state(), path.stat()
        checked = self.call("relay", "--check")
        self.assertEqual((checked.returncode, checked.stderr.count(f"process {self.daemon.pid}:")), (0, 3))
        self.assertIn("in use", self.call("serve", "--check").stderr)
        self.configure(text + f"listen = {self.taken}")
        self.hang_up(AS_BEFORE + ", there is something wrong")
        self.assertEqual((self.state(), path.stat()), before)
        self.configure(text + listen + "batch = 5")
        self.hang_up("publishing on")
        self.delivers(1)
        self.end()

    def test_configuration_files_are_read_in_any_unicode_encoding_and_line_ending(self):
        text = f'# für 📦\n{STORE}[relay]\nto = "exec:./größe📦"\n'
        for encoding, end in (("utf-8", "\r"), ("utf-16-le", "\r\n"), ("utf-16-be", "\n"), ("utf-32-le", "\n")):
            with self.subTest(encoding):
                (self.folder / "a.toml").write_bytes(("\ufeff" + text.replace("\n", end)).encode(encoding))
                self.assertIn("'./größe📦' is not found", self.call("relay", "--check").stderr)
        for data in (text.encode("utf-16-le"), text.encode("cp1252", "ignore"), codecs.BOM_UTF16_LE + b"odd"):
            with self.subTest(data):
                (self.folder / "a.toml").write_bytes(data)
                self.assertRegex(self.call("relay", "--check").stderr, r"\A.*a\.toml.*save it as UTF-8\n\Z")


if __name__ == "__main__":
    unittest.main()
