"""What happens to a database in an application's ordinary life."""

import json
from dataclasses import dataclass

from tests.trials.guest import capture, dumps, manual, replicas
from tests.trials.guest.habits import (as_administrator, create_again, init_after, keep_rows, naming, new_table_like_it,
                                       on_writer, overlapping, retyped, waybill_with, write_and_ask_for_the_id,
                                       write_and_take_back, write_by_copy, write_one, write_twice, writer_with, writing)
from tests.trials.guest.layouts import LAYOUTS
from tests.trials.guest.life import Life

MYSQL = "mariadb mysql9"
SERVERS = f"{MYSQL} postgres"
EXISTING = "status no-status no-status-filter"


@dataclass(frozen=True)
class Step:
    """`before`, `change` and `cure` are actions, as Life.do() takes them.

    `before` comes before `init`. If events stop after the `change`, then `check` must say the pattern `cause`, and the
    `cure` must make them arrive. Without a cause or a cure, `check` must name `waybill init`, which is then the cure.
    """

    change: object
    stores: str = f"sqlite {SERVERS}"
    tables: str = " ".join(LAYOUTS)
    before: object = ()
    cause: str = ""
    cure: object = ()
    lasting: str = ""  # `check` may go on saying this after the cure.
    replicates: bool = False
    warms_up: bool = True  # Events are delivered before the change.


REMAP = [Life.configure, Life.init, Life.restart_relay]
ENUM = [{"postgres": "CREATE TYPE kind AS ENUM ('PAID')"}, retyped("what", "ENUM('PAID')", "kind")]
NUMBER_AS_KEY = ["ALTER TABLE {table} DROP id", "ALTER TABLE {table} ADD PRIMARY KEY ({number})"]

COLUMNS = {
    "widen-key": Step([retyped("id", "BIGINT AUTO_INCREMENT", "bigint"), writing(id=lambda count: 2**40 + count)],
                      SERVERS, EXISTING),
    "widen-text-key": Step([retyped("number", "VARCHAR(200)"), writing(number=lambda count: f"{count:0150}")],
                           SERVERS, EXISTING, before=NUMBER_AS_KEY),
    "widen-text": Step([retyped("customer", "VARCHAR(200)"), writing(customer="c" * 150)], SERVERS),
    "widen-payload": Step([retyped("body", "LONGTEXT", "text"), writing(body=json.dumps({"text": "x" * 100_000}))],
                          SERVERS),
    "payload-to-json": Step(retyped("body", "JSON", "jsonb"), SERVERS),
    "payload-from-json": Step(retyped("body", "TEXT"), SERVERS, EXISTING, before=retyped("body", "JSON", "jsonb")),
    "payload-to-bytes": Step(retyped("body", "BLOB", "bytea"), SERVERS, EXISTING),
    "number-to-uuid": Step(retyped("number", "UUID"), "mariadb postgres", EXISTING),
    "text-to-integer": Step(retyped("customer", "BIGINT"), SERVERS, EXISTING),
    "integer-to-text": Step([retyped("customer", "VARCHAR(20)"), writing(customer="Ada")], SERVERS, EXISTING,
                            before=retyped("customer", "INT")),
    "key-to-text": Step([{"postgres": "ALTER TABLE {table} ALTER id DROP IDENTITY"}, retyped("id", "VARCHAR(20)"),
                         writing(id=lambda count: f"key-{count}")], SERVERS, EXISTING,
                        cure=init_after("DROP TABLE waybill_delivery", "DROP TABLE waybill_delivery")),
    "extend-enum": Step([{"mysql": retyped("what", "ENUM('PAID', 'SENT')"),
                          "postgres": "ALTER TYPE kind ADD VALUE 'SENT'"}, writing(what="SENT")],
                        SERVERS, EXISTING, before=ENUM),
    "drop-enum": Step([retyped("what", "VARCHAR(40)"), {"postgres": "DROP TYPE kind"}, writing(what="SENT")], SERVERS,
                      EXISTING, before=ENUM),
    "status-to-enum": Step({"mysql": "ALTER TABLE {table} MODIFY state ENUM('NEW', 'DONE') NOT NULL DEFAULT 'NEW'",
                            "postgres": ["CREATE TYPE state AS ENUM ('NEW', 'DONE')",
                                         "ALTER TABLE {table} ALTER state DROP DEFAULT, ALTER state TYPE state "
                                         "USING state::state, ALTER state SET DEFAULT 'NEW'"]}, SERVERS, "status"),
    "allow-null": Step([{"mysql": retyped("customer", "VARCHAR(20)", null="NULL"),
                         "postgres": "ALTER TABLE {table} ALTER {customer} DROP NOT NULL"}, writing(customer=None)],
                       SERVERS, EXISTING),
    "to-utf8mb4": Step(["ALTER TABLE {table} CONVERT TO CHARACTER SET utf8mb4",
                        writing(customer="订单", body='{"text": "🚚"}')], MYSQL, EXISTING,
                       before="ALTER TABLE {table} CONVERT TO CHARACTER SET latin1"),
    "collate-key": Step("ALTER TABLE {table} CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_ci", MYSQL,
                        EXISTING, before=NUMBER_AS_KEY),
    "add-column": Step([{"mysql": "ALTER TABLE {table} ADD region INT NOT NULL DEFAULT 1 FIRST"},
                        "ALTER TABLE {table} ADD shelf INT NOT NULL DEFAULT 1", Life.write,
                        "CREATE INDEX by_shelf ON {table} (shelf)"]),
    "rename-unmapped": Step("ALTER TABLE {table} RENAME COLUMN note TO remark", tables=EXISTING),
    "drop-unmapped": Step("ALTER TABLE {table} DROP COLUMN note", tables=EXISTING),
    "rename-mapped": Step(["ALTER TABLE {table} RENAME COLUMN customer TO buyer", naming(customer="buyer"), Life.write,
                           lambda life: life.use(life.url)],  # Only a new session may notice on PostgreSQL.
                          tables=EXISTING, cause="column.*customer", cure=REMAP),
    "replace-mapped": Step(["ALTER TABLE {table} ADD buyer VARCHAR(20)", "UPDATE {table} SET buyer = customer",
                            Life.await_events, naming(customer="buyer"), REMAP,
                            "ALTER TABLE {table} DROP COLUMN customer"], tables=EXISTING),
}

