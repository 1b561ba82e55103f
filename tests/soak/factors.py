"""What the cases of the trial differ in, which values exclude each other, and which cases are known to fail.

A case is a set with one value of each factor. No two factors share a value's name, so code asks `"overlap" in case`.
"""

from dataclasses import dataclass

# The first value of a factor is its default, which the name of a case leaves out.
FACTORS = {
    "store": "sqlite device mariadb mysql9",
    "table": "own-table jobs number-keys uuid-keys",
    "path": "route subscriptions both",
    "ids": "database-ids own-ids",
    "zone": "utc east west",
    "writes": "plain long rolled-back delayed put-back put",
    "order": "unordered ordered",
    "overlap": "no-overlap overlap",
    "partitions": "no-partitions partitions",
    "workers": "one-worker workers",
    "stores": "one-store many-stores",
    "retention": "no-retention retention",
    "bounds": "unbounded reject drop max-bytes",
    "relays": "one-relay two-relays unlike-relays",
    "transport": "http http-batch exec stdout zmq-ack zmq-pub",
    "incident": "calm kill freeze restart reload failing pause cancel replay backup clock-back clock-forward "
                "locked-row disconnect",
}

# Where the coverage of pairs leaves a choice, these are taken, because they put most of the promise to the test.
PREFERRED = {"own-ids", "ordered", "both", "unbounded"}

# No value of the first list can be in a case with one of the second.
INFEASIBLE = [
    ("reject drop max-bytes", "mariadb mysql9 disconnect", "only a SQLite store has bounds"),
    ("reject drop max-bytes", "number-keys uuid-keys", "an application's own table is not Waybill's buffer"),
    ("disconnect", "sqlite device", "a file has no connections to break"),
    ("put", "own-ids uuid-keys", "`put` leaves keys and their order to the database"),
    ("replay", "route", "only a subscription can be replayed"),
    ("failing", "stdout", "a file as standard output does not fail and recover"),
    ("zmq-ack zmq-pub", "subscriptions", "a ZeroMQ endpoint belongs to a route"),
    ("zmq-ack zmq-pub", "two-relays unlike-relays workers", "one relay with one worker binds a ZeroMQ endpoint"),
    ("zmq-pub", "many-stores", "positions are those of one store"),
    ("zmq-pub", "jobs number-keys uuid-keys", "only Waybill's outbox records the order of publication"),
    ("zmq-pub", "retention max-bytes put-back", "a subscriber cannot catch up on rows that are gone"),
]

# The cases of a long run. Their incidents come in turn, and their first relay lives throughout.
LONG_CASES = [f"{store},both,own-ids,ordered,retention,unlike-relays,{rest}" for store, rest in (
    ("sqlite", "rolled-back,exec"), ("device", "delayed,stdout"), ("mariadb", "long,http-batch"), ("mysql9", "west"))]


@dataclass(frozen=True)
class KnownFailure:
    """A case with a value of each list in `when` may fail the named checks, and no others."""

    name: str
    when: tuple
    checks: str
    reason: str

    def concerns(self, case):
        return all(not case.isdisjoint(values.split()) for values in self.when)


KNOWN_FAILURES = [
    KnownFailure("due-time-in-local-zone", ("delayed", "east west", "own-table jobs"), "lost early late counts check",
                 "Waybill's tables take a due time as UTC, so one in the writer's zone is off by hours"),
    KnownFailure("due-time-in-local-zone-on-sqlite", ("delayed", "east west", "number-keys uuid-keys", "sqlite device"),
                 "lost early late counts check", "an existing table has a `time_zone` on MySQL only"),
    KnownFailure("age-east-of-utc", ("east", "own-table jobs"), "check",
                 "a creation time from the east lies in the future, so `check` gives the event no age"),
    KnownFailure("age-east-of-utc-on-sqlite", ("east", "number-keys uuid-keys", "sqlite device"), "check",
                 "an existing table has a `time_zone` on MySQL only"),
    KnownFailure("age-after-step-back", ("clock-back", "sqlite device"), "check",
                 "what was created before the step lies in the future, so `check` gives it no age"),
    KnownFailure("key-used-again", ("put-back", "jobs number-keys uuid-keys"), "counts",
                 "where state is in a side table, a row with a deleted row's key takes its state for a while"),
    KnownFailure("uuid-key-used-again", ("put-back", "uuid-keys", "subscriptions both"), "lost late",
                 "a row that is put back passes for the deleted one, so a subscription that lost that one misses it"),
    KnownFailure("paused-route-with-uuid-keys", ("uuid-keys", "both", "pause cancel"), "late process",
                 "where the key is no number, subscriptions get only the rows that a route has looked for"),
    KnownFailure("older-rows-with-uuid-keys", ("uuid-keys", "subscriptions both"), "older",
                 "where the key is no number, a new subscription gets the pending rows that no route has found yet"),
    KnownFailure("age-with-uuid-keys", ("uuid-keys",), "check",
                 "where the key is no number, `check` takes the age of any row that no route has found yet"),
    KnownFailure("replay-with-uuid-keys", ("uuid-keys", "mariadb mysql9", "replay"), "lost counts",
                 "a relay may forget a finished row just as a replay queues it, and the replay then counts as lost"),
    KnownFailure("replay-beside-purge", ("number-keys", "mariadb mysql9", "replay", "retention"), "counts",
                 "a purge of an existing table may delete a row just as a replay queues it"),
    KnownFailure("order-with-uuid-keys",
                 ("uuid-keys", "mysql9", "ordered", "workers two-relays unlike-relays subscriptions both"), "order",
                 "on MySQL 9, two threads that look for new rows at once may number them out of order"),
    KnownFailure("bounds-on-jobs", ("jobs", "reject drop"), "bound", "the job queue ignores `max_events`"),
]
