"""Proxies, locks and standbys that stand between the command and its work."""

import contextlib
import select
import socket
import ssl
import threading
import unittest
from urllib.parse import urlsplit

from tests.integration.interop.wrong_clock import wrong_clock
from tests.stores.postgres_operation.case import Case
from tests.stores.postgres_operation.proxy import Proxy
from tests.support.testkit import PADDING, WAYBILL, changed, eventually, run, sql, waybill

RECORD = 16384


class LargeRecords:
    """Ends TLS, and cuts each answer so that its last record has the largest size that TLS allows."""

    def __init__(self, stack, folder, url):
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
            "-subj", "/CN=localhost", "-keyout", folder / "key", "-out", folder / "certificate")
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(folder / "certificate", folder / "key")
        self.server = (urlsplit(url).hostname, urlsplit(url).port or 5432)
        self.listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        stack.callback(self.listener.shutdown, socket.SHUT_RDWR)
        self.host = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, plain):
        plain.recv(8)  # The client asks for TLS.
        plain.sendall(b"S")
        with (contextlib.suppress(OSError), self.tls.wrap_socket(plain, server_side=True) as client,
              socket.create_connection(self.server) as server):
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            answer = b""
            while True:
                ready = select.select([client, server], [], [], 0.02 if answer else None)[0]
                if not ready or answer[-6:-1] == b"Z\0\0\0\5":  # That is ReadyForQuery.
                    client.sendall(answer[:-RECORD])
                    client.sendall(answer[-RECORD:])
                    answer = b""
                elif not (block := ready[0].recv(1 << 20)):
                    return
                elif ready[0] is client:
                    server.sendall(block)
                else:
                    answer += block


class WithoutPayloads(Proxy):
    """Hangs up on every answer that has a payload."""

    def pass_on(self, source):
        self.last_words, self.hangs_up = PADDING.encode(), True
        super().pass_on(source)


class SettingTheClock(Proxy):
    """Sets the client's wall clock an hour forward when its first bytes come."""

    def __init__(self, stack, url, clock):
        self.clock = clock
        clock.write_text("+0")
        clock.with_suffix(".later").write_text("+3600")
        super().__init__(stack, url)

    def pass_on(self, source):
        with contextlib.suppress(FileNotFoundError):
            self.clock.with_suffix(".later").replace(self.clock)
        super().pass_on(source)


class Connecting(Case):
    def test_a_clock_change_does_not_abort_a_connection_attempt(self):
        url = self.new_store()
        sql(url, self.events.insert(range(3)))
        proxy = SettingTheClock(self.stack, url, self.folder / "clock")
        variables = wrong_clock(FAKETIME_TIMESTAMP_FILE=str(proxy.clock), FAKETIME_NO_CACHE="1")
        done = run("env", *(f"{name}={value}" for name, value in variables.items()), WAYBILL,
                   "relay", "--store", changed(url, hosts=[proxy.host]), "--to", "stdout:", "--drain")
        self.assertEqual(len(done.stdout.splitlines()), 3)

    def test_an_answer_in_large_tls_records_is_read_to_its_end(self):
        url = self.new_store()
        sql(url, self.events.insert(range(50)))
        proxy = LargeRecords(self.stack, self.folder, url)
        through = changed(url, hosts=[proxy.host], sslmode="require", gssencmode="disable", timeout="1h")
        self.assertEqual(len(waybill("relay", through, "--to", "stdout:", "--drain").stdout.splitlines()), 50)

    def test_a_drain_fails_if_a_lost_claim_response_leaves_events_in_progress(self):
        url = self.new_store()
        sql(url, self.events.insert(range(3)))
        through = changed(url, hosts=[WithoutPayloads(self.stack, url).host], sslmode="disable")
        done = waybill("relay", through, "--to", "stdout:", "--drain", "--quiet", "--lease", "1h",
                       "--write-once=false", status=1)
        self.assertIn("left in progress", done.stderr)

    def test_an_init_that_times_out_on_a_lock_names_the_blocking_writer_and_not_an_unrelated_session(self):
        url = self.new_store()
        bystander, reader, writer = self.session(url), self.session(url), self.session(url)
        [(idle,)] = bystander("BEGIN; CREATE TABLE orders (); SELECT pg_backend_pid()")
        reader("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM biz_outbox_event")
        [(holder,)] = writer(f"BEGIN; {self.events.insert(range(1))}; SELECT pg_backend_pid()")
        said = waybill("init", url, "--indexes", "full", status=1).stderr
        self.assertIn(f"in use by process {holder} (", said)
        self.assertNotIn(f"process {idle} ", said)
        self.assertNotIn("SQLite", said)

    def test_sessions_do_not_pile_up_while_commits_wait_for_a_synchronous_standby(self):
        server = self.server("primary").start()
        waybill("init", server.url)
        sql(server.url, self.events.insert(range(20)))
        server.set("synchronous_standby_names", "away")
        impatient = changed(server.url, timeout="2s")
        self.relays.start(impatient, "--batch", "1", "--lease", "1500ms", "--retry", "100ms", "--recovery", "100ms")
        self.relays.wait_until("the cause", lambda: "synchronous standby" in self.relays.logged())
        self.assertIn("synchronous standby", self.events.put(impatient, range(20, 21), status=1).stderr)
        self.assertEqual(self.stats(impatient)["by_status"]["succeeded"], 0)
        waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
        self.assertLessEqual(sql(server.url, waiting)[0][0], 4)
        server.set("synchronous_standby_names", "")
        eventually(lambda: sql(server.url, waiting) == [(0,)], "the commits to end")
        self.expect(range(20), repetitions=True)


if __name__ == "__main__":
    unittest.main()
