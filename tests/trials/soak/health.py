"""Judges health from outside: `check`, the dashboard's first page and the packaged alerts must all name the place at
which events are stuck, and none of them may warn when all has arrived."""

import json
import re
from contextlib import closing
from dataclasses import dataclass

from tests.trials.soak.processes import PATIENCE, Process
from tests.support.testkit.prometheus import get, series_of, test_alerts

AGE = "2s"  # the threshold that `check` is given
AGES = "waybill_backlog_age_seconds", "waybill_subscription_backlog_age_seconds"
MINUTES = 210  # The slowest alert, that of the backlog's age, takes three hours.
PAGE_PATIENCE = 70  # The dashboard takes a source for unread after a minute.


@dataclass(frozen=True)
class Place:
    """Views name it by one of these kinds of problem together with `name`, and Prometheus by one of these alerts."""

    kinds: str
    name: str
    alerts: str
    is_old_enough_for_page: bool = True


def verdict_of_check(place, status, report):
    """Returns what is wrong with the JSON of `check`, or None. A place of None means that all has arrived."""
    if not place:
        return "check warns" if status else None
    if status not in (1, 2):
        return "check does not warn"
    is_named = any(place.name in json.dumps(report.get(kind, "")) for kind in place.kinds.split() if kind in report)
    return None if is_named else "check does not name the place"


def verdict_of_page(place, stats):
    """Does the same for the JSON that the dashboard's first page shows."""
    problems = stats.get("problems", [])
    if not place:
        return "the page has a problem" if problems else None
    is_named = any(one["kind"] in place.kinds.split() and place.name in one["name"] for one in problems)
    return None if is_named or not place.is_old_enough_for_page else "the page does not name the place"


def verdict_of_alerts(place, page):
    """Does the same for a page of metrics, if it stayed as it is for hours."""
    firing = 'alertstate="firing"'
    query = {"expr": f"count by (alertname) (ALERTS{{{firing}}})", "exp_samples": []}
    if place:
        names = "|".join(f"Waybill{name}" for name in place.alerts.split())
        query = {"expr": f'count(ALERTS{{{firing},alertname=~"{names}"}}) > bool 0',
                 "exp_samples": [{"labels": "{}", "value": 1}]}
    try:
        test_alerts([{"interval": "1m", "input_series": list(series_of(page, f"x{MINUTES}", aging=AGES)),
                      "promql_expr_test": [query | {"eval_time": f"{MINUTES}m"}]}], interval="5m")
    except AssertionError as error:
        return f"{'no alert names the place' if place else 'an alert fires'}: {' '.join(str(error).split()[4:])}"
    return None


class Views(Process):
    """A `waybill serve` on the first store. A new one counts at once, so it lives for one look."""

    def __init__(self, trial):
        self.store = trial.stores[0]
        super().__init__(trial, "serve", ["serve", "--config", self.store.config, "--listen", "0"],
                         trial.folder / "serve.log")
        self.seen = None

    def close(self):
        self.stop()

    def fetch(self):
        """Returns the first page's JSON and the metrics."""
        self.log.write_text("")
        self.start()
        with closing(self):
            self.trial.until(lambda: "listening on" in self.log.read_text(), PATIENCE)
            port = re.search(r"listening on \S+:(\d+)", self.log.read_text())[1]
            self.trial.until(lambda: "waybill_held_up_events{" in get(port, "/metrics")[1], PATIENCE)
            return json.loads(get(port, "/api/v1/stats")[1]), get(port, "/metrics")[1]

    def judge(self, place):
        done = self.trial.command(self.store, "check", "--age-warn", AGE, "--down-warn", AGE)
        self.seen = done.stdout + done.stderr
        if wrong := verdict_of_check(place, done.returncode, json.loads(done.stdout or "{}")):
            return wrong
        stats, metrics = self.fetch()
        self.seen = stats.get("problems")
        return verdict_of_page(place, stats) or verdict_of_alerts(place, metrics)

    def expect(self, place, circumstance):
        """Waits until all views say so at one look."""
        verdicts = []
        seconds = self.trial.patience() + (PAGE_PATIENCE if place and "source_unread" in place.kinds else 10)
        if not self.trial.until(lambda: verdicts.append(self.judge(place)) or not verdicts[-1], seconds, 1):
            self.trial.complain("health", f"{circumstance}, {verdicts[-1]}: {self.seen}")

    def expect_all_is_well(self, circumstance):
        with self.trial.producers_held():
            if self.trial.await_delivery(circumstance):
                self.expect(None, circumstance)
