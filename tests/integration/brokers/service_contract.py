"""`waybill consume` as a service: its file, health, signals and library. Tried on a broker that starts quickly."""

import json
import os
import select
import signal
import socket
import subprocess

from tests.integration.brokers.contract import PATIENT
from tests.integration.brokers.peer import Message
from tests.integration.brokers.source_contract import LISTEN
from tests.integration.brokers.stage import PATIENCE, WAYBILL, stop

STORE = 'store = "sqlite:events.db"\n'


def source(url, section="source"):
    return f"[[{section}]]\nurl = {json.dumps(url)}\n"


def store(name, *urls):
    sources = "".join(source(url, "store.source") for url in urls)
    return f'[[store]]\nname = "{name}"\nurl = "sqlite:{name}.db"\n{sources}'


class ServiceContract:
    """Beside Contract and SourceContract, whose server, store and topic it uses."""

    def source_url(self, topic=None, **options):
        return self.peer.source(topic or self.topic, **{**PATIENT, "accept": "any", **options})

    def closed_address(self):
        """Returns an address that refuses connections, and that no other test can take meanwhile."""
        reserved = socket.socket()
        self.addCleanup(reserved.close)
        reserved.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{reserved.getsockname()[1]}"

    def configure(self, text):
        (self.stage.folder / "consume.toml").write_text(text)

    def run_file(self, *words, status=0, **environment):
        done = subprocess.run([WAYBILL, "consume", "--config", "consume.toml", *words], cwd=self.stage.folder,
                              env={**os.environ, **environment}, capture_output=True, text=True, timeout=PATIENCE,
                              check=False)
        self.assertEqual(done.returncode, status, done.stderr)
        return done.stderr

    def start_file(self):
        return self.stage.run("consume", "--config", "consume.toml", *LISTEN, store=None)

    def listed_sources(self):
        return [one for relay in json.loads(self.stage.waybill("who", "--json").stdout)["relays"]
                for one in relay["sources"]]

    def test_a_source_that_is_down_does_not_block_other_sources(self):
        down = self.closed_address()
        self.configure(STORE + source(self.source_url(host=down)) + source(self.source_url()))
        self.write_numbers(range(3))
        self.assertIn(down, self.run_file("--drain", status=1))
        self.assertEqual(self.numbers(), [0, 1, 2])

        consumer = self.start_file()

        def down_and_idle(name):
            values = self.stage.metric("waybill_source_" + name)
            return [values[labels] for labels in sorted(values, key=lambda labels: down not in labels)]

        self.stage.wait(lambda: (lags := down_and_idle("lag_seconds")) and lags[0] > 2.5 and lags[1] == 0)
        self.assertEqual((down_and_idle("up"), down_and_idle("lag_messages")), ([0, 1], [0]))
        self.assertEqual(self.stage.get("/readyz")[0], 200)
        self.stage.wait(lambda: [(down in one["trouble"], one["lag"]) for one in self.listed_sources()]
                        == [(True, None), (False, 0)])
        self.assertRegex(self.stage.waybill("who").stdout,
                         rf"from \S+{down}/\S+ .*{down}: .*\n +from \S+:{self.peer.port}/")
        self.write_numbers([3])
        self.wait_for_numbers(range(4))
        self.assertEqual(stop(consumer), 0)
        self.assertIn(f"{self.topic}: consumed 1 event", self.stage.log())
        self.assertEqual(self.listed_sources(), [])

    def test_each_store_has_its_own_sources(self):
        self.stage.waybill("init", store="sqlite:other.db")
        self.write_numbers(range(2))
        stores = store("events", self.source_url()) + store("unused")
        self.configure(stores + store("other", self.source_url(host=self.closed_address())))
        self.run_file("--drain", status=1)
        self.assertEqual(self.numbers(), [0, 1])

        self.configure(stores + store("other", self.source_url(group="other", accept="events")))
        consumer = self.start_file()
        self.stage.wait(lambda: any('store="other"' in labels and value == 2 for labels, value
                                    in self.stage.metric("waybill_source_unreadable_total").items()))
        self.assertEqual(stop(consumer), 0)
        self.configure(stores + store("other", self.source_url(group="other")))
        self.assertIn("store other: read 2 messages", self.run_file("--reread"))
        self.assertNotIn("events", self.run_file("--reread", "--store", "other"))
        self.assertEqual(self.numbers(), [0, 1])

    def test_readyz_answers_503_while_the_consumer_is_blocked_on_its_output(self):
        self.write_long_messages(3)
        consumer = self.start_printing(timeout="500ms", connect_timeout="500ms")
        self.stage.wait(lambda: self.stage.get("/readyz") == (503, "it has waited for the receiver of its events or "
                                                                   "its store for more than 3s\n"))
        self.assertEqual(self.gauge("up"), 0)
        self.stage.start("cat", stdin=consumer.stdout, stdout=subprocess.DEVNULL)
        self.stage.wait(lambda: self.stage.get("/readyz")[0] == 200)
        self.assertEqual(stop(consumer), 0)

    def test_consume_with_inbox_records_no_event_whose_line_was_still_in_the_pipe_when_its_reader_ended(self):
        self.peer.add_group(self.topic, ack_wait=0.2)
        consumer = self.start_printing()
        self.write_numbers([7])
        self.stage.wait(lambda: select.select([consumer.stdout], [], [], 0)[0])
        consumer.stdout.close()
        self.assertEqual(consumer.wait(PATIENCE), 1)
        again = self.consume(self.stage, "--inbox", "test", "--count", "1", accept="any")
        self.assertEqual(json.loads(again.stdout)["data"], 7)

    def test_consume_with_inbox_exits_when_stdout_is_closed_and_the_next_run_gets_the_message(self):
        self.peer.add_group(self.topic, ack_wait=0.2)
        consumer = self.start_printing(group="waybill")
        consumer.stdout.close()
        self.write_numbers([7])
        self.assertEqual(consumer.wait(PATIENCE), 1)
        self.assertIn("could not write to standard output", self.stage.log())
        again = self.consume(self.stage, "--inbox", "test", "--count", "1", accept="any", group="waybill")
        self.assertEqual(json.loads(again.stdout)["data"], 7)

    def test_sighup_reloads_a_changed_configuration_and_keeps_the_old_one_if_the_new_one_is_invalid(self):
        self.peer.create(added := self.topic + "-2")
        self.peer.write(added, [Message({}, b"1")])
        first = STORE + source(self.source_url())
        self.configure(first)
        consumer = self.start_file()
        self.wait_for_log("consuming")
        self.configure(first + source(self.source_url(added, acept="any")))
        consumer.send_signal(signal.SIGHUP)
        self.wait_for_log("(?s)acept.*goes on as before")
        self.write_numbers([0])
        self.wait_for_numbers([0])
        self.configure(first + source(self.source_url(added)))
        consumer.send_signal(signal.SIGHUP)
        self.wait_for_numbers([0, 1])
        self.assertEqual(stop(consumer), 0)

    def test_check_consumes_nothing_and_consume_ignores_the_relays_settings(self):
        self.write_numbers([0])
        self.configure('listen = "no address"\ncheck = true\n' + STORE + source(self.source_url()))
        self.run_file("--check")
        self.run_file("--check", "--store", "sqlite:missing.db", status=1)
        self.run_file("--check", "--store", "memory:", status=2)
        self.run_file("--check", "--listen", "no address", status=2)
        self.run_file("--check", "--reread", status=2)
        self.assertEqual(self.numbers(), [])
        self.run_file("--count", "1", WAYBILL_LISTEN="no address", WAYBILL_CHECK="true")
        self.assertEqual(self.numbers(), [0])
        self.configure(STORE + '[consume]\nlisten = "no address"\n' + source(self.source_url()))
        self.run_file("--check", status=2)

    def test_wrong_sections_are_refused_with_the_cause(self):
        url = self.source_url()
        for text, pattern in [
            (STORE, "there is no source"),
            (store("events"), "there is no source"),
            (STORE + "[[source]]\n", r"consume.toml:2: .*URL"),
            (STORE + '[[source]]\nuri = "x"\n', r"consume.toml:3: .*uri"),
            (STORE + '[source]\nurl = "x"\n', r"\[\[source\]\]"),
            (store("events") + '[store.source]\nurl = "x"\n', r"\[\[store.source\]\]"),
            (STORE + source(url) + source(self.source_url(in_flight=7)), "listed twice"),
            (STORE + source(url) + source("http://me:hidden@localhost/"), r"source 'http://me:\W+@localhost/'"),
            (store("events", url) + store("other", self.source_url(acept="any")), "store other: source .*acept"),
            (source(url) + store("events") + store("other"), "events, other"),
        ]:
            with self.subTest(text):
                self.configure(text)
                self.assertRegex(self.run_file("--check", status=2), pattern)

    def test_the_example_program_of_the_consuming_docs_prints_a_message_from_the_broker(self):
        if not (program := os.environ.get("WAYBILL_SOURCE_EXAMPLE")):
            self.skipTest("WAYBILL_SOURCE_EXAMPLE does not name the program of docs/concepts/consuming.md")
        self.write_numbers([7])
        process = self.stage.start(program, self.source_url(), stdout=subprocess.PIPE)
        self.assertEqual(json.loads(process.stdout.readline())["data"], 7)
        self.assertEqual(stop(process), 0)
