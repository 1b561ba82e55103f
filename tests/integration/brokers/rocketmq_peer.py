"""RocketMQ as its makers' Java client sees it."""

import base64
import json
import subprocess

from tests.integration.brokers.peer import Message, Peer


class Rocketmq(Peer):
    kind, prefix, login = "rocketmq", "CE_", "waybill:waybill"
    has_groups = True
    java = None

    def ask(self, verb, topic, **more):
        if not self.java:
            with (self.folder / "peer.log").open("w") as log:
                self.java = subprocess.Popen(
                    ["java", "@jvm", "-Duser.home=data", "-Drmq.logback.configurationFile=logback.xml", "Peer",
                     f"127.0.0.1:{self.port}", f"127.0.0.1:{self.port + 3}"],
                    cwd=self.folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, encoding="utf-8")
        print(json.dumps({"verb": verb, "topic": topic, **more}), file=self.java.stdin, flush=True)
        if answer := self.java.stdout.readline():
            return json.loads(answer)
        self.close()
        raise RuntimeError((self.folder / "peer.log").read_text()[-3000:])

    def close(self):
        if self.java:
            self.java.communicate()
            self.java = None

    def create(self, topic):
        self.ask("create", topic)

    def remove(self, topic):
        self.ask("remove", topic)

    def write(self, topic, messages, key="key"):
        """Returns the queue."""
        for message in messages:
            content_type = {"CE_contenttype": message.content_type} if message.content_type else {}
            queue = self.ask("write", topic, key=key, headers=message.headers | content_type,
                             body=base64.b64encode(message.body).decode())
        return queue

    def read(self, topic):
        return [Message(headers, base64.b64decode(body), headers.get("CE_contenttype"), {"partition": queue})
                for headers, body, queue in self.ask("read", topic)]
