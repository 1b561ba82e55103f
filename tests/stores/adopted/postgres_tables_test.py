"""Outbox tables with PostgreSQL's own types, names and indexes, through the command."""

import json
import os
import subprocess
import tempfile
import unittest
import uuid
from datetime import UTC, datetime
from pathlib import Path

from tests.trials.soak.stores import Postgres
from tests.support.testkit import PATIENCE, Session

KEY = "ff112233-4455-6677-8899-aabbccddeeff"
FLAGS = "pending = false\nsucceeded = true"


class PostgresTables(unittest.TestCase):
    """Each test has a schema of its own in one database, whose sessions begin in Tokyo's zone."""

    @classmethod
    def setUpClass(cls):
        cls.database = Postgres(os.environ["WAYBILL_TEST_POSTGRES"])
        cls.addClassCleanup(cls.database.close)
        cls.database.administer(f"ALTER DATABASE {cls.database.name} SET timezone = 'Asia/Tokyo'")

    def setUp(self):
        self.schema = f"s{uuid.uuid4().hex[:8]}"
        self.config = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="waybill-tables."))) / "waybill.toml"
        self.sql = self.enterContext(Session(self.database.url))
        self.sql(f"CREATE SCHEMA {self.schema}; SET search_path = {self.schema}")

    def waybill(self, verb, *words, statuses=(0,), text=None):
        url = f"{self.database.url}{'&' if '?' in self.database.url else '?'}schema={self.schema}"
        done = subprocess.run([os.environ["WAYBILL_COMMAND"], verb, "--store", url, "--config", self.config, *words],
                              input=text, capture_output=True, text=True, timeout=PATIENCE, check=False)
        self.assertIn(done.returncode, statuses, done.stdout + done.stderr)
        return done

    def describe(self, status="", table="", name="box", **columns):
        mapping = "".join(f'{ours} = "{theirs}"\n' for ours, theirs in ({"event_payload": "body"} | columns).items())
        self.config.write_text(f'[table]\nname = "{name}"\n{table}\n[table.columns]\n{mapping}'
                               + (f"[table.status]\n{status}\n" if status else ""))

    def adopt(self, *arguments, **columns):
        self.describe(*arguments, **columns)
        return self.waybill("init").stderr

    def lines(self):
        return self.waybill("relay", "--to", "stdout:", "--drain").stdout.splitlines()

    def drain(self):
        return {event["id"]: event for event in map(json.loads, self.lines())}

    def data(self):
        return {number: event.get("data") for number, event in self.drain().items()}

    def show(self, number):
        return json.loads(self.waybill("show", "--json", number).stdout)

    def test_a_table_with_a_uuid_key_boolean_columns_and_quoted_names_is_delivered(self):
        self.sql('''CREATE TABLE "OutBox" ("Id" uuid PRIMARY KEY, "Body" jsonb, "Sent" boolean NOT NULL DEFAULT false,
                    "Gone" boolean NOT NULL DEFAULT false, "TenantId" text, "At" timestamptz DEFAULT now());
                    CREATE INDEX unsent ON "OutBox" ("At") WHERE NOT "Sent"''')
        self.sql('''INSERT INTO "OutBox" ("Id", "Body", "Gone", "TenantId") VALUES (%s, '[1]', false, 't.body'),
                    (gen_random_uuid(), '2', true, 't.body'), (gen_random_uuid(), '3', false, 'us')''', KEY)
        log = self.adopt(FLAGS, "order = 'at'\nfilter = \"t.tenantid = 't.body'\"", "outbox", event_no="id",
                         publish_status="sent", deleted="gone", create_time="at")
        self.assertNotIn("no index", log)
        self.assertEqual(self.data(), {KEY: [1]})
        self.assertEqual(self.sql('SELECT "Id"::text FROM "OutBox" WHERE "Sent"'), [(KEY,)])
        self.assertEqual(self.show(KEY)["event_no"], KEY)
        for number in ("no uuid", KEY + "-", KEY[:-1], "outbox:1"):
            self.assertIn("no event", self.waybill("show", number, statuses=(1,)).stderr)
        self.sql('''UPDATE "OutBox" SET "At" = now() - interval '3 days' ''')
        self.waybill("purge", "--older-than", "1d")
        self.assertEqual(self.sql('SELECT count(*) FROM "OutBox"'), [(2,)])

    def test_a_failure_and_a_retry_are_recorded_in_an_enum_status_and_narrow_columns(self):
        self.sql("""CREATE TYPE "State" AS ENUM ('new', 'printing', 'done', 'lost');
                    CREATE DOMAIN brief AS varchar(5) NOT NULL DEFAULT '';
                    CREATE TABLE box (id bigserial PRIMARY KEY, body json, state "State" DEFAULT 'new', why brief,
                                      tries smallint DEFAULT 32767);
                    CREATE INDEX ON box (id) WHERE state = 'new'; INSERT INTO box (body) VALUES ('{}')""")
        states = "pending = 'new'\nin_progress = 'printing'\nsucceeded = 'done'\nfailed = '%s'"
        self.describe(states % "gone", publish_status="state")
        self.assertIn("can't be 'gone'", self.waybill("init", statuses=range(1, 9)).stderr)
        self.adopt(states % "lost", publish_status="state", fail_reason="why", retry_count="tries")
        few_attempts = "--retry", "1m;attempts=5"  # Of many, the last counts only if another event has arrived.
        log = self.waybill("relay", "--to", "exec:false", *few_attempts, "--drain", statuses=range(9)).stderr
        self.assertIn("no index", log)  # This one has no failed rows.
        self.assertEqual(self.sql("SELECT state, length(why), tries FROM box"), [("lost", 5, 32767)])
        self.waybill("retry", "box:1")
        self.assertEqual(self.data(), {"box:1": {}})
        self.assertEqual(self.sql("SELECT state FROM box"), [("done",)])
        self.assertIn("no event", self.waybill("show", "box:" + "9" * 19, statuses=(1,)).stderr)

    def test_odd_or_invalid_json_in_a_json_text_or_bytea_column_is_delivered_without_an_sql_error(self):
        odd = '{"b":"\\u0000",  "a":1e200000,"c":"\\ud800"}'
        self.sql("CREATE TABLE box (id serial PRIMARY KEY, body json, words text, bytes bytea, sent timestamptz)")
        for json_text, words, bytes_ in ((odd, odd, odd.encode()), (None, "{half", b"plain"),
                                         ("1", "[" * 200000, b"\xff\x00")):
            self.sql("INSERT INTO box (body, words, bytes) VALUES (%s, %s, %s)", json_text, words, bytes_)
        for column, rest in (("body", [None, 1]), ("words", ["{half", "[" * 200000]), ("bytes", ["plain", None])):
            self.sql("UPDATE box SET sent = NULL")
            self.adopt(table=f"delivery_table = 'delivery_{column}'", event_payload=column, published_time="sent")
            first, *others = self.waybill("relay", "--to", "stdout:", "--drain", statuses=(0, 3)).stdout.splitlines()
            self.assertIn(odd, first)
            self.assertEqual([json.loads(line).get("data") for line in others], rest)
        self.assertEqual(json.loads(others[-1])["data_base64"], "/wA=")

    def test_a_payload_taken_from_a_json_path_keeps_its_escapes(self):
        self.sql("CREATE TABLE box (id serial PRIMARY KEY, body text, sent timestamptz)")
        for body in ('{"x":"\\u0000","Value":{"In":["\\u0000","\\\\u00e9\\/"]}}', '{"Value":1}', "no JSON"):
            self.sql("INSERT INTO box (body) VALUES (%s)", body)
        self.adopt(table="paths = { event_payload = '$.Value.In' }", published_time="sent")
        self.assertEqual(self.data(), {"box:1": ["\0", "\\u00e9/"], "box:2": None, "box:3": None})

    def test_malformed_rows_become_dead_events_and_the_other_rows_are_delivered(self):
        self.sql("""CREATE TABLE box (id bytea PRIMARY KEY, body text DEFAULT '1', kind text, shape text, tries numeric,
                                      sent boolean DEFAULT false)""")
        for row in ((uuid.UUID(KEY).bytes, "A", " 2", 1e30), (b"\xff", "A", "1", 0), (b"long", "x" * 3000, "1", 0),
                    (b"shape", "A", "9" * 200000, 0), (b"null", None, "1", 0), (b"a\\b", "A", None, "NaN")):
            self.sql("INSERT INTO box (id, kind, shape, tries) VALUES (%s, %s, %s, %s)", *row)
        self.adopt(FLAGS, event_no="id", aggregate_type="kind", event_version="shape", retry_count="tries",
                   publish_status="sent")
        lines = self.waybill("relay", "--to", "stdout:", "--drain", statuses=(1, 3)).stdout.splitlines()
        self.assertEqual({json.loads(line)["id"] for line in lines}, {KEY, "a\\b"})
        for number, reason in (("0xff", "neither UTF-8 nor a UUID"), ("long", "longer than 255"), ("null", "is NULL"),
                               ("shape", "32-bit")):
            self.assertIn(reason, self.show(number)["fail_reason"])
        self.sql("UPDATE box SET kind = 'B' WHERE id = 'null'")
        self.waybill("retry", "null")
        self.assertEqual(self.data(), {"null": 1})

    def test_times_are_read_and_written_in_their_zone_and_unit(self):
        noon = datetime(2024, 5, 1, 12, tzinfo=UTC)
        seconds, now = int(noon.timestamp()), "extract(epoch FROM now())"
        cases = (("timestamp", "Asia/Tokyo", "2024-05-01 21:00", "extract(epoch FROM sent::timestamptz)"),
                 ("timestamp(0)", "+08:00", "2024-05-01 20:00", "extract(epoch FROM sent) - 8 * 3600"),
                 ("timestamp", "America/New_York", "2024-05-01 08:00",
                  "extract(epoch FROM sent AT TIME ZONE 'America/New_York')"),
                 ("integer", "", seconds, "sent"), ("bigint", "", seconds * 10**3, "sent / 1e3"),
                 ("bigint", "", seconds * 10**9, "sent / 1e9"))
        for number, (kind, zone, made, written) in enumerate(cases):
            with self.subTest(kind=kind, zone=zone, made=made):
                self.sql(f"CREATE TABLE t{number} (id serial PRIMARY KEY, body json, made {kind}, sent {kind}, "
                         f"due {kind}); INSERT INTO t{number} (made) VALUES ('{made}')")
                self.adopt(table=f"delivery_table = 'd{number}'\ntime_zone = '{zone}'", name=f"t{number}",
                           create_time="made", published_time="sent", next_retry_time="due")
                self.assertEqual([datetime.fromisoformat(event["time"]) for event in self.drain().values()], [noon])
                self.assertEqual(self.sql(f"SELECT abs({written} - {now}) < 600, due FROM t{number}"), [(True, None)])

    def test_a_due_time_of_minus_infinity_is_due_at_once_and_infinity_never(self):
        self.sql("""CREATE TABLE box (id serial PRIMARY KEY, body json, made timestamp, due timestamptz, sent bigint);
                    INSERT INTO box (made, due) VALUES ('-infinity', '-infinity'), ('294276-12-31', '4000-01-01 BC'),
                                                       ('infinity', 'infinity')""")
        self.adopt(table="time_zone = 'Asia/Tokyo'", create_time="made", next_retry_time="due", published_time="sent")
        self.assertEqual({number: event["time"][:10] for number, event in self.drain().items()},
                         {"box:1": "0001-01-01", "box:2": "9999-12-31"})
        self.assertEqual(self.show("box:3")["next_retry_time"][:10], "9999-12-31")

    def test_a_writer_needs_no_privilege_on_the_table_that_the_trigger_copies_to(self):
        role = f"writer_{self.schema}"
        self.sql(f"CREATE TABLE box (id uuid PRIMARY KEY, body varchar(2), tenant text); CREATE ROLE {role}; "
                 f"GRANT USAGE ON SCHEMA {self.schema} TO {role}; GRANT INSERT, DELETE ON box TO {role}")
        self.addCleanup(self.sql, f"RESET ROLE; DROP OWNED BY {role}; DROP ROLE {role}")
        self.adopt(event_no="id")
        self.assertIn("dropped the trigger", self.adopt(table="filter = \"t.tenant = 'eu'\"", event_no="id"))
        self.sql(f"ALTER TABLE box ALTER body TYPE text; SET ROLE {role}; SET search_path = ''; "
                 f"INSERT INTO {self.schema}.box VALUES ('{KEY}', '[1, 2]', 'eu'); DELETE FROM {self.schema}.box; "
                 f"RESET ROLE; SET search_path = {self.schema}")
        self.assertEqual(self.data(), {KEY: [1, 2]})
        self.sql("ALTER TABLE box DISABLE TRIGGER USER")
        self.assertIn("has no trigger", self.waybill("doctor", statuses=(0, 1)).stdout)
        self.waybill("init")
        self.assertNotIn("has no trigger", self.waybill("doctor", statuses=(0, 1)).stdout)

    def test_a_partitioned_table_in_another_schema_is_delivered_and_purged(self):
        other = f"{self.schema}_app"
        self.sql(f"""CREATE SCHEMA {other}; CREATE TABLE {other}."Box" (tenant text, nr int, body json, state int,
                     changed timestamptz, PRIMARY KEY (tenant, nr)) PARTITION BY LIST (tenant);
                     CREATE TABLE {other}.rest PARTITION OF {other}."Box" DEFAULT;
                     INSERT INTO {other}."Box" VALUES ('e:u', 1, '1', 0), ('us', 1, '2', 0)""")
        self.adopt("pending = 0\nsucceeded = 1", name=f"{other}.box", publish_status="state", update_time="changed")
        self.assertEqual(self.data(), {f"{other}.box:e%3Au:1": 1, f"{other}.box:us:1": 2})
        self.assertEqual(self.show(f"{other}.box:us:1")["event_no"], f"{other}.box:us:1")
        self.sql(f"""UPDATE {other}."Box" SET changed = now() - interval '3 days' WHERE tenant = 'us'""")
        self.waybill("purge", "--older-than", "1d")
        self.assertEqual(self.sql(f'SELECT tenant FROM {other}."Box"'), [("e:u",)])

    def test_putting_the_same_event_twice_inserts_one_row(self):
        self.sql("CREATE TABLE box (id uuid PRIMARY KEY, body bytea, made bigint, sent boolean NOT NULL)")
        self.adopt(FLAGS, event_no="id", publish_status="sent", create_time="made")
        event = json.dumps({"event_no": KEY, "aggregate_type": "A", "aggregate_id": "1", "event_type": "T",
                            "event_source": "s", "event_payload": ["\\x"]})
        for _ in range(2):
            self.waybill("put", text=event)
        self.assertEqual(self.data(), {KEY: ["\\x"]})

    def test_init_refuses_a_delivery_table_name_that_has_upper_case_letters_or_is_too_long(self):
        self.sql("CREATE TABLE box (id serial PRIMARY KEY, body json, sent timestamptz)")
        for name in ("Delivery", "d" * 50):
            self.describe(table=f"delivery_table = '{name}'", published_time="sent")
            self.assertIn("49 lower-case", self.waybill("init", statuses=range(1, 9)).stderr)


if __name__ == "__main__":
    unittest.main()
