"""cost_test.py WAYBILL sqlite|mariadb|mysql9|postgres [SHAPE...]: what every view reads, at two sizes of the store.

A view that repeats by itself reads no more at the larger size. A count reads each further row about once, and that
of a scheduled event twice.
"""

import contextlib
import json
import os
import re
import subprocess
import sys
import tempfile
import urllib.parse
import urllib.request
from dataclasses import dataclass
from pathlib import Path

from tests.support.testkit import PATIENCE, eventually
from tests.command.views import meters

SIZES = 3_000, 30_000  # The smaller one is larger than any sample that a view takes.
ABOUT_ONCE = 1.25  # SQLite also reads back what it has sorted.
NEVER = 2**63 - 1


@dataclass
class Shape:
    """The columns are SQL in terms of the row's number n."""

    status: str = "0"
    retries: str = "0"
    due: str = "NULL"
    aggregate: str = "n"
    deliveries: bool = False  # The events go to a paused subscription, where half of them are dead.


SHAPES = {
    "new": Shape(),
    "scheduled": Shape(due="{tomorrow}"),
    "retrying": Shape("3", "1", "{tomorrow}"),
    "dead": Shape("3", "40"),
    "blocked": Shape("CASE n WHEN 1 THEN 3 ELSE 0 END", "CASE n WHEN 1 THEN 40 ELSE 0 END", aggregate="1"),
    "succeeded": Shape("CASE WHEN n % 3000 = 0 THEN 0 ELSE 2 END"),
    "paused": Shape(deliveries=True),
}

COMMANDS = ["who", "show {last}", "check", "stats"]
PAGES = {
    **{name: f"/api/v1/{name}" for name in ("stats", "relays", "routes/history", "timeline", "subscriptions")},
    "destination": "/api/v1/destination?{destination}",
    "event": "/api/v1/event?event_no={last}",
    **{f"{order} {status}": f"/api/v1/events?status={status}&limit=50&newest={newest}"
       for status in ("dead", "waiting") for order, newest in (("newest", "true"), ("oldest", "false"))},
    **{name: f"/{name}" for name in ("metrics", "livez", "readyz")},
}
COUNTS = {"check", "stats", "the count of serve"}

ALL = "sqlite", "mariadb", "mysql9", "postgres"
# These views may read each row once more than others of their kind: (databases, shapes, views, why).
UNBOUNDED = [
    (ALL, ["retrying"], ["GET newest dead", "GET oldest dead"],
     "a row that has a retry time is dead too if its budget is used up, and no index has that"),
    (ALL, ["scheduled", "retrying"], ["GET oldest waiting"],
     "no index has the events that wait for a time in the order of their ids"),
    (["mariadb", "mysql9"], ["scheduled", "retrying"], ["GET newest waiting"], "the same, unless indexes=full"),
]
# The verdict also reads ClockWatch::kMostPerLook waits at most, to see whether the clock was set back.
WAITS_READ = 20_000


