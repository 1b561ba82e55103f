"""Senders that number alike: each event of each reaches the centre once."""

import contextlib
import json
import shutil
import sqlite3
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor

from tests.command.serve.server import PATH, PATIENCE, WAYBILL, Server, Shop, World, event, mysql_servers, stop

ONE = "application/cloudevents+json"
BATCH = "application/cloudevents-batch+json"


def measured(number, micros=1, **more):
    return {"specversion": "1.0", "id": number, "source": "waybill", "type": "MEASURED", "subject": "SENSOR/9",
            "time": f"2026-01-01T00:00:00.{micros:06}Z", "data": {"c": 11}, **more}


class Senders(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def stored(self, store):
        lines = self.world.waybill("list", "--json", "--limit", "1000", store=store).stdout.splitlines()
        return sorted(map(json.loads, lines), key=lambda one: int(one["id"]))

    def sql(self, file, statement):
        with contextlib.closing(sqlite3.connect(self.world.folder / file, isolation_level=None)) as database:
            return database.execute(statement).fetchall()

    def test_equal_event_numbers_from_two_devices_both_reach_the_subscribers(self):
        same = {"event_source": "waybill", "create_time": "2026-01-01T00:00:00Z"}
        for device, count in (("a", 2), ("b", 3)):
            shutil.copy(self.world.folder / "events.db", self.world.folder / device)  # one image for all devices
            lines = "\n".join(json.dumps(event(number, **same)) for number in range(count))
            self.world.waybill("put", stdin=lines, store=f"sqlite:{device}")
        server = Server(self.world)
        for mode in ("batch", "binary", "structured"):
            for device in "ab":
                self.sql(device, "UPDATE biz_outbox_event SET publish_status = 0")
                self.world.waybill("relay", "--drain", "--to", f"{server.url}{PATH}?mode={mode}",
                                   store=f"sqlite:{device}")
                self.assertEqual(self.sql(device, "SELECT DISTINCT publish_status FROM biz_outbox_event"), [(2,)])
        self.assertEqual(len(self.stored("sqlite:events.db")), 5)
        socket = f"zmq+pub+ipc://{self.world.folder}/pub"
        self.world.relay("--to", f"{socket}?replay={self.world.folder}/replay")
        lines = subprocess.check_output([WAYBILL, "subscribe", socket, "--from", "start", "--count", "5", "--quiet"],
                                        timeout=PATIENCE).splitlines()
        got = [json.loads(line) for line in lines]
        self.assertEqual([one.get("waybillid", one["id"]) for one in got], ["E0", "E1", "E0", "E1", "E2"])
        self.assertEqual([len({one[name] for one in got}) for name in ("id", "waybillorigin")], [5, 2])

    def test_a_device_keeps_its_origin_across_a_second_init(self):
        self.world.waybill("init", "--origin", "a b", store="sqlite:a", status=2)
        self.world.waybill("init", "--origin", "device-7", store="sqlite:a")
        self.world.waybill("init", store="sqlite:a")
        self.world.waybill("put", stdin=json.dumps(event(1)), store="sqlite:a")
        self.world.waybill("relay", "--drain", "--to", Server(self.world).url + PATH, store="sqlite:a")
        self.assertEqual(self.stored("sqlite:events.db")[0]["remark"], "waybill:origin=device-7")

    def test_senders_are_told_apart_on_every_kind_of_store(self):
        with contextlib.ExitStack() as shops:
            urls = [shops.enter_context(Shop(url, "senders")).url for url in mysql_servers()]
            for store in ["sqlite:events.db", *urls]:
                with self.subTest(store):
                    self.world.waybill("init", store=store)
                    servers = [Server(self.world, store=store) for _ in range(2)]
                    self.at_once(servers, store)
                    self.who_is_who(servers[0], store)
                    for server in servers:
                        stop(server.process)

    def at_once(self, servers, store):
        def send(at):
            batch = [measured(f"C{number}") for number in range(10)]
            while (status := servers[at % 2].post(batch, BATCH, Waybill_Origin=f"d{at % 3}")[0]) == 503:
                pass
            return status

        with ThreadPoolExecutor(6) as pool:
            self.assertEqual(set(pool.map(send, range(6))), {200})
        self.assertEqual(len(self.stored(store)), 30)

    def who_is_who(self, server, store):
        odd = 'Ü"\\\n' * 16
        steps = [
            (measured("S"), "a", 201), (measured("S"), "b", 201), (measured("S", data=2), "c", 201),
            (measured("S", data=2), "a", 409), (measured("S", data=2), "b", 409), (measured("S", x="1"), "b", 409),
            (measured("S", source="/x"), "", 201), (measured("S", 2, source="/x"), "", 200),
            (measured("S", source="/x", data=2), "", 409), (measured("S", source="/y"), "", 201),
            (measured(odd), "a", 201), (measured(odd), "b", 201),
            # Two relays without an origin; then they have one, and send headers as well.
            (measured("U", 1), "", 201), (measured("U", 2), "", 201),
            (measured("U", 1, x="1"), "a", 200), (measured("U", 2, x="1"), "b", 200), (measured("U", 3), "c", 201),
            # One event by two ways, and another one of a program that calls itself the same.
            (measured("W", source="/x"), "a", 201), (measured("W", source="/x"), "b", 200),
            (measured("W", 2, source="/x"), "c", 201),
            # Three devices from one disk image, which has an origin.
            (measured("K", 1), "a", 201), (measured("K", 2), "a", 201), (measured("K", 3, data=2), "a", 201),
            (measured("K", 3), "a", 409),
            (measured("X"), "no name", 400),
        ]
        answers = [server.post(body, ONE, Waybill_Origin=origin) for body, origin, _ in steps]
        self.assertEqual([status for status, _ in answers], [status for _, _, status in steps])
        # Stores hold these numbers: made in another way, they would let an event in twice.
        self.assertEqual([answer["event_no"] for _, answer in answers[:2]], ["S", "S~e1a234bc506b1a7a"])
        self.world.waybill("relay", "--drain", "--to", "stdout:", store=store)
        self.world.waybill("archive", "--older-than", "0s", store=store)
        self.assertEqual(self.stored(store), [])
        again = [server.post(body, ONE, Waybill_Origin=origin)[0] for body, origin, _ in steps]
        self.assertEqual(again, [200 if status == 201 else status for _, _, status in steps])
        self.assertEqual(server.post(measured("S"), ONE, Waybill_Origin="d")[0], 201)
        self.world.waybill("purge", "--older-than", "0s", store=store)
        self.assertEqual(server.post(measured("S"), ONE, Waybill_Origin="d")[0], 200)

    def test_put_keeps_cloudevents_with_the_same_id_from_different_sources_apart(self):
        lines = "\n".join(json.dumps(measured("1", source=source)) for source in ("/a", "/b", "/a", "/b"))
        for inserted in (2, 0):
            counts = json.loads(self.world.waybill("put", "--format", "cloudevents", "--json", stdin=lines).stdout)
            self.assertEqual((counts["inserted"], counts["duplicates"]), (inserted, 4 - inserted))
        self.world.waybill("put", stdin=json.dumps(event(1, event_no="1")), status=3)  # here the number is the key

    def test_a_table_without_a_headers_column_accepts_events_from_a_relay(self):
        server = Server(self.world, store="sqlite:events.db?table=biz_message_event")
        statuses = [server.post(measured("1", x="1", source=source), ONE, Waybill_Origin="a")[0] for source in "aab"]
        self.assertEqual(statuses, [201, 200, 409])


if __name__ == "__main__":
    unittest.main(verbosity=2)
