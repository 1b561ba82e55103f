"""What the cases of the trial differ in, and which values exclude each other.

A case is a set with one value of each factor. No two factors share a value's name, so code asks `"overlap" in case`.
"""

EXISTING_TABLES = "number-keys uuid-keys two-column-keys time-status no-status deleted-at-once"
HEALTH = "stopped-source refusal poison buried-fault"  # These incidents judge what the views say.
SOURCES = "source postgres-log mariadb-log"

# The first value of a factor is its default, which the name of a case leaves out.
FACTORS = {
    "store": "sqlite device mariadb mysql9 postgres",
    "table": f"own-table jobs {EXISTING_TABLES}",
    "path": "route subscriptions both",
    "ids": "database-ids own-ids",
    "zone": "utc east west east-untold",
    "writes": "plain long rolled-back delayed put-back key-reused put package snowflake",
    "source": f"no-source {SOURCES}",
    "bodies": "json binary",
    "rules": "new-store older-store",  # A new `device` gets that preset. An older store has no rules.
    "order": "ordered unordered",
    "overlap": "no-overlap overlap",
    "partitions": "no-partitions partitions",
    "write-once": "write-once claims",
    "workers": "one-worker workers",
    "stores": "one-store many-stores two-filters",
    "retention": "no-retention retention",
    "bounds": "unbounded reject drop max-bytes",
    "relays": "one-relay two-relays unlike-relays",
    "program": "command embedded",
    "transport": "http http-batch http-gzip exec stdout zmq-ack zmq-pub handlers sqs redis",
    "answers": "prompt long-tail",
    "incident": "calm kill freeze restart reroute reload failing outage pause cancel replay backup "
                f"clock-back clock-forward locked-row disconnect damage conflicting-relay stopped-put {HEALTH}",
}

# Where the coverage of pairs leaves a choice, these are taken, because they are the defaults or test most.
PREFERRED = {"new-store", "ordered", "write-once", "own-ids", "both", "unbounded"}

# No value of the first list can be in a case with one of the second.
INFEASIBLE = [
    ("reject drop max-bytes", "mariadb mysql9 postgres disconnect", "only a SQLite store has bounds"),
    ("reject drop max-bytes", EXISTING_TABLES, "an application's own table is not Waybill's buffer"),
    ("new-store", "unordered", "the rules of a new store keep the order"),
    ("disconnect", "sqlite device", "a file has no connections to break"),
    ("damage", "mariadb mysql9 postgres", "a server repairs its own files"),
    ("put stopped-put", "own-ids uuid-keys two-column-keys", "`put` leaves keys and their order to the database"),
    ("put stopped-put", "no-status deleted-at-once", "`put` is refused, since copies need not have unique numbers"),
    (f"{SOURCES} stopped-source", "uuid-keys two-column-keys no-status deleted-at-once two-filters",
     "`consume` appends as `put` does"),
    ("package", f"own-ids two-filters jobs {EXISTING_TABLES}", "the client packages write to the outbox, without ids"),
    ("package", "east-untold clock-back clock-forward", "they leave zone and clock to the database"),
    ("snowflake", "database-ids stopped-put", "a Snowflake id is the application's own"),
    ("two-filters", "own-table jobs reject drop max-bytes", "a filter needs an existing table, which has no bounds"),
    ("two-filters", "put stopped-put", "`put` does not know the column that the filters ask for"),
    ("stopped-put", "reject drop max-bytes", "a full buffer may refuse what `put` has read"),
    ("deleted-at-once", "put-back key-reused locked-row", "no row outlives its transaction"),
    ("east-untold", "delayed", "nobody can know the zone of a due time without being told"),
    ("replay", "route", "only a subscription can be replayed"),
    ("reroute", "subscriptions", "a relay with a route for some events no longer finishes the others"),
    ("failing outage", "stdout", "a file as standard output does not fail and recover"),
    ("outage", "zmq-pub", "a publisher is never down, since it delivers whether or not anybody listens"),
    ("zmq-ack zmq-pub", "subscriptions", "a ZeroMQ endpoint belongs to a route"),
    ("zmq-ack zmq-pub", "two-relays unlike-relays workers", "one relay with one worker binds a ZeroMQ endpoint"),
    ("embedded", "reload", "a program has no configuration file to read again"),
    ("embedded", f"two-filters {EXISTING_TABLES}", "the trial describes tables in TOML, which only the command reads"),
    ("handlers", "subscriptions many-stores two-filters", "a service's handlers are a route of one store"),
    ("handlers", "embedded reload", "a service starts the command, which it restarts for new settings"),
    ("handlers", "outage", "a service that is away takes its relay along"),
    ("stopped-source", "no-source", "there is no source to stop"),
    ("refusal poison buried-fault", "exec stdout zmq-ack zmq-pub handlers sqs redis", "only a webhook has statuses"),
    ("long-tail", "exec stdout zmq-ack zmq-pub handlers sqs redis", "only the trial's webhooks take their time"),
    ("long-tail", HEALTH, "a request that hangs is a fault of its own"),
    ("buried-fault", "unordered", "only order blocks events"),
    (HEALTH, "east-untold", "a zone that the store was not told is a fault of its own, of which `check` can warn"),
    (HEALTH, "reject drop max-bytes", "a full buffer is a fault of its own"),
    ("zmq-pub", "many-stores two-filters", "positions are those of one store"),
    ("zmq-pub", f"jobs {EXISTING_TABLES}", "only Waybill's outbox records the order of publication"),
    ("zmq-pub", "retention max-bytes put-back key-reused", "a subscriber cannot catch up on rows that are gone"),
]

# The cases of a long run. Their incidents come in turn, and their first relay lives throughout.
LONG_CASES = [f"{store},both,own-ids,retention,unlike-relays,{rest}" for store, rest in (
    ("sqlite", "rolled-back,claims,exec"), ("device", "delayed,stdout"), ("mariadb", "long,claims,http-batch"),
    ("mysql9", "west"), ("postgres", "long,older-store,claims,overlap"))]
