"""A database of each kind that tells how much has been read from it. Each server is the test's own, since its counters
take in all that anybody reads."""

import contextlib
import re
from pathlib import Path

from tests.support.testkit import NO_SYNC_OPTIONS, Server, Session, changed


class Sqlite:
    """SQLite counts no rows, so this counts the pages that a process reads from its files."""

    unit, slack = "pages", 40  # A scan of the smallest index reads twice as many more.
    PAGE = 4096
    number = "'E' || n"
    tomorrow = "(strftime('%s', 'now') + 86400 + n) * 1000000"

    def __init__(self, folder, _end):
        self.folder = folder

    def create(self, name):
        url = f"sqlite:{self.folder / name}"
        self.run = Session(url)
        return url

    def settle(self):
        self.run("PRAGMA wal_checkpoint(TRUNCATE)")

    def size(self, _rows):
        return self.run("PRAGMA page_count")[0][0]

    def forget(self):
        """Another connection's commit empties the page cache of every reader."""
        self.run("REPLACE INTO waybill_note (name, value) VALUES ('test', hex(randomblob(8)))")

    def read(self, pid):
        return int(re.search(r"rchar: (\d+)", Path(f"/proc/{pid}/io").read_text())[1]) // self.PAGE if pid else 0


class OnServer:
    unit, slack = "rows", 300
    number = "CONCAT('E', n)"

    def size(self, rows):
        return rows

    def forget(self):
        pass


class Mysql(OnServer):
    """MySQL has no counter for the index entries that a pushed-down condition skips, so nothing is pushed down."""

    kind, counter = "mysql9", "Innodb_rows_read"
    recursion = "cte_max_recursion_depth"
    tomorrow = "UTC_TIMESTAMP() + INTERVAL (86400 + n) SECOND"

    def __init__(self, folder, end):
        options = *NO_SYNC_OPTIONS[self.kind], "--optimizer-switch=index_condition_pushdown=off"
        self.url = Server.of(end, self.kind, *options, folder=folder / "server").start().url
        self.run = Session(self.url)
        self.run(f"SET {self.recursion} = 1000000")

    def create(self, name):
        self.run(f"CREATE DATABASE {name} CHARACTER SET utf8mb4")
        self.run(f"USE {name}")
        return changed(self.url, database=name)

    def settle(self):
        """InnoDB renews its statistics in the background some seconds after a bulk insert, and plans change then."""
        self.run("ANALYZE TABLE " + ", ".join(name for name, _ in self.run(
            "SHOW FULL TABLES WHERE Table_type = 'BASE TABLE'")))

    def read(self, _pid):
        return int(self.run(f"SHOW GLOBAL STATUS LIKE '{self.counter}'")[0][1])


class Mariadb(Mysql):
    kind, counter = "mariadb", "Rows_read"
    recursion = "max_recursive_iterations"


class Postgres(OnServer):
    """A session reports to pg_stat_* up to ten seconds late, so this adds up the plans that the server logs."""

    tomorrow = "now() + (86400 + n) * interval '1 second'"
    SCAN = re.compile(r"Scan .*\bon (?:biz_|waybill_|outbox).*actual rows=([\d.]+) loops=(\d+)")

    def __init__(self, folder, end):
        options = ("--fsync=off", "--autovacuum=off", "--shared-preload-libraries=auto_explain",
                   "--auto_explain.log_min_duration=0", "--auto_explain.log_analyze=on",
                   "--auto_explain.log_timing=off", "--auto_explain.log_nested_statements=on",
                   "--max-parallel-workers-per-gather=0")
        self.url = Server.of(end, "postgres", *options, folder=folder / "server").start().url
        self.log = end.enter_context(open(folder / "server/log", errors="replace"))
        self.rows = 0
        self.connect(self.url)

    def connect(self, url):
        self.run = Session(url, options="-c auto_explain.log_min_duration=-1")
        return url

    def create(self, name):
        self.run(f"CREATE DATABASE {name}")
        return self.connect(changed(self.url, database=name))

    def settle(self):
        self.run("ANALYZE")

    def read(self, _pid):
        for node in re.split("->|Query Text", self.log.read()):
            if scan := self.SCAN.search(node):
                skipped = sum(map(int, re.findall(r"Rows Removed by [\w ]+: (\d+)", node)))
                self.rows += round((float(scan[1]) + skipped) * int(scan[2]))
        return self.rows


@contextlib.contextmanager
def started(kind, folder):
    with contextlib.ExitStack() as end:
        yield {"sqlite": Sqlite, "mariadb": Mariadb, "mysql9": Mysql, "postgres": Postgres}[kind](folder, end)
