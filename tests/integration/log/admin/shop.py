"""A database with a writer and two relays, to which an administrator does things."""

import contextlib
import json
import re
import threading
import time

from tests.support.testkit import (LOG_OPTIONS, WAYBILL, Events, Relays, Server, SqlLane, Writer, changed, eventually,
                                   run, url_of_primary)

EVENTS = Events(aggregates=7, payload="[%d]")
HISTORY = 3000  # So many events are delivered before anything happens.
ROUND = 100  # The writer takes about a second for so many.
MOST_REPEATED = 3 * ROUND
LOSS = "may be lost"
# The events' numbers are made of the keys, which a restore gives again.
MAPPING = '[source.table]\nname = "outbox"\ncolumns = {aggregate_id = "customer", event_payload = "body"}\n'
SMALL = {"postgres": ("--shared-buffers=16MB", "--max-wal-senders=20"),
         "mariadb": ("--log-slave-updates", "--innodb-log-file-size=16M", "--innodb-buffer-pool-size=32M"),
         "mysql9": ("--innodb-buffer-pool-size=32M",)}


class Way:
    """One source, straight through or by a file, whose slot has the way's name."""

    def __init__(self, shop, name):
        self.shop, self.name, self.folder = shop, name, shop.folder / name
        self.relays = Relays(shop.stack, self.folder, EVENTS.parse_payload)
        self.store = "memory:" if name == "memory" else f"sqlite:{self.folder}/events.db"
        self.config, self.options = self.folder / "source.toml", {"slot": name}

    def configure(self):
        self.config.write_text(f"[[source]]\nurl = {json.dumps(changed(self.shop.url, **self.options))}\n" +
                               self.shop.mapping)
        self.config.chmod(0o600)

    def start(self, store=None, log="relays.log"):
        self.configure()
        self.relays.start(store or self.store, "--config", self.config, "--create-tables", "--lease", "2s",
                          "--batch", "500", log=log)

    def stop(self):
        statuses = self.relays.stop()
        assert set(statuses) <= {0}, f"a relay has ended with {statuses}:\n{self.relays.logged()[-2000:]}"

    def waybill(self, *words, status=0):
        return run(WAYBILL, *words, "--config", self.config, "--store", self.store, status=status)

    def await_log(self, pattern):
        self.relays.wait_until(f"{self.name} to say '{pattern}'", lambda: re.search(pattern, self.relays.logged()))

    def await_stop(self, cure):
        """The source says what to do, and so does `check`. That of a relay without a disk has no store to look at."""
        self.await_log(cure)
        if self.name == "file":
            eventually(lambda: (done := self.waybill("check", status=None)).returncode and re.search(cure, done.stdout),
                       f"check to fail with '{cure}'")

    def adopt(self):
        """A relay that is refused has the lock for a moment at each try."""
        self.await_stop("--adopt")
        eventually(lambda: self.waybill("consume", "--adopt", status=None).returncode == 0, "--adopt to work")


class Lane(SqlLane):
    """Writes to whichever server is the primary, unless the shop is closed."""

    def __init__(self, shop):
        super().__init__(shop.insert, batch=5)
        self.shop = shop

    def write(self, _url, numbers):
        time.sleep(0.04)
        with self.shop.closed:
            return super().write(self.shop.primary.url, numbers)