SWAP = {"mysql": "RENAME TABLE {table} TO stale, fresh TO {table}",
        **dict.fromkeys(["sqlite", "postgres"], ["BEGIN", "ALTER TABLE {table} RENAME TO stale",
                                                 "ALTER TABLE fresh RENAME TO {table}", "COMMIT"])}

TABLES = {
    "swap": Step([new_table_like_it, SWAP], cure=init_after("table stale has an index", "DROP TABLE stale")),
    "swap-and-drop": Step([new_table_like_it, SWAP, "DROP TABLE stale"]),
    "rebuild": Step([{"sqlite": "BEGIN IMMEDIATE", "postgres": "BEGIN"}, new_table_like_it, "DROP TABLE {table}",
                     "ALTER TABLE fresh RENAME TO {table}", "COMMIT"]),
    "compact": Step({"sqlite": ["VACUUM", "ANALYZE"], "mysql": "ALTER TABLE {table} FORCE",
                     "postgres": ["VACUUM FULL ANALYZE {table}", "REINDEX TABLE CONCURRENTLY {table}"]}),
    "truncate": Step([Life.await_events, {"sqlite": "DELETE FROM {table}", "mysql": "TRUNCATE {table}",
                                          "postgres": "TRUNCATE {table} RESTART IDENTITY"}]),
    "create-again": Step([Life.await_events, "DROP TABLE {table}", create_again], tables=EXISTING),
    "rename-table": Step(["ALTER TABLE {table} RENAME TO sales_events", naming(table="sales_events")], tables=EXISTING,
                         cause="shop_events", cure=REMAP),
    "rename-and-back": Step(["ALTER TABLE {table} RENAME TO aside", "ALTER TABLE aside RENAME TO {table}"]),
    "rename-schema": Step(["ALTER SCHEMA public RENAME TO shop", "ALTER DATABASE {database} SET search_path = shop",
                           "SET search_path = shop", on_writer("SET search_path = shop"), Life.restart_relay],
                          "postgres"),
    "own-trigger": Step(["CREATE TABLE audit (id BIGINT)", {
        "sqlite": "CREATE TRIGGER audited AFTER INSERT ON {table} BEGIN INSERT INTO audit VALUES (NEW.id); END",
        "mysql": "CREATE TRIGGER audited AFTER INSERT ON {table} FOR EACH ROW INSERT INTO audit VALUES (NEW.id)",
        "postgres": ["CREATE FUNCTION audited() RETURNS trigger LANGUAGE plpgsql AS "
                     "'BEGIN INSERT INTO audit VALUES (NEW.id); RETURN NULL; END'",
                     "CREATE TRIGGER audited AFTER INSERT ON {table} FOR EACH ROW EXECUTE FUNCTION audited()"]}]),
    "disable-triggers": Step("ALTER TABLE {table} DISABLE TRIGGER USER", "postgres"),
    "load-without-triggers": Step(["ALTER TABLE {table} DISABLE TRIGGER USER", write_one,
                                   "ALTER TABLE {table} ENABLE TRIGGER USER"], "postgres"),
}

WRITES = {
    "write-twice": Step(write_twice),
    "savepoint": Step(write_and_take_back),
    "last-id": Step(write_and_ask_for_the_id),
    "copy": Step(write_by_copy, "postgres"),
    "lock-tables": Step([on_writer("LOCK TABLES {table} WRITE"), write_one, on_writer("UNLOCK TABLES")], MYSQL),
    **{level.lower().replace(" ", "-"): Step(overlapping(level), SERVERS)
       for level in ("READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")},
}