class Store:
    def __init__(self, command, database, name):
        self.command, self.database, self.shape, self.rows = command, database, SHAPES[name], 0
        self.url = database.create(name + "_events")
        self.waybill("init")
        if self.shape.deliveries:
            self.waybill("subscriptions add billing --to stdout:")
            self.waybill("subscriptions pause billing")
        else:
            self.waybill("relay --to stdout: --drain")  # The store now knows the route.

    def words(self, line):
        return [self.command, *line.split(), "--store", self.url]

    def waybill(self, line):
        subprocess.run(self.words(line), check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def grow(self, rows):
        database, shape = self.database, self.shape
        database.run(f"""
            INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source,
                publish_channel, topic, event_payload, publish_status, retry_count, next_retry_time)
            WITH RECURSIVE numbers (n) AS (SELECT {self.rows + 1} UNION ALL SELECT n + 1 FROM numbers WHERE n < {rows})
            SELECT {database.number}, 'ORDER', {shape.aggregate}, 'PAID', 'shop', 'MQ', 'order.paid', '{{}}',
                {shape.status}, {shape.retries}, {shape.due.format(tomorrow=database.tomorrow)} FROM numbers""")
        if shape.deliveries:
            self.waybill("relay --to subscriptions: --allow-destination stdout: --batch 1000 --drain")
            database.run(f"""
                INSERT INTO waybill_subscription_held (subscription, event_id, aggregate, due, dead, attempts, queued,
                    changed, reason)
                SELECT subscription, event_id, event_id, {NEVER}, 1, 5, queued, queued, 'HTTP 503'
                FROM waybill_subscription_queue WHERE event_id % 2 = 0 AND event_id > {self.rows}""")
            database.run("DELETE FROM waybill_subscription_queue WHERE event_id % 2 = 0")
        database.settle()
        self.rows = rows

    def cost_of_command(self, line):
        before = self.database.read(None)
        with subprocess.Popen(self.words(line), stdout=subprocess.DEVNULL) as process:
            os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)  # Until it is reaped, /proc has its counters.
            cost = self.database.read(process.pid) - before
        assert process.returncode in ((0, 1, 2) if line == "check" else (0,)), f"{line} failed"
        return cost

    def cost_of_page(self, server, path):
        """The server's count in the background adds to a page's cost, and adds about the same to requests that take
        equally long. So the page is asked for until its cost repeats, and the least cost is the page's own."""
        costs = []

        def is_steady():
            self.database.forget()
            before = self.database.read(server.pid)
            server.get(path)
            costs.append(self.database.read(server.pid) - before)
            return len(costs) >= 3 and max(costs[-3:]) - min(costs[-3:]) <= 1

        eventually(is_steady, lambda: f"a steady cost of {path}: {costs[-9:]}", step=lambda: None)
        return min(costs)

    @contextlib.contextmanager
    def serving(self):
        with tempfile.NamedTemporaryFile("r") as log, \
                subprocess.Popen(self.words("serve --listen 0 --upkeep-every never"), stderr=log) as server:
            try:
                address = eventually(lambda: re.search(r"http://127\.0\.0\.1:\d+", Path(log.name).read_text()),
                                     "the server's address")[0]
                server.get = lambda path: fetch(address + path)
                yield server
            finally:
                server.kill()

    def costs(self):
        last = f"E{self.rows}"
        costs = {line.split()[0]: self.cost_of_command(line.format(last=last)) for line in COMMANDS}
        # With this note a server would first publish the figures of the one before it.
        self.database.run("DELETE FROM waybill_note WHERE name = 'figures'")
        before = self.database.read(None)
        with self.serving() as server:
            eventually(lambda: "waybill_store_counted_timestamp_seconds" in server.get("/metrics"), "the first count")
            costs["the count of serve"] = self.database.read(server.pid) - before
            stats = json.loads(server.get("/api/v1/stats"))
            assert sum(stats["by_status"].values()) == self.rows, stats
            destination = urllib.parse.urlencode(
                {"subscription": "billing"} if self.shape.deliveries else {"route": stats["routes"][0]["pattern"]})
            for name, path in PAGES.items():
                costs[f"GET {name}"] = self.cost_of_page(server, path.format(last=last, destination=destination))
        return costs


def fetch(url):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=PATIENCE) as answer:
        return answer.read().decode()


def problems_of(command, kind, database, name):
    store = Store(command, database, name)
    costs, sizes = [], []
    for rows in SIZES:
        store.grow(rows)
        sizes.append(database.size(rows * (2 if store.shape.deliveries else 1)))
        costs.append(store.costs())
    once = ABOUT_ONCE * (sizes[1] - sizes[0])
    exempt = {view for kinds, shapes, views, _ in UNBOUNDED if kind in kinds and name in shapes for view in views}
    print(f"{name}: {sizes[0]} and {sizes[1]} {database.unit}")
    for view in costs[0]:
        small, large = costs[0][view], costs[1][view]
        print(f"  {view:20} {small:7} {large:7}", flush=True)
        allowed = database.slack + (once if view in COUNTS else 0)
        if view in ("check", "the count of serve") and store.shape.due != "NULL":
            allowed += once * (WAITS_READ - SIZES[0]) / (SIZES[1] - SIZES[0])
        if view in COUNTS and name == "scheduled":
            allowed += once  # Only its row tells a scheduled event from a postponed one, so a second query reads it.
        if large - small > allowed + (once if view in exempt else 0):
            yield f"{name}: {view} reads {small} {database.unit} of {sizes[0]}, and {large} of {sizes[1]}"
        elif view in exempt and large - small <= allowed:
            yield f"{name}: {view} no longer needs its line in UNBOUNDED"
    if costs[1]["stats"] <= costs[0]["stats"] + database.slack:
        yield f"{name}: the meter does not see that stats counts the rows"


def main(command, kind, *only):
    with tempfile.TemporaryDirectory(prefix="waybill-views.", dir="/tmp") as folder:  # A socket's path must be short.
        os.chmod(folder, 0o711)  # Root's PostgreSQL runs as another user.
        with meters.started(kind, Path(folder)) as database:
            problems = [one for name in only or SHAPES for one in problems_of(command, kind, database, name)]
    sys.exit("\n".join(problems) or 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