class Shop:
    """Unless `keeps_rows`, every other row is deleted in its own transaction, so that only the log has it."""

    def __init__(self, stack, folder, kind, keeps_rows):
        self.stack, self.folder, self.kind, self.keeps_rows = stack, folder, kind, keeps_rows
        self.table, self.mapping = "outbox", MAPPING  # The writer inserts into that table.
        self.closed = threading.RLock()  # Whoever holds it keeps the writer waiting.
        self.servers, self.primary, self.replica, self.url, self.writer = [], None, None, None, None
        self.ways = [Way(self, "memory"), Way(self, "file")]
        self.memory, self.file = self.ways
        # Each of these is False, True, or the name of one way. No other way may report a loss.
        self.expects_loss = self.may_report_loss = False

    def new_server(self, *options):
        """It is not started yet."""
        number = len(self.servers) + 1
        own = () if self.kind == "postgres" else (f"--server-id={number}",)
        self.servers.append(Server.of(self.stack, self.kind, *LOG_OPTIONS[self.kind], *SMALL[self.kind], *own, *options,
                                      folder=self.folder / f"db{number}"))
        return self.servers[-1]

    def use(self, server):
        """The writer and the next relays go to this server."""
        self.primary, self.url = server, server.url

    def add_replica(self, *options):
        self.replica = self.new_server(*options)
        if self.kind == "postgres":
            self.replica.follow(self.primary)
        else:
            self.replica.start().follow(self.primary).sql("SET GLOBAL read_only = ON")
        self.url = url_of_primary(self.primary, self.replica)

    def sql(self, *statements):
        return self.primary.sql(*statements)

    def fill(self):
        self.sql(f"CREATE TABLE outbox (id {self.primary.serial} PRIMARY KEY, n integer, customer integer, body text)",
                 "CREATE TABLE written (id integer PRIMARY KEY, n integer)", "INSERT INTO written VALUES (1, 0)")
        with self.primary.session() as session:
            self.insert(session, range(HISTORY), keeps_rows=True)

    def insert(self, sql, numbers, keeps_rows=False):
        """No row may stay to show that a commit in doubt took effect, so the table `written` tells."""
        [(written,)] = sql.each("BEGIN", "SELECT n FROM written FOR UPDATE")
        if new := range(max(written, numbers.start), numbers.stop):
            rows = ",".join(f"({n}, {EVENTS.aggregate_of(n)}, '{EVENTS.payload % n}')" for n in new)
            sql.each(f"INSERT INTO {self.table} (n, customer, body) VALUES {rows}",
                     f"UPDATE written SET n = {new.stop}")
            if not (keeps_rows or self.keeps_rows):
                sql(f"DELETE FROM {self.table} WHERE n >= {new.start} AND mod(n, 2) = 1")
        sql("COMMIT")

    def open(self):
        """Returns when the history and a round of new events have arrived."""
        self.start_relays()
        self.await_events(HISTORY)
        self.writer = Writer(self.stack, [None], [Lane(self)], first=HISTORY)
        self.write()
        self.await_events()

    def begin_writing(self):
        """Returns in the midst of a round."""
        half = self.writer.allowed + ROUND // 2
        self.writer.allowed += ROUND
        eventually(lambda: self.writer.written() >= half, "the writer")

    def write(self, rounds=1):
        self.writer.allowed += rounds * ROUND
        self.writer.finish()

    def await_events(self, count=None):
        for way in self.ways:
            way.relays.await_count(count or self.writer.allowed)

    def await_recorded_history(self):
        """A position record trails the deliveries by up to a second. Until then, it still asks for the table's rows."""
        eventually(lambda: not self.sql("SELECT 1 FROM waybill_log_position WHERE position LIKE '%\nexisting\n%'"),
                   "the records to show the end of the first read")

    def start_relays(self):
        for way in self.ways:
            way.start()

    def stop_relays(self):
        for way in self.ways:
            way.stop()

    @contextlib.contextmanager
    def relays_away(self):
        """They have delivered all before."""
        self.writer.finish()
        self.await_events()
        self.stop_relays()
        yield
        self.start_relays()

    def close(self):
        """Returns the faults, and how many events each way has repeated."""
        self.write()
        self.await_events()
        if not (self.expects_loss or self.may_report_loss):
            eventually(lambda: self.file.waybill("check", status=None).returncode == 0,
                       lambda: "check to be OK: " + self.file.waybill("check", status=None).stdout)
        self.stop_relays()
        faults = []
        for way in self.ways:
            faults += [f"{way.name}: {fault}"
                       for fault in way.relays.judge.verdict(range(self.writer.allowed), most_repeated=MOST_REPEATED)]
            losses = [line for line in way.relays.logged().splitlines() if LOSS in line]
            if way is self.file:  # `--adopt` reports its loss there alone.
                losses = [line for line in way.waybill("check", status=None).stdout.splitlines() if LOSS in line]
            if self.expects_loss in (True, way.name) and not losses:
                faults.append(f"{way.name}: no loss is reported")
            if not {self.expects_loss, self.may_report_loss} & {True, way.name}:
                faults += losses
        return faults, [way.relays.judge.repeated for way in self.ways]
