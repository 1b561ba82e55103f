"""stream_test.py [Zmq...]: the steady stream of the brokers' contracts, through the destinations without a broker."""

import fcntl
import json
import select
import socket
import subprocess
import unittest

from tests.integration.brokers.stage import Receiver, Stage
from tests.integration.brokers.stream import faults_of_stream, wait_for_first_try, writer_of


class StreamCase(unittest.TestCase):
    def setUp(self):
        self.stage = Stage()
        self.addCleanup(self.stage.close)
        self.file = self.stage.folder / "received"

    def numbers_in_file(self):
        """The last line may still be incomplete."""
        return [json.loads(line)["data"]["number"] for line in self.file.read_bytes().split(b"\n")[:-1]]

    def arrives(self, join, **how):
        self.assertEqual(faults_of_stream(writer_of(self.stage), join, self.stage.log, **how), [])


class Local(StreamCase):
    def test_a_program_that_fails_at_first_gets_the_whole_stream(self):
        (self.stage.folder / "take").write_text('test -e received && printf "%s\\n" "$(cat)" >>received\n')
        self.stage.run("relay", "--to", "exec:sh take")

        def join():
            wait_for_first_try(self.stage)
            self.file.touch()
            return self.numbers_in_file

        self.arrives(join)

    def test_a_late_reader_of_stdout_gets_the_whole_stream(self):
        relay = self.stage.run("relay", "--to", "stdout:", stdout=subprocess.PIPE)
        fcntl.fcntl(relay.stdout, fcntl.F_SETPIPE_SZ, 4096)  # The first events fill it.

        def join():
            self.stage.wait(lambda: select.select([relay.stdout], [], [], 0)[0])
            with self.file.open("w") as file:
                self.stage.start("cat", stdin=relay.stdout, stdout=file)
            return self.numbers_in_file

        self.arrives(join)


class Http(StreamCase):
    def test_a_late_webhook_gets_the_whole_stream(self):
        reserved = self.enterContext(socket.socket())  # It refuses connections, and keeps other tests off the port.
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        port = reserved.getsockname()[1]
        self.stage.run("relay", "--to", f"http://127.0.0.1:{port}/")

        def join():
            wait_for_first_try(self.stage)
            webhook = self.enterContext(Receiver(port=port))
            return lambda: [json.loads(request.body)["number"] for request in list(webhook.requests)]

        self.arrives(join)


class Zmq(StreamCase):
    def subscriber_joins(self, scheme, options="", *words):
        url = f"{scheme}+ipc://{self.stage.folder}/events"
        self.stage.run("relay", "--to", url + options)

        def join():
            wait_for_first_try(self.stage)
            with self.file.open("w") as file:
                self.stage.run("subscribe", url, *words, store=None, stdout=file)
            return self.numbers_in_file

        return join

    def test_a_late_subscriber_of_zmq_ack_gets_the_whole_stream(self):
        """The URL must say whose acknowledgement counts."""
        self.arrives(self.subscriber_joins("zmq+ack", "?required=billing", "--name", "billing"))

    def test_a_late_subscriber_of_zmq_pub_gets_the_whole_stream(self):
        self.arrives(self.subscriber_joins("zmq+pub", "", "--from", "start"))


if __name__ == "__main__":
    unittest.main()