DUMPS = {
    "dump": Step(dumps.moved(dumps.by_script)),
    "dump-by-mariadb": Step(dumps.moved(dumps.by_mariadb_dump), "mysql9"),
    "dump-archive": Step(dumps.moved(dumps.by_archive), "postgres"),
    "vacuum-into": Step(dumps.moved(dumps.by_vacuum), "sqlite"),
    "dump-in-two": Step(dumps.moved(dumps.by_schema_then_rows()), SERVERS),
    "restore-as-owner": Step(dumps.moved(dumps.by_owner()), SERVERS),
    "dump-schema": Step(dumps.start_from_schema),
    "dump-one-table": Step(dumps.copy_one_table(), tables=EXISTING),
}

PAST_THE_TRIGGER = {"cause": "waybill init.*drop the trigger", "cure": [Life.init, replicas.drop_trigger, keep_rows],
                    "lasting": "has no trigger"}

REPLICATION = {
    "switch-over": Step(replicas.switch_over, SERVERS, replicates=True),
    # MySQL runs no trigger for a replicated row, so nothing on the replica ever sees one that is deleted at once.
    "replicated-rows": Step([Life.write, replicas.await_store], SERVERS, EXISTING, replicates=True, warms_up=False,
                            before=[{"mysql": keep_rows}, replicas.relay_on_replica], **PAST_THE_TRIGGER),
    "replica-session": Step(on_writer("SET session_replication_role = replica"), "postgres", **PAST_THE_TRIGGER),
}

ROWS_ONLY = {"mysql": ["GRANT INSERT ON work_orders TO {user}", "GRANT SELECT, INSERT, DELETE ON {table} TO {user}"],
             "postgres": "GRANT SELECT, INSERT, DELETE ON work_orders, {table} TO {user}"}
DELIVERY = {"mysql": "GRANT SELECT, INSERT, UPDATE, DELETE, TRIGGER ON {database}.* TO {user}",
            "postgres": "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO {user}"}
INSTALLATION = {"mysql": "GRANT ALL ON {database}.* TO {user}",
                "postgres": ["GRANT ALL ON SCHEMA public TO {user}",
                             "GRANT ALL ON ALL TABLES IN SCHEMA public TO {user}"]}
# The policy shows a session the rows of the customers that it has named, and the relay names none.
POLICY = ["ALTER TABLE {table} ENABLE ROW LEVEL SECURITY",
          "CREATE POLICY tenants ON {table} USING (current_setting('shop.customers', true) = 'all')"]
SECURITY = {"cause": "row.level security", "cure": ["ALTER ROLE {user} BYPASSRLS", Life.restart_relay]}

ROLES = {
    "writer-with-few-rights": Step(writer_with(ROWS_ONLY), SERVERS),
    "relay-with-few-rights": Step([waybill_with(DELIVERY), Life.restart_relay], SERVERS),
    "installer-leaves": Step([as_administrator, {"postgres": ["REASSIGN OWNED BY {user} TO CURRENT_USER",
                                                             "DROP OWNED BY {user}"]}, "DROP USER {user}"],
                             SERVERS, before=waybill_with(INSTALLATION)),
    "empty-search-path": Step([on_writer("SET search_path = ''"),
                               lambda life: life.names.update(table=f"public.{life.names['table']}",
                                                              orders="public.work_orders")], "postgres"),
    "writer-with-a-schema": Step(writer_with(ROWS_ONLY, "CREATE SCHEMA AUTHORIZATION {user}"), "postgres"),
    "relay-with-a-schema": Step([waybill_with(DELIVERY, "CREATE SCHEMA AUTHORIZATION {user}"), Life.restart_relay],
                                "postgres", cause="schema"),
    "row-security-for-writer": Step([POLICY, writer_with(ROWS_ONLY), on_writer("SET shop.customers = 'all'")],
                                    "postgres"),
    "row-security-for-relay": Step([waybill_with(DELIVERY), Life.restart_relay, Life.write, Life.await_events, POLICY],
                                   "postgres", **SECURITY),
    "row-security-everywhere": Step([waybill_with(DELIVERY), Life.restart_relay, Life.write, Life.await_events,
                                     lambda life: [life.admin(f"ALTER TABLE {name} ENABLE ROW LEVEL SECURITY")
                                                   for kind, name, _ in life.objects() if kind == "table"]],
                                    "postgres", **SECURITY),
}

STEPS = {**COLUMNS, **TABLES, **WRITES, **DUMPS, **REPLICATION, **ROLES,
         "removal": Step([manual.compare_objects, manual.remove_waybill])}
if capture.JARS:  # tools/versions-trial fetches them.
    STEPS["debezium"] = Step([capture.await_capture, capture.stop_debezium, capture.start_debezium], "mysql9",
                             "own-table no-status-filter", before=capture.start_debezium, replicates=True)
