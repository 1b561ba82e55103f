"""What relays and servers tell to Prometheus: its own promtool reads the pages, and the books are checked from them."""

import contextlib
import itertools
import json
import os
import re
import sqlite3
import subprocess
import tempfile
import threading
import time
import unittest
import urllib.error
import urllib.request

from tests.integration.interop.world import PATIENCE, WAYBILL, Receiver, World, event, eventually, free_port, rounds
from tests.support.testkit.prometheus import MONITORING, get, promtool, samples  # isort: skip

# What Prometheus and Grafana add themselves.
ADDED_LABELS = {"job", "instance", "le"}
# Only a relay with several stores has this label.
STORE_LABEL = "store"


class Watched(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def start(self, verb, *words, store="sqlite:events.db"):
        """Returns the port of --listen once the page has the store's figures."""
        port = free_port()
        self.world.start(WAYBILL, verb, "--store", store, "--listen", port, *words, stderr=subprocess.DEVNULL,
                         stdout=subprocess.DEVNULL)
        eventually(lambda: "waybill_events_accepted_total" in get(port, "/metrics")[1])
        return port

    def sql(self, statement):
        with contextlib.closing(sqlite3.connect(self.world.folder / "events.db", timeout=PATIENCE)) as store, store:
            store.execute(statement)

    def destination(self, status=lambda number: 204):
        """The URL of an application that answers its n-th request with status(n)."""
        return self.enterContext(Receiver(lambda request: status(request.number))).url + "/"


class Pages(Watched):
    def test_promtool_finds_no_fault_in_the_page_of_a_relay_a_worker_and_a_server(self):
        self.world.put([event(number) for number in range(20)])
        hook = self.destination(lambda number: 400 if number == 7 else 204)
        for port in (self.start("relay", "--to", hook), self.start("work", "--exec", "true"), self.start("serve")):
            promtool("check", "metrics", text=get(port, "/metrics")[1])

    def test_event_types_whose_bytes_are_not_utf_8_give_no_series_twice(self):
        self.world.put([event(1, 1), event(2, 2)])
        self.sql("UPDATE biz_outbox_event SET event_type = CAST(iif(event_no = 'E1', x'41e4', x'41f6') AS TEXT)")
        port = self.start("relay", "--to", "stdout:")
        eventually(lambda: '{route="*=stdout:",event_type="A?"} 2\n' in get(port, "/metrics")[1])
        series = [line.rsplit(" ", 1)[0] for line in get(port, "/metrics")[1].splitlines() if line[0] != "#"]
        self.assertEqual(len(series), len(set(series)))

    def test_failure_counters_are_there_at_0_before_the_first_failure(self):
        hook = self.destination(lambda number: 204 if number <= 2 else 400)
        self.world.waybill("subscriptions", "add", "billing", "--to", hook + "?reject_on=400")
        self.world.put([event(1)])
        port = self.start("relay", "--to", hook + "?reject_on=400", "--allow-destination", hook + "*")

        def series(name):
            return {tuple(labels.values()): value for one, labels, value in samples(get(port, "/metrics")[1])
                    if one == f"waybill_{name}_total"}

        eventually(lambda: len(series("events_delivered")) == 2)
        before = {name: series(name) for name in ("events_failed", "events_rejected", "events_dead", "route_failures")}
        self.assertEqual({value for one in before.values() for value in one.values()}, {0})
        self.world.put([event(2, 2), event(3, 3, event_type="NEW")])
        eventually(lambda: sum(series("events_dead").values()) == 4)
        for route in ("*=" + hook.removesuffix("/"), "subscription:billing"):
            for name in ("events_failed", "events_rejected", "events_dead"):
                self.assertLessEqual({(route,), (route, "ORDER_PAID")}, set(before[name]))
            self.assertEqual(series("events_dead")[route, "ORDER_PAID"], 1)
            self.assertEqual(series("route_failures")[route, "dead"], 2)
        self.assertEqual(set(series("route_failures")), set(before["route_failures"]))

    def test_a_relay_is_not_ready_while_it_can_not_write(self):
        port = self.start("relay", "--to", self.destination(), "--poll", "50ms",
                          store="sqlite:events.db?busy_timeout=10ms")
        eventually(lambda: get(port, "/readyz") == (200, "ready\n"))
        with contextlib.closing(sqlite3.connect(self.world.folder / "events.db", isolation_level=None)) as other:
            other.execute("BEGIN IMMEDIATE")
            eventually(lambda: get(port, "/readyz")[0] == 503)
            self.assertIn("locked", get(port, "/readyz")[1])
            self.assertEqual(get(port, "/livez")[0], 200)
            self.assertIn("\nwaybill_relay_ready 0\n", get(port, "/metrics")[1])
            other.execute("ROLLBACK")
        eventually(lambda: get(port, "/readyz")[0] == 200)

    def test_a_server_is_not_ready_while_its_file_is_gone(self):
        port = self.start("serve")
        self.assertEqual(get(port, "/readyz"), (200, "ready\n"))
        (self.world.folder / "events.db").unlink()
        eventually(lambda: get(port, "/readyz")[0] == 503)
        self.assertEqual(get(port, "/livez")[0], 200)


    def test_a_server_counts_requests_and_what_became_of_the_events_that_came_in(self):
        port = self.start("serve")
        for data in ("1", "1", "2"):
            body = '{"specversion":"1.0","id":"E1","source":"shop","type":"PAID","subject":"ORDER/1","data":%s}' % data
            request = urllib.request.Request(f"http://127.0.0.1:{port}/api/v1/events", body.encode(),
                                             {"Content-Type": "application/cloudevents+json"})
            with contextlib.suppress(urllib.error.HTTPError):  # the last one is a conflict
                urllib.request.urlopen(request, timeout=PATIENCE).close()
        page = get(port, "/metrics")[1]
        for result in ("inserted", "duplicate", "conflict"):
            self.assertIn(f'\nwaybill_events_taken_total{{result="{result}"}} 1\n', page)
        self.assertIn('\nwaybill_http_requests_total{code="4xx"} 1\n', page)


class Books(Watched):
    """accepted = pending + in progress + succeeded + failed + cancelled + archived + purged, at any moment."""

    SECONDS = rounds(15)

    def setUp(self):
        super().setUp()
        self.accepted = [(0.0, 0)]  # (time, events that `put` had confirmed by then)
        self.begun = 0  # events that a `put` was started with
        self.over = threading.Event()
        self.failures = []

    def repeat(self, work):
        """On a thread until the time is over; what goes wrong is told at the end."""
        def run():
            try:
                while not self.over.is_set():
                    work()
            except AssertionError as error:
                self.failures.append(error)
        thread = threading.Thread(target=run)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(self.over.set)
        return thread

    def produce(self):
        numbers = range(self.begun, self.begun + 1000)
        self.begun += len(numbers)
        self.world.put([event(number, number % 10) for number in numbers])
        self.accepted.append((time.time(), self.begun))
        self.over.wait(1.5)  # meanwhile the sum must be exact, whatever the others do

    def look(self, port):
        page = get(port, "/metrics")[1]
        begun = self.begun  # after the answer: at least what the store can have
        value = {(name, labels.get("status")): value for name, labels, value in samples(page)}
        parts = [value["waybill_events", status]
                 for status in ("pending", "in_progress", "succeeded", "failed", "cancelled")]
        parts += [value[name, None] for name in ("waybill_archived_events", "waybill_events_purged_total",
                                                 "waybill_events_dropped_total")]
        counted = value["waybill_store_counted_timestamp_seconds", None]
        confirmed = max(number for moment, number in self.accepted if moment < counted)
        self.assertLessEqual(confirmed, sum(parts), f"events are missing: {page}")
        self.assertLessEqual(sum(parts), begun, f"events are counted twice: {page}")
        self.assertEqual(value["waybill_events_accepted_total", None], sum(parts))
        return parts

    def test_the_books_close_at_any_moment_while_all_work(self):
        answers = itertools.cycle([204, 204, 500, 204, 400, 204])
        hook = self.destination(lambda _: next(answers)) + "?reject_on=400"
        port = self.start("relay", "--to", hook, "--retry", "20ms")
        operators = [("retry", "--status", "dead"), ("cancel", "--aggregate", "ORDER/3"),
                     ("archive", "--older-than", "10ms"), ("purge", "--older-than", "3s")]
        threads = [self.repeat(self.produce)]
        for words in operators:  # one event a transaction: they are always in the middle of something
            threads.append(self.repeat(lambda words=words: self.world.waybill(*words, "--batch", "1", status=None)))
        looks, earliest = [], time.monotonic() + self.SECONDS

        def has_seen_enough():
            """A busy machine counts less often, so the work goes on until every kind of change has been seen."""
            looks.append(self.look(port))
            _, _, *finished, _ = zip(*looks, strict=True)  # This store has no bound, so nothing is ever dropped.
            return self.failures or (time.monotonic() > earliest and len(set(map(tuple, looks))) > 3
                                     and all(map(any, finished)))

        eventually(has_seen_enough, lambda: f"figures that change, and events in each state: {looks[-1]}",
                   seconds=self.SECONDS + PATIENCE, step=lambda: time.sleep(0.1))
        self.over.set()
        for thread in threads:
            thread.join()
        self.assertEqual(self.failures, [])
        eventually(lambda: sum(self.look(port)) == self.begun)


class Monitoring(Watched):
    """The alerts and the board in tools/packaging/monitoring ask for what there is."""

    scraped = None  # Two tests share the result of pages().

    def expressions(self):
        """Each with the labels that the text beside it names."""
        board = json.loads((MONITORING / "grafana.json").read_text())
        for panel in board["panels"]:
            for target in panel.get("targets", []):
                yield target["expr"], re.findall(r"{{(\w+)}}", target["legendFormat"])
        for variable in board["templating"]["list"]:
            for metric, label in re.findall(r"label_values\((\w+), (\w+)\)", variable["query"]):
                yield f"sum by ({label}) ({metric})", []
        alerts = (MONITORING / "alerts.yml").read_text()
        for expression, rest in re.findall(r"^ +expr: (?:>-\n)?(.*?)\n +(?=for:|labels:)(.*?)(?=\n\n|\Z)", alerts,
                                           re.M | re.S):
            yield expression, re.findall(r"{{ \$labels\.(\w+)", rest)

    def pages(self):
        """The page of each verb, after all that can happen has happened."""
        if Monitoring.scraped:
            return Monitoring.scraped
        store = "sqlite:events.db?max_events=1000000&max_bytes=1GiB"
        source = f"nats://127.0.0.1:{free_port()}/x"
        if self.world.waybill("consume", source, "--check", status=None).returncode != 0:
            self.skipTest("this build has no consumer for NATS")
        self.world.put([event(number, number) for number in range(40)])
        self.sql("UPDATE biz_outbox_event SET publish_status = 1, locked_by = 'dead relay', lock_until = 1 "
                 "WHERE event_no = 'E0'")
        self.sql("INSERT INTO waybill_counter VALUES ('dropped', 1), ('dropped:*', 1), ('last_salvage', 1)")
        answers = itertools.cycle([204, 500, 400])

        def answer(number):
            if number == 1:  # another relay has taken over one of those that are being delivered
                self.sql("UPDATE biz_outbox_event SET version = version + 1 WHERE id = "
                         "(SELECT max(id) FROM biz_outbox_event WHERE publish_status = 1)")
            return next(answers)

        self.world.waybill("subscriptions", "add", "nobody", "--to", "stdout:", "--type", "none")
        hook = self.destination(answer) + "?reject_on=400"
        ports = {"relay": self.start("relay", "--retry", "10ms", "--write-once=false", "--to", hook, store=store),
                 "serve": self.start("serve", store=store),
                 "consume": self.start("consume", source, store=store)}
        for port, name in itertools.product(ports.values(), ("waybill_source_up", "waybill_destination_up")):
            eventually(lambda port=port, name=name: name in get(port, "/metrics")[1])
        counted = {f"waybill_{name}_total" for name in ("events_dead", "events_delivered", "events_failed",
                                                        "events_fenced", "events_rejected", "leases_recovered")}
        eventually(lambda: counted <= {name for name, labels, value in samples(get(ports["relay"], "/metrics")[1])
                                       if value > 0})
        Monitoring.scraped = {verb: get(port, "/metrics")[1] for verb, port in ports.items()}
        return Monitoring.scraped

    @staticmethod
    def labels_in(pages):
        """The labels of each series' name. A broker that is down reports no waiting messages, and has no log."""
        found = {f"waybill_source_{name}": {"source": None} for name in ("lag_messages", "lag_bytes", "held_bytes")}
        for kind, label in (("destination", "route"), ("subscription", "subscription")):  # No limit is lowered.
            found[f"waybill_{kind}_limit"] = dict.fromkeys((label, "endpoint", "reason"))
        found["waybill_events_expired_total"] = dict.fromkeys(("route", "event_type"))  # No route has a max_age.
        for name, labels, _ in samples("".join(pages.values())):
            found.setdefault(name, {}).update(labels)
        return found

    def test_the_manual_has_a_row_for_each_metric_and_no_other(self):
        pages = self.pages()
        labels = self.labels_in(pages)
        verbs = {}
        for verb, page in pages.items():
            for metric in re.findall(r"^# HELP (\w+) (.*)\n# TYPE \1 (\w+)$", page, re.M):
                verbs.setdefault(metric, []).append(f"`{verb}`")
        rows = ""
        for (name, meaning, kind), who in sorted(verbs.items()):
            self.assertRegex(meaning, r"^[A-Z].*\.$")
            own = ", ".join(f"`{label}`" for label in labels[name + "_count" * (kind == "histogram")])
            exposed = "all" if len(who) == len(pages) else ", ".join(who)
            rows += f"| `{name}` | {kind} | {own} | {exposed} | {meaning} |\n"
        manual = MONITORING.parents[2] / "docs/reference/metrics.md"
        before, written, after = re.fullmatch(r"(?s)(.*\n\| Metric \|[^\n]*\n[-|]+\n)(.*?)(?<=\n)(\n.*)",
                                              manual.read_text()).groups()
        if os.environ.get("WAYBILL_REWRITE_DOCS"):
            manual.write_text(before + rows + after)
        else:
            self.maxDiff = None
            self.assertEqual(written, rows, "WAYBILL_REWRITE_DOCS=1 makes this test rewrite the table")

    def test_each_metric_and_label_that_is_asked_for_exists(self):
        known = {name: {*labels, *ADDED_LABELS, STORE_LABEL} for name, labels in self.labels_in(self.pages()).items()}
        expressions = list(self.expressions())
        self.assertGreater(len(expressions), 40)
        for expression, labels in expressions:
            names = re.findall(r"\b(?:waybill|process)_\w+", expression)
            self.assertTrue(names, expression)
            for name in names:
                self.assertIn(name, known, expression)
            labels += re.findall(r"(\w+)(?:=~?|![=~])\"", expression)
            for listed in re.findall(r"\b(?:by|without|on|ignoring) \(([^)]*)\)", expression):
                labels += re.findall(r"\w+", listed)
            for label in labels:
                self.assertIn(label, set.union(*(known[name] for name in names)), expression)

    def test_promtool_understands_each_expression_of_the_board(self):
        rules = [{"record": f"board:{number}", "expr": expression.replace("$__rate_interval", "5m")}
                 for number, (expression, _) in enumerate(self.expressions())]
        with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
            json.dump({"groups": [{"name": "board", "rules": rules}]}, file)  # JSON is YAML
            file.flush()
            promtool("check", "rules", file.name)

    def test_each_alert_fires_when_it_should(self):
        promtool("test", "rules", MONITORING / "alerts_test.yml")
        alerts = set(re.findall(r"alert: (\w+)", (MONITORING / "alerts.yml").read_text()))
        tested = set(re.findall(r"^ +alertname: (\w+)", (MONITORING / "alerts_test.yml").read_text(), re.M))
        self.assertEqual(alerts, tested)

    def test_each_alert_names_a_runbook_with_steps_and_commands_that_exist(self):
        page = (MONITORING.parents[2] / "docs/operating/alerts.md").read_text()
        runbooks = dict(section.split("\n", 1) for section in page.split("\n## ")[1:])
        rules = dict(rule.split("\n", 1) for rule in (MONITORING / "alerts.yml").read_text().split("- alert: ")[1:])
        self.assertEqual(set(rules), set(runbooks))
        for name, rule in rules.items():
            self.assertRegex(rule, rf"runbook_url: \S+/docs/operating/alerts\.md#{name.lower()}\n")
            self.assertRegex(runbooks[name], r"(?s)\n1\. .*\n2\. ")
        for verb, rest in set(re.findall(r"`waybill (\w+)([^`]*)`", page)):
            known = self.world.waybill(verb, "--help").stdout.split()
            for flag in re.findall(r"--[\w-]+", rest):
                self.assertIn(flag, known, verb)

    def test_promtool_understands_the_configuration_of_the_compose_file(self):
        promtool("check", "config", "--syntax-only", MONITORING.parent / "container" / "prometheus.yml")


if __name__ == "__main__":
    unittest.main()
