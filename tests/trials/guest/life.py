"""One step in an application's life, on a database with Waybill or without it."""

import json
import os
import re
import time
import uuid
from contextlib import ExitStack, closing, suppress

from tests.trials.guest.hosts import (CATALOGUES, DIALECTS, ON_SERVERS, Process, Refused, Session, Sqlite, WaitedInVain,
                                      changed, eventually, kind_of, run, sql, unique_name)
from tests.trials.guest.layouts import LAYOUTS, ORDERS, SERIAL

INIT = "waybill init"
# The age of a backlog tells that something is wrong but not why, so it must not make `check` fail.
CHECK = ("check", "--age-warn", "10h", "--age-crit", "20h")


class Life:
    """The application's writer keeps its connection, and migrations have another. Thread-confined.

    Without Waybill, all that concerns the relay and the command does nothing.
    """

    def __init__(self, case, step, allowance, options, folder, has_waybill):
        self.case, self.step, self.options, self.folder, self.has_waybill = case, step, options, folder, has_waybill
        self.dialect, self.layout = DIALECTS[case.store], LAYOUTS[case.table]
        self.names, self.deletes = self.layout.names | {"orders": "work_orders"}, self.layout.deletes
        self.values = {}  # The writer puts these into columns instead of its usual ones. A function gets a count.
        self.committed, self.deleted, self.gone, self.count, self.orders = {}, set(), set(), 0, 0
        self.allowance = allowance if has_waybill else None
        self.users, self.stack, self.processes, self.environment = ExitStack(), ExitStack(), [], os.environ
        self.relay = Process(self, "relay", ["relay", "--config", "waybill.toml", "--to", "stdout:", "--poll", "200ms",
                                             "--retry", "100ms,300ms", "--lease", "5s"], folder / "events.ndjson")

    def live(self, server, replicating):
        with self.users, ExitStack() as self.databases, self.stack:
            self.replicating = self.users.enter_context(replicating.taken()) if self.step.replicates else None
            self.server = self.replicating.source if self.replicating else server
            self.use(self.new_database())
            self.admin(ORDERS)
            if self.layout.mapping or not self.has_waybill:
                self.create_table(self.names["table"])
            self.do(self.step.before)
            self.objects_before = self.objects()
            self.configure()
            self.init()
            self.start_relay()
            if self.step.warms_up:
                self.write()
                self.await_events()
                self.write()  # The relay is at work on these when the step begins.
            if self.allowance:
                self.expect_refusal([self.step.change, Life.write], self.allowance.error)
                self.do(self.allowance.instead)
            else:
                self.do(self.step.change)
            self.write()
            self.settle()

    def expect_refusal(self, actions, pattern):
        try:
            self.do(actions)
        except Refused as refusal:
            if not re.search(pattern, str(refusal)):
                raise
        else:
            raise AssertionError("nothing is refused: remove the exception from allowances.py and the manual")

    # The application

    def do(self, actions):
        """An action is a statement, a function of this object, or a dict of actions by store or dialect."""
        if isinstance(actions, str):
            self.admin(actions.format(**self.names))
        elif isinstance(actions, dict):
            self.do(actions.get(self.case.store, actions.get(self.dialect, [])))
        elif callable(actions):
            actions(self)
        else:
            for action in actions:
                self.do(action)

    def new_database(self):
        if self.dialect == "sqlite":
            return Sqlite(self.folder / f"{unique_name()}.db").url
        return self.databases.enter_context(closing(ON_SERVERS[self.case.store](self.server))).url

    def new_user(self):
        """Returns the URL of a user without rights, whose name statements have as {user}."""
        user = self.names["user"] = unique_name()
        self.do({"mysql": "CREATE USER {user} IDENTIFIED BY 'secret'", "postgres": "CREATE ROLE {user} LOGIN"})
        self.users.callback(sql, self.server, f"DROP USER IF EXISTS {user}")
        url = changed(self.url, user=f"{user}:secret")
        if self.dialect == "mysql":
            kind_of(url)
        return url

    def session(self, url):
        return self.stack.enter_context(closing(Session(url)))

    def use(self, url):
        """The writer, the migrations and the next relay go to this database."""
        self.url = self.store = url
        self.admin, self.writer = self.session(url), self.session(url)
        self.names["database"] = url.rpartition("/")[2]

    def create_table(self, name):
        self.admin(f"CREATE TABLE {name} (id {SERIAL[self.dialect]}, {self.layout.columns})")

    def objects(self):
        return set(sql(self.store, CATALOGUES[self.dialect]))

    def new_order(self, session):
        """Returns its id. They count from 1."""
        self.orders += 1
        session(f"INSERT INTO {self.names['orders']} (id) VALUES (?)", self.orders)
        return self.orders

    def new_event(self):
        self.count += 1
        event = {"number": str(uuid.uuid4()), "customer": str(self.count % 3), "what": "PAID",
                 "body": json.dumps({"order": self.count})}
        return event | {name: value(self.count) if callable(value) else value for name, value in self.values.items()}

    def row_of(self, event):
        return {self.names[name]: value for name, value in event.items()} | self.layout.constants

    def insert(self, session, event, verb="INSERT", end=""):
        row = self.row_of(event)
        session(f"{verb} INTO {self.names['table']} ({', '.join(row)}) VALUES ({', '.join('?' * len(row))}) {end}",
                *row.values())
        return event

    def begin(self, session):
        session("BEGIN IMMEDIATE" if self.dialect == "sqlite" else "BEGIN")

    def commit(self, session, *events):
        session("COMMIT")
        self.expect(*events)

    def expect(self, *events):
        self.committed |= {event["number"]: event for event in events}

    def write(self):
        """One transaction has an order and two events."""
        events = [self.new_event(), self.new_event()]
        self.begin(self.writer)
        try:
            self.new_order(self.writer)
            for event in events:
                self.insert(self.writer, event)
            if self.deletes:
                self.writer(f"DELETE FROM {self.names['table']} WHERE {self.names['number']} = ?", events[1]["number"])
                self.deleted.add(events[1]["number"])
        except Refused:
            self.writer("ROLLBACK")
            raise
        self.commit(self.writer, *events)

    # Waybill

    def configure(self):
        """Tells Waybill the present URL and names."""
        mapping = "[table]\n" + self.layout.mapping.format(**self.names) if self.layout.mapping else ""
        (self.folder / "waybill.toml").touch(mode=0o600)
        (self.folder / "waybill.toml").write_text(f"store = {json.dumps(self.store)}\n{mapping}")

    def waybill(self, *words):
        """Returns the exit status and all output."""
        done = run(self.options.waybill, *words, "--config", self.folder / "waybill.toml", status=None)
        return done.returncode, " ".join((done.stdout + done.stderr).split())

    def init(self):
        if self.has_waybill:
            status, said = self.waybill("init")
            assert status == 0, f"init ended with {status}: {said}"

    def start_relay(self):
        if self.has_waybill:
            self.relay.start()

    def restart_relay(self):
        self.relay.stop()
        self.configure()
        self.start_relay()

    def complain(self, _check, text):
        """A Process calls this. A relay may have ended for a cause that `check` names, but it must not hang."""
        assert "still runs" not in text, text

    def missing(self):
        """The numbers of the committed events that have not arrived. Fails if one has arrived changed or unasked."""
        arrived = [json.loads(line) for line in self.relay.output.read_bytes().split(b"\n")[:-1]]
        for got in arrived:
            event = self.committed.get(got["id"])
            assert event, f"an event arrived that was not committed: {str(got)[:300]}"
            sent = (got["aggregateid"] if event["customer"] else None, got["type"], got.get("data"))
            written = (event["customer"], event["what"], json.loads(event["body"]))
            assert sent == written, f"an event arrived changed: {str(sent)[:200]} instead of {str(written)[:200]}"
        return self.committed.keys() - self.gone - {got["id"] for got in arrived}

    def await_events(self, when="", unless=lambda: False):
        if not self.has_waybill:
            return
        try:
            eventually(lambda: not self.missing() or unless(), seconds=self.options.patience)
        except WaitedInVain:
            missing, log = self.missing(), self.relay.log.read_text(errors="replace").splitlines()
            raise AssertionError(
                f"{len(missing)} of {len(self.committed)} events have not arrived{when}, of which "
                f"{len(missing & self.deleted)} were deleted at once\ncheck: {self.complaint() or 'OK'}\n"
                f"relay ({'runs' if self.relay.process.poll() is None else 'ended'}): {''.join(log[-1:])}") from None

    def complaint(self):
        status, said = self.waybill(*CHECK)
        return re.sub(r" \| \w+=\S+( \w+=\S+)*", "", said) if status else ""

    def lasting_complaint(self, is_final):
        """`check` may complain while the relay records its last events, or before it has noticed a cure."""
        said = []

        def is_over():
            said.append(self.complaint())
            return not said[-1] or is_final(said[-1])
        with suppress(WaitedInVain):
            eventually(is_over, seconds=self.options.patience, step=lambda: time.sleep(0.5))
        return said[-1]

    def says_why(self, complaint):
        return re.search(self.step.cause.format(**self.names) if self.step.cause else INIT, complaint, re.IGNORECASE)

    def settle(self):
        """Every committed event arrives, or `check` says why not. After the cure they arrive, and `check` is OK."""
        if not self.has_waybill:
            return
        self.await_events(unless=now_and_then(lambda: self.says_why(self.complaint())))
        if not (complaint := self.lasting_complaint(self.says_why)):
            self.await_events()
            assert self.relay.process.poll() is None, "the relay has ended, and check is OK"
            return
        assert self.says_why(complaint), f"check fails without the cause: {complaint}"
        assert self.step.cure or INIT in complaint, f"check names no cure: {complaint}"
        self.cure(complaint)
        self.write()
        self.await_events(f" after the cure for '{complaint}'")
        complaint = self.lasting_complaint(self.may_last)
        assert not complaint or self.may_last(complaint), f"check still fails after the cure: {complaint}"

    def may_last(self, complaint):
        return self.step.lasting and self.step.lasting in complaint

    def cure(self, complaint):
        # Nothing is left of a row that was deleted while no trigger copied it.
        if "trigger" in complaint:
            self.gone = self.missing() & self.deleted
        self.do(self.step.cure or Life.init)
        if self.relay.process.poll() is not None:  # A service manager starts it again.
            self.relay.kill()
            self.start_relay()


def now_and_then(look):
    """Starting a program at each poll would take the processor from the relay, so the pauses double."""
    pause, due = 0.5, time.monotonic() + 0.5

    def when_due():
        nonlocal pause, due
        if time.monotonic() < due:
            return False
        seen, pause = look(), min(2 * pause, 4)
        due = time.monotonic() + pause
        return seen
    return when_due
