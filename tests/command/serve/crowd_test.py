"""Clients that say nothing, send slowly, never read or ask for much take nothing from others at the same address.

Waits are printed, not asserted: a server that made no room would keep a client waiting until the
crowd is closed for its silence."""

import contextlib
import http.client
import json
import os
import re
import resource
import signal
import socket
import sqlite3
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.command.serve.server import WAYBILL, stop
from tests.command.serve.world import World, event, eventually

# The common patience would let a server pass that makes no room, since a silent upload is closed after 30 seconds.
BEFORE_THE_CROWD_IS_CLOSED = 25
MEGABYTE = 1_000_000
HEAD = b"GET /livez HTTP/1.1\r\nHost: localhost\r\n"


def post(length):
    return (b"POST /api/v1/events HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
            b"Content-Length: %d\r\n\r\n" % length)


def get(path):
    return f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode()


def answer_on(client):
    with http.client.HTTPResponse(client) as response:
        response.begin()
        return response.status, response.read()


class CrowdTest(unittest.TestCase):
    def setUp(self):
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        self.world = World()
        self.addCleanup(self.world.close)
        self.log = self.world.folder / "log"

    def start(self, *words, files=None):
        limit = ["prlimit", f"--nofile={files}"] if files else []
        with self.log.open("w") as log:
            self.process = self.world.start(*limit, WAYBILL, *words, "--store", "sqlite:events.db", "--listen", 0,
                                            stderr=log)
        pattern = re.compile(r"(?:on port |http://127.0.0.1:)(\d+)\s")
        eventually(lambda: pattern.search(self.log.read_text()))
        self.world.port = int(pattern.search(self.log.read_text())[1])

    def connect(self, says=b""):
        client = socket.create_connection(("127.0.0.1", self.world.port), BEFORE_THE_CROWD_IS_CLOSED)
        self.addCleanup(client.close)
        with contextlib.suppress(ConnectionError):
            client.sendall(says)
        return client

    def crowd(self, count, says=b""):
        return [self.connect(says) for _ in range(count)]

    def check_answered(self, request, status=200):
        begun = time.monotonic()
        with self.connect(request) as client:
            self.assertEqual(answer_on(client)[0], status)
        print(f"{self.id()}: {request.split(b' HTTP')[0].decode()} in {time.monotonic() - begun:.3f} s")

    def check_memory(self):
        process = Path(f"/proc/{self.process.pid}")
        peak = 1024 * int(re.search(r"VmHWM:\s*(\d+)", (process / "status").read_text())[1])
        print(f"{self.id()}: {peak / MEGABYTE:.0f} MB at most")
        if not re.search(rb"__[at]san_init", Path(WAYBILL).read_bytes()):  # whose own memory is more than that
            self.assertLess(peak, 100 * MEGABYTE)

    def put_large(self, count):
        self.world.put([event(number) for number in range(count)])
        with contextlib.closing(sqlite3.connect(self.world.folder / "events.db")) as db, db:
            db.execute("UPDATE biz_outbox_event SET event_payload = ?", (json.dumps("x" * MEGABYTE),))

    def test_many_slow_and_large_requests_at_once_do_not_starve_other_clients(self):
        self.put_large(40)
        self.start("serve")
        self.crowd(300, post(MEGABYTE) + b" " * 400_000)
        keys = json.dumps({f"k{number}": 1 for number in range(100_000)})
        with ThreadPoolExecutor(12) as pool:
            lists = [pool.submit(self.world.get, "events", payload=payload) for payload in ("true", "false") * 4]
            calls = [pool.submit(self.world.ask, "POST", "/api/v1/retry", keys) for _ in range(4)]
            self.check_answered(get("/readyz"))
        self.assertEqual([len(one.result()["events"]) for one in lists], [5, 40] * 4)
        self.assertEqual({one.result().status for one in calls}, {400})
        late_readers = self.crowd(4, get("/api/v1/events?payload=true"))
        self.crowd(500)
        body = json.dumps(event("new")).encode()
        self.check_answered(post(len(body)) + body, 201)
        self.check_answered(get("/api/v1/events?limit=3"))
        for client in late_readers:
            self.assertEqual([one["event_payload"] for one in json.loads(answer_on(client)[1])["events"]],
                             ["x" * MEGABYTE] * 5)
        self.check_memory()
        self.assertEqual(stop(self.process), 0)

    def test_stalled_connections_of_each_kind_are_closed_when_file_descriptors_run_out(self):
        kinds = {"silent": b"", "headers": HEAD, "idle": HEAD + b"\r\n", "body": post(1000) + b"{",
                 "refused body": HEAD + b"Content-Length: 9\r\n\r\n1", "never reads": get("/dashboard/chart.js") * 9}
        for kind, says in kinds.items():
            with self.subTest(kind):
                self.start("serve", files=128)
                crowd = self.crowd(130, says)
                self.check_answered(get("/api/v1/events"))
                eventually(lambda: "closed to make room" in self.log.read_text())
                self.assertLess(len(self.log.read_text().splitlines()), 15)
                for client in crowd:
                    client.close()
                self.assertEqual(stop(self.process), 0)

    def test_a_request_is_answered_when_128_keep_alive_connections_send_at_the_same_moment(self):
        self.start("serve")
        crowd = self.crowd(128, get("/livez"))
        for client in crowd:
            answer_on(client)
        self.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)
        for client in crowd:
            client.sendall(get("/livez"))
        self.process.send_signal(signal.SIGCONT)
        self.assertEqual(answer_on(crowd[0])[0], 200)

    def test_a_relay_stays_alive_and_delivers_under_a_flood_of_silent_connections(self):
        self.start("relay", "--to", "exec:true", files=256)
        self.crowd(500)
        self.check_answered(get("/livez"))
        self.world.put([event(1)])
        eventually(lambda: self.world.lines("list", "--status", "succeeded"))

    def test_an_upload_and_a_keep_alive_connection_survive_a_flood_of_silent_connections(self):
        self.start("serve", files=256)
        body = json.dumps(event(1)).encode()
        device = self.connect(post(len(body)) + body[:50])
        kept = self.connect(get("/livez"))
        self.assertEqual(answer_on(kept)[0], 200)
        self.crowd(300)
        self.check_answered(get("/livez"))
        device.sendall(body[50:])
        kept.sendall(get("/livez"))
        self.assertEqual((answer_on(device)[0], answer_on(kept)[0]), (201, 200))

    def test_request_bodies_arrive_whole_when_the_memory_for_bodies_is_used_up(self):
        self.start("serve")
        self.crowd(3, post(9 * MEGABYTE) + b" " * 8 * MEGABYTE)
        self.crowd(400, post(MEGABYTE) + b" " * 16_000)
        large = event(1, event_payload=list(range(30_000)))
        self.assertEqual(self.world.ask("POST", "/api/v1/events", large).status, 201)
        self.assertEqual(self.world.get("events/E1")["event_payload"], large["event_payload"])

    def test_a_page_cut_short_by_its_size_continues_with_the_next_event(self):
        self.put_large(7)
        self.world.put([event(number, event_headers={"a": "b"}) for number in range(7, 150)])
        self.start("serve")
        for query, sizes in (({"payload": "true"}, [5, 145]), ({"payload": "true", "newest": "true"}, [148, 2]),
                             ({}, [150])):
            pages = [self.world.get("events", limit=1000, **query)]
            while pages[-1]["next"]:
                pages.append(self.world.get("events", limit=1000, after=pages[-1]["next"], **query))
            self.assertEqual([len(page["events"]) for page in pages], sizes)
            events = [one for page in pages for one in page["events"]][::-1 if "newest" in query else 1]
            self.assertEqual([one["event_no"] for one in events], [f"E{number}" for number in range(150)])
            self.assertEqual(events[9]["event_headers"], {"a": "b"})
            self.assertEqual(events[9].get("event_payload"), event(9)["event_payload"] if query else None)

    def test_oversized_or_deeply_nested_api_bodies_are_refused_with_400(self):
        self.start("serve")
        keys = json.dumps({f"k{number}": 1 for number in range(100_000)})
        for path, name in (("retry", "filter"), ("cancel", "event_no"), ("archive", "older_than")):
            for body, why in ((keys, "unknown parameter 'k0'"), (f'{{"{name}":{keys}}}', "more keys"),
                              (f'{{"{name}":{"[" * 200_000}{"]" * 200_000}}}', "nested"),
                              (json.dumps({name: [{}] * 100_000}), "too many values")):
                answer = self.world.ask("POST", f"/api/v1/{path}", body)
                self.assertEqual(answer.status, 400)
                self.assertIn(why, answer.text)


if __name__ == "__main__":
    unittest.main()
