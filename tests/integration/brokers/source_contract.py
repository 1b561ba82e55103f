"""What holds for `waybill consume` on every broker, against a real server."""

import base64
import fcntl
import json
import os
import re
import signal
import subprocess
import time

from tests.integration.brokers.contract import PATIENT
from tests.integration.brokers.peer import Message
from tests.integration.brokers.stage import FAILED, event, stop
from tests.integration.brokers.stream import faults_of_stream, wait_for_first_try, writer_of

LISTEN = ["--listen", "127.0.0.1:0"]


class SourceContract:
    """Beside Contract, whose server, store and topic it uses."""

    only_new = {}  # the options by which a new consumer leaves out older messages, where it has a choice
    says_source_missing = None  # a pattern; None: the broker has no topics that could be missing
    takes_empty_bodies = True
    tells_lag = True

    def start_consumer(self, store="sqlite:events.db", words=(), stdout=None, **options):
        url = self.peer.source(self.topic, **{**PATIENT, "accept": "any", **options})
        return self.stage.run("consume", url, *words, store=store, stdout=stdout)

    def start_printing(self, **options):
        """Starts a consumer that blocks until the test reads its next line, so that the test sets its speed."""
        consumer = self.start_consumer(words=["--inbox", "test", *LISTEN], stdout=subprocess.PIPE, **options)
        fcntl.fcntl(consumer.stdout, fcntl.F_SETPIPE_SZ, 4096)
        return consumer

    def write_long_messages(self, count):
        self.peer.write(self.topic, [Message({}, b'"' + b"x" * 4000 + b'"')] * count)

    def gauge(self, name):
        """Returns the value for the only source, or None."""
        return next(iter(self.stage.metric("waybill_source_" + name).values()), None)

    def wait_for_log(self, pattern):
        self.stage.wait(lambda: re.search(pattern, self.stage.log()))

    def write_numbers(self, numbers):
        self.peer.write(self.topic, [Message({}, str(number).encode()) for number in numbers])

    def numbers(self):
        return [int(payload) for (payload,) in self.stage.rows("event_payload")]

    def wait_for_numbers(self, numbers):
        """A broker without positions may repeat a message whose acknowledgement was lost with a connection."""
        self.stage.wait(lambda: len(set(self.numbers())) >= len(numbers))
        got = self.numbers() if self.peer.has_positions else list(dict.fromkeys(self.numbers()))
        self.assertEqual(got, list(numbers), self.stage.log())

    def test_source_gets_the_messages_published_between_its_first_run_and_the_next(self):
        self.consume(self.stage, accept="any", **self.only_new)
        self.write_numbers(range(5))
        self.consume(self.stage, accept="any", **self.only_new)
        self.assertEqual(self.numbers(), list(range(5)))

    def test_source_with_a_plain_url_joins_a_steady_stream_in_the_middle(self):
        sender = self.new_stage()
        sender.run("relay", "--to", self.peer.plain_url(self.topic))

        def join():
            wait_for_first_try(sender)
            self.stage.run("consume", self.peer.plain_source(self.topic))
            return lambda: [number for (number,) in self.stage.rows("event_payload ->> 'number'")]

        self.assertEqual(faults_of_stream(writer_of(sender), join, lambda: sender.log() + self.stage.log(),
                                          misses_the_start=not self.peer.keeps_for_late_receivers), [])

    def test_headers_that_the_broker_would_drop_or_act_on_reach_another_store(self):
        self.subscribe()
        sent = [{"empty": ""}, {"contenttype": "mine"}, {"123": "digits"}, {"data": "d", "status": "s"},
                {"DELAY": "1", "x-death": "none", "lines": "a\nb"}, {f"h{at}": "v" for at in range(70)}]
        self.stage.put(event(at, 1, topic=self.topic, event_headers=headers) for at, headers in enumerate(sent))
        self.finish(self.relay())
        copy = self.new_stage()
        self.consume(copy)
        self.assertEqual([json.loads(headers or "{}") for (headers,) in copy.rows("event_headers")], sent)

    def test_source_waits_for_room_in_the_store(self):
        self.subscribe()
        self.write_numbers(range(25))
        consumer = self.start_consumer("sqlite:events.db?max_events=10")
        for held in 10, 20:
            self.stage.wait(lambda held=held: self.stage.count() == held)
            self.wait_for_log("max_events|no room")
            self.stage.make_room()
        self.stage.wait(lambda: self.stage.count() >= 25)
        self.assertEqual(stop(consumer), 0)
        self.assertEqual(self.numbers(), list(range(25)))

    def test_source_that_is_missing_is_waited_for(self):
        self.topic = "late-" + self.topic
        consumer = self.start_consumer()
        self.wait_for_log(self.says_source_missing or "consuming")
        self.peer.create(self.topic)
        self.write_numbers(range(3))
        self.wait_for_numbers(range(3))
        self.assertEqual(stop(consumer), 0)

    def test_source_that_is_recreated_is_read_from_its_start(self):
        """The new one is longer than the old one, so an old position is valid in it. Once unseen, once between runs."""
        consumer = self.start_consumer()
        self.wait_for_log("consuming")
        self.write_numbers(range(2))
        self.wait_for_numbers(range(2))
        consumer.send_signal(signal.SIGSTOP)
        self.make_anew(range(2, 6))
        consumer.send_signal(signal.SIGCONT)
        self.wait_for_numbers(range(6))
        self.assertEqual(stop(consumer), 0)
        self.make_anew(range(6, 14))
        self.consume(self.stage, accept="any")
        self.wait_for_numbers(range(14))

    def make_anew(self, numbers):
        self.peer.remove(self.topic)
        self.peer.create(self.topic)
        self.write_numbers(numbers)

    def test_source_whose_broker_freezes_is_reported_as_down_and_resumes_afterwards(self):
        consumer = self.start_consumer(words=LISTEN, timeout="1s", connect_timeout="3s")
        self.wait_for_log("consuming")
        before = len(self.stage.log())
        os.kill(self.peer.number("pid"), signal.SIGSTOP)
        try:
            self.stage.wait(lambda: f"127.0.0.1:{self.peer.port}: " in self.stage.log()[before:])
            self.stage.wait(lambda: self.gauge("up") == 0 and self.gauge("lag_seconds") > 0)
        finally:
            os.kill(self.peer.number("pid"), signal.SIGCONT)
        self.write_numbers(range(3))
        self.wait_for_numbers(range(3))
        self.assertEqual(stop(consumer), 0)

    def test_source_shows_a_lag_only_while_it_hangs_or_is_slow(self):
        self.subscribe()
        unread = 120
        self.write_long_messages(unread)
        consumer = self.start_printing(in_flight=4)

        def read(count):
            nonlocal unread
            for _ in range(count):
                self.assertTrue(consumer.stdout.readline(), self.stage.log())
                unread -= 1

        def lag_grows_over_four_batches():
            self.stage.wait(lambda: self.gauge("lag_seconds") > 0)  # Nobody reads, so it hangs.
            lags = []
            while len(lags) < 16 and 0 not in lags:
                time.sleep(0.02)
                read(1)
                lags.append(self.gauge("lag_seconds"))
            return lags[0] > 0 and lags == sorted(lags)

        read(16)
        # A broker that gets no processor for a while looks like one that has no more messages.
        self.assertTrue(any(lag_grows_over_four_batches() for _ in range(4)))
        self.assertEqual(self.gauge("up"), 1)
        self.assertEqual(self.gauge("lag_messages") is not None, self.tells_lag)
        if self.tells_lag:
            self.stage.wait(lambda: self.gauge("lag_messages") > 0 or read(1))

        def keeps_up_with_a_stream():
            nonlocal unread
            self.write_long_messages(1)
            unread += 1
            read(unread)
            return self.gauge("lag_seconds") == 0

        self.stage.wait(keeps_up_with_a_stream)
        self.stage.wait(lambda: not self.gauge("lag_messages"))
        self.assertEqual(stop(consumer), 0)

    def test_source_with_accept_any_stores_json_binary_and_empty_messages_as_events(self):
        self.subscribe()
        binary = bytes(range(256))
        messages = [Message({"tenant": "eu"}, b'{"open":true}'), Message({"tenant": "eu"}, b'{"open":true}'),
                    Message({}, binary, "application/x-protobuf"), self.cloudevent(1),
                    *[Message({}, b"")] * self.takes_empty_bodies]
        self.peer.write(self.topic, messages)
        self.consume(self.stage, accept="any")
        self.assertEqual(self.stage.count("publish_status = ?", FAILED), 0)
        self.assertEqual([json.loads(payload) for (payload,) in self.stage.rows("event_payload")],
                         [{"open": True}, {"open": True}, {"waybill:datacontenttype": "application/x-protobuf",
                                                           "data_base64": base64.b64encode(binary).decode()},
                          {"number": 1}, *[None] * self.takes_empty_bodies])
        self.assertEqual(set(self.stage.rows("topic")), {(self.topic,)})
        self.assertEqual(self.stage.rows("event_headers ->> 'tenant'")[0], ("eu",))
        self.assertEqual(len(set(self.stage.rows("aggregate_type, aggregate_id", "event_no <> 'C1'"))), 1)
