"""Three commands and no edit lead from two URLs to a delivered event. The argument names the class to run."""

import json
import shlex
import subprocess
import unittest

from tests.command.setup.newcomer import TOOLS, WAYBILL, Newcomer, Receiver, Server, eventually, new_folder, run, sql

BROKER_SERVER = TOOLS / "broker-server"
INSERT = """INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source,
    publish_channel, topic, event_payload)
    VALUES ('E1', 'ORDER', '1', 'PAID', 'shop', 'MQ', 'orders', '{"cents": 5}')"""


class Journey(Newcomer):
    def start_broker(self, kind):
        """Returns its URL, and a function that reads the bodies of the topic `orders`."""
        folder = new_folder(self.stack) / kind
        self.stack.callback(run, BROKER_SERVER, "kill", folder, status=None)
        url = run(BROKER_SERVER, "start", kind, folder).stdout.strip()
        run(BROKER_SERVER, "topic", folder, "orders")
        return url, lambda: run(BROKER_SERVER, "read", folder, "orders").stdout.splitlines()

    def travel(self, store, to, read, preset=None):
        """The application inserts a row once the three commands have run."""
        said = self.waybill("setup", "--store", store, "--to", to).stdout
        self.assertNotRegex(said, "(?m)^(warning|error)")
        self.assertRegex(said, "destination .* connected; nothing was sent")
        self.assertEqual((self.settings().get("preset"), read()), (preset, []))
        self.assertNotIn(":waybill@", (self.folder / "waybill.toml").read_text())
        init, relay = said.splitlines()[-2:]
        self.follow(init)
        process = self.stack.enter_context(subprocess.Popen([WAYBILL, *shlex.split(relay)[1:]], cwd=self.folder,
                                                            env=self.variables, stderr=subprocess.PIPE, text=True))
        self.stack.callback(process.kill)
        sql(store, INSERT)
        stats = ("stats", "-c", "waybill.toml", "--json")
        eventually(lambda: '"succeeded":1' in self.waybill(*stats).stdout, "a delivery")
        self.assertEqual([json.loads(body) for body in read()], [{"cents": 5}])
        doctor = self.waybill("doctor", "--strict", "-c", "waybill.toml", "--json")
        findings = [json.loads(line) for line in doctor.stdout.splitlines()]
        self.assertEqual(([one for one in findings if one["level"] != "ok" or one["advice"]], doctor.stderr), ([], ""))
        process.terminate()
        self.assertNotRegex(process.communicate()[1], "warning|error")


class MysqlToKafka(Journey):
    def test_setup_init_and_relay_deliver_from_mysql_to_kafka(self):
        server = Server.of(self.stack, "mysql9", "--default-time-zone=+08:00").start()
        self.travel(server.url + "?time_zone=%2B08:00", *self.start_broker("kafka"))


class PostgresToWebhook(Journey):
    def test_setup_init_and_relay_deliver_from_postgres_to_a_webhook(self):
        server = Server.of(self.stack, "postgres").start()
        receiver = self.enterContext(Receiver())
        self.travel(server.url, f"{receiver.url}/hook?code=a%2Bb", lambda: [one.body for one in receiver.requests])
        self.assertEqual(receiver.requests[0].path, "/hook?code=a%2Bb")


class DeviceToMqtt(Journey):
    def test_setup_init_and_relay_deliver_from_sqlite_to_mqtt(self):
        url, read = self.start_broker("mqtt")
        self.travel(f"sqlite:{self.folder}/sensor.db", url.replace("//", "//waybill:waybill@"), read, "device")

    def test_setup_warns_about_a_wrong_broker_password(self):
        url, _ = self.start_broker("mqtt")
        finding = self.set_up("sqlite:a.db", url.replace("//", "//waybill:wrong@"))["findings"]["destination"]
        self.assertEqual(finding["level"], "warning", finding)


if __name__ == "__main__":
    unittest.main()
