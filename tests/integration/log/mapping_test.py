"""A row gives the same event whether it is polled, read as an existing row, or followed in the log, and each value of
each type arrives as SELECT shows it."""

import base64
import decimal
import json
import os
import random
import re
import unittest

from tests.integration.log.case import FILE, KIND, MEMORY, Case, only_on
from tests.support.testkit import rounds

CONTENT = ("event_no", "aggregate_type", "aggregate_id", "event_type", "event_version", "event_source", "topic",
           "publish_channel", "routing_key", "event_payload", "event_headers", "trace_id", "remark", "max_retry_count")
IS_POSTGRES = KIND == "postgres"
LOCAL_TIME = "timestamp" if IS_POSTGRES else "datetime(6)"
SEED = int(os.environ.get("WAYBILL_TEST_SEED") or (1 if os.environ.get("CI") else random.randrange(10**9)))


class Mapping(Case):
    def configure(self, table, **options):
        """`table` is the text of a [table] section, which serves both a store and a source."""
        (self.folder / "store.toml").write_text("[table]\n" + table if table else "")
        source = f'[[source]]\nurl = "{self.url(**{"table": None, **options})}"\n'
        (self.folder / "source.toml").write_text(source + ("[source.table]\n" + table if table else ""))

    def follow(self, store=FILE, status=0):
        return self.drain(store, "--config", "source.toml", status=status)

    def compare(self, table, write, count, *also, **options):
        def content(events):
            return sorted([json.dumps([event[name] for name in (*CONTENT, *also)], sort_keys=True) for event in events])

        store = self.url(**{"table": None, **options})
        self.configure(table, slot="stream", **options)
        self.waybill("init", "--store", store, "--config", "store.toml")
        self.follow()
        write()
        streamed = self.follow()
        self.configure(table, slot="existing", **options)
        existing = self.follow(MEMORY)
        polled = self.drain(store, "--config", "store.toml")
        self.assertEqual(len(polled), count)
        self.assertEqual(content(streamed), content(polled))
        self.assertEqual(content(existing), content(polled))
        return streamed

    def test_waybills_own_table(self):
        def write():
            for number, status, deleted in (1, 0, 0), (2, 2, 0), (3, 0, 1), (4, 4, 0), (5, 0, 0), (6, 2, 0):
                self.sql("INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, "
                         "event_source, publish_channel, topic, event_payload, event_headers, publish_status, deleted, "
                         "event_version, max_retry_count, remark, create_time) "
                         "VALUES (%s, '订单', '7', 'PAID', 'shop', 'HTTP', 'a.b', "
                         "'{\"b\": [1, 2.5], \"a\": \"é😀\"}', '{\"tenant\": \"eu\"}', %s, %s, 3, 9, 'r', "
                         "'2026-03-04 05:06:07.089')", f"E{number}", status, deleted)

        self.compare("", write, 2, "create_time")

    def test_switch_from_polling_and_back_misses_nothing(self):
        store = self.url(table=None)
        self.waybill("init", "--store", store)

        def write(number):
            self.sql("INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
                     "publish_channel, event_payload) VALUES (%s, 'O', '7', 'P', 's', 'MQ', %s)",
                     f"E{number}", json.dumps({"n": number}))

        def polled():
            return [event["event_no"] for event in self.drain(store, "--quiet")]

        write(1)
        self.assertEqual(polled(), ["E1"])
        write(2)
        self.assertEqual(self.drained(table=None), [2])
        write(3)
        self.sql("UPDATE biz_outbox_event SET publish_status = 2")
        write(4)
        self.assertEqual(self.drained(table=None), [3, 4])
        self.waybill("consume", store, "--store", FILE, "--remove")
        self.assertEqual(polled(), ["E4"])

    def test_a_row_with_a_future_due_time_is_stored_but_not_delivered_yet(self):
        self.waybill("init", "--store", self.url(table=None))
        self.drain(table=None)
        self.sql("INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
                 "publish_channel, event_payload, next_retry_time) "
                 "VALUES ('E', 'O', '7', 'P', 's', 'MQ', '1', '2090-06-01')")
        self.assertEqual(self.drain(table=None), [])
        self.assertIn("2090-0", self.waybill("show", "--store", FILE, "E").stdout)

    def test_the_log_matches_polling_for_debeziums_table_with_long_texts_bytes_and_numeric_keys(self):
        self.sql.each("DROP TABLE outboxevent",
                      "CREATE TABLE outboxevent (id varchar(100) PRIMARY KEY, aggregatetype varchar(255) NOT NULL, "
                      f"aggregateid bigint NOT NULL, type varchar(255) NOT NULL, payload {self.server.binary})")

        def write():
            for number, payload in enumerate([b'{"a":1}', b"text", b"\x00\xff\x01", b"", None]):
                self.sql("INSERT INTO outboxevent VALUES (%s, %s, %s, %s, %s)", f"{number}" * 20 * (number + 1),
                         "Order" * 15, -5 - number, "com.example.é" * 9, payload)

        self.compare('layout = "debezium"', write, 5)

    def test_paths_constants_filter_status_and_a_key_of_two_columns(self):
        self.sql(f"CREATE TABLE shop (tenant char(4), n integer, body text, state varchar(9), at {LOCAL_TIME}, "
                 f"who {'bytea' if IS_POSTGRES else 'varbinary(16)'}, PRIMARY KEY (tenant, n))")
        table = """name = "shop"\nfilter = "lower(t.tenant) <> 'us' AND t.n < 90"\ntime_zone = "Asia/Shanghai"
            columns = {event_payload = "body", publish_status = "state", create_time = "at", "header.who" = "who"}
            paths = {event_payload = "$.data", aggregate_id = "$.order.id", event_version = "$.v", event_type = "$.is"}
            constants = {topic = "shop.{event_type}", "header.fixed" = "yes"}
            status = {pending = "NEW", succeeded = "DONE", failed = "DEAD"}"""

        def write():
            bodies = [{"is": "A", "v": 2, "order": {"id": 17}, "data": {"x": [1]}}, {"is": "B é", "order": {"id": ""}},
                      {"is": "C", "v": "3", "order": {"id": 'a"b'}, "data": "text"}]
            for number, body in enumerate(bodies * 2):
                for tenant in "e:u", "US":
                    self.sql("INSERT INTO shop VALUES (%s, %s, %s, %s, '2026-07-01 08:00:00.5', %s)", tenant, number,
                             json.dumps(body), ["NEW", "NEW", "NEW", "DONE", "DEAD", "NEW"][number],
                             [b"ada", bytes(range(16)), None][number % 3])

        self.assertEqual(self.compare(table, write, 4, "create_time")[0]["create_time"], "2026-07-01T00:00:00.500000Z")

    def test_the_log_matches_polling_for_each_time_format_and_a_time_as_status(self):
        self.sql(f"CREATE TABLE shop (id {self.server.serial} PRIMARY KEY, body text, sent {LOCAL_TIME} NULL)")
        table = """name = "shop"\ncolumns = {event_payload = "body", published_time = "sent"}
            paths = {create_time = "$.at"}"""

        def write():
            for time in [1780000000, 1780000000123, 1780000000.25, "1780000000123456000", "2026-05-06T07:08Z",
                         "2026-05-06 07:08:09.123", "2026-05-06T07:08:09-03:30"]:
                self.sql("INSERT INTO shop (body) VALUES (%s), (%s)", json.dumps({"at": time}), '{"at": 1}')
            self.sql("INSERT INTO shop (body, sent) VALUES ('{}', '2026-01-01')")

        self.compare(table, write, 14, "create_time")

    def test_a_version_that_is_not_a_32_bit_integer_makes_the_event_dead(self):
        self.sql("CREATE TABLE shop (id integer PRIMARY KEY, body text, version varchar(20))")
        self.configure('name = "shop"\ncolumns = {event_payload = "body", event_version = "version"}')
        for row in enumerate(["2", " +3.00", "2147483647", "2.5", "2147483648", "v2"]):
            self.sql("INSERT INTO shop VALUES (%s, '{}', %s)", *row)
        self.assertEqual([event["event_version"] for event in self.follow(status=3)], [2, 3, 2147483647])
        dead = self.waybill("list", "--store", FILE, "--status", "dead", "--json").stdout.splitlines()
        self.assertEqual(["event_version is not a 32-bit whole number" in line for line in dead], [True] * 3)

    def test_a_primary_key_reused_after_truncate_gives_a_new_event_number(self):
        self.sql("CREATE TABLE shop (id integer PRIMARY KEY, body text)")
        self.configure('name = "shop"\ncolumns = {event_payload = "body"}')
        self.follow()
        self.sql.each("INSERT INTO shop VALUES (1, '{}')", "TRUNCATE TABLE shop", "INSERT INTO shop VALUES (1, '{}')")
        self.assertRegex(" ".join(event["event_no"] for event in self.follow()), r"^shop:1 shop:1@\d+$")

    def test_truncate_is_noticed_for_a_table_named_by_a_keyword_and_inside_a_mysql_executable_comment(self):
        name = '"delayed"' if IS_POSTGRES else "`delayed`"
        self.sql(f"CREATE TABLE {name} (id integer PRIMARY KEY, body text)")
        self.configure('name = "delayed"\ncolumns = {event_payload = "body"}')
        self.follow()
        insert = f"INSERT INTO {name} VALUES (1, '{{}}')"
        self.sql.each(insert, f"TRUNCATE {name}" if IS_POSTGRES else f"/*!50100 TRUNCATE TABLE */ {name}", insert)
        self.assertRegex(" ".join(event["event_no"] for event in self.follow()), r"^delayed:1 delayed:1@\d+$")

    def test_columns_may_be_added_retyped_and_dropped_while_the_source_is_stopped(self):
        retype = "ALTER COLUMN {} TYPE {}" if IS_POSTGRES else "MODIFY {} {}"
        self.drain()
        for number, change in enumerate(["ADD COLUMN extra varchar(255)" + " FIRST" * (not IS_POSTGRES),
                                         retype.format("payload", "text"), retype.format("aggregateid", "varchar(300)"),
                                         "DROP COLUMN extra"]):
            self.insert([2 * number])
            self.sql(f"ALTER TABLE outboxevent {change}")
            self.insert([2 * number + 1])
            events = self.drain()
            self.assertEqual([(one["event_payload"]["n"], one["aggregate_id"], one["event_type"]) for one in events],
                             [(n, str(n % 3), "Paid") for n in (2 * number, 2 * number + 1)], change)

    def test_renamed_column_stops_the_source_until_the_mapping_follows(self):
        self.drain(slot="one")
        self.insert([1])
        self.sql("ALTER TABLE outboxevent RENAME COLUMN type TO kind")
        self.drain(slot="one", status=1)
        self.assertIn("no column 'type'", self.said)
        self.configure('layout = "debezium"\ncolumns = {event_type = "kind"}', slot="one")
        self.assertEqual([event["event_type"] for event in self.follow()], ["Paid"])


def random_text(chance, longest, letters="ab '\"\\\n\t\x01é€"):
    return "".join(chance.choices(letters, k=chance.choice([0, 1, chance.randint(0, longest), longest])))


def random_double(chance):
    return chance.choice([0.0, 1.0, chance.random(), round(chance.uniform(-99, 99), 2),
                          chance.choice([1, -1.5, chance.random()]) * 10.0 ** chance.randint(-30, 30)])


def random_json(chance, depth=0):
    kind = chance.randrange(7 if depth < 3 else 4)
    if kind < 4:
        return [chance.choice([None, True, False]), chance.choice([1, -1]) * chance.getrandbits(chance.randint(1, 63)),
                random_double(chance), random_text(chance, chance.choice([9, 200, 70000 if depth == 1 else 1]))][kind]
    values = [random_json(chance, depth + 1) for _ in range(chance.randrange(6))]
    return values if kind == 4 else {random_text(chance, 5): value for value in values}


def mysql_types(chance):
    """Maps each type to a function that makes one value."""
    def whole(bits, signed):
        low, high = (-2 ** (bits - 1), 2 ** (bits - 1) - 1) if signed else (0, 2 ** bits - 1)
        return lambda: chance.choice([low, high, 0, chance.randint(low, high)])

    def fixed(digits, scale):
        return lambda: f"{chance.choice('+-')}{chance.randrange(10 ** chance.randint(0, digits))}e-{scale}"

    def clock(hours):
        return f"{chance.randrange(hours)}:{chance.randrange(60)}:{chance.randrange(60)}.{chance.randrange(10**6):06}"

    def day(first, last):
        return f"{chance.randint(first, last)}-{chance.randint(1, 12)}-{chance.randint(1, 28)}"

    types = {f"{name}{' unsigned' * (not signed)}": whole(bits, signed) for signed in (True, False) for name, bits in
             {"tinyint": 8, "smallint": 16, "mediumint": 24, "int": 32, "bigint": 64}.items()}
    types |= {f"bit({bits})": whole(bits, False) for bits in (1, 9, 64)}
    types |= {f"decimal({digits},{scale})": fixed(digits, scale)
              for digits, scale in [(1, 0), (9, 9), (10, 2), (18, 9), (19, 4), (65, 30)]}
    for scale in range(7):
        types |= {f"time({scale})": lambda: chance.choice(["", "-"]) + clock(chance.choice([1, 838])),
                  f"datetime({scale})": lambda: f"{day(1000, 9998)} {clock(24)}",
                  f"timestamp({scale}) NULL": lambda: f"{day(1971, 2037)} {clock(24)}"}
    types |= {name: lambda longest=longest: random_text(chance, longest) for name, longest in
              {"char(5)": 5, "char(200)": 200, "varchar(9)": 9, "varchar(300)": 300, "tinytext": 60, "text": 900,
               "mediumtext": 30000, "longtext": 9, "varchar(20) CHARACTER SET latin1": 20,
               "varchar(20) CHARACTER SET utf16": 20, "char(20) CHARACTER SET utf8mb3": 20}.items()}
    types |= {name: lambda longest=longest: chance.randbytes(chance.randint(0, longest)) + b"\0" * chance.randrange(2)
              for name, longest in {"binary(9)": 8, "varbinary(300)": 299, "tinyblob": 200, "blob": 900,
                                    "mediumblob": 70000, "longblob": 9}.items()}
    labels = ["a", "it's", "é,", "b\\c", *map(str, range(1000, 1300))]
    types |= {
        "int(6) unsigned zerofill": whole(16, False), "date": lambda: day(1000, 9999),
        "year": lambda: chance.choice([0, 1901, 2155]), "float": lambda: random_double(chance),
        "double": lambda: random_double(chance), "double(9,3)": lambda: chance.uniform(-999, 999),
        "varchar(9) CHARACTER SET gbk": lambda: random_text(chance, 9, "a订单"),
        "enum('" + "','".join(one.replace("'", "''").replace("\\", "\\\\") for one in labels) + "')":
            lambda: chance.choice(labels[:4] + labels[-2:]),
        "set('a','b','c','d','e','f','g','h','i')": whole(9, False), "json": lambda: json.dumps(random_json(chance))}
    if KIND == "mariadb":
        types |= {"uuid": lambda: f"{chance.getrandbits(32):08x}-0000-{chance.choice('147')}abc-8def-"
                                  f"{chance.getrandbits(32):08x}0000",
                  "inet4": lambda: chance.choice(["10.0.0.0", "192.0.2.7"]),
                  "inet6": lambda: chance.choice(["::", "2001:db8::", "::ffff:192.0.2.7", "2001:db8:0:1::9"]),
                  "text COMPRESSED": lambda: random_text(chance, 900),
                  "varchar(255) COMPRESSED CHARACTER SET ascii": lambda: random_text(chance, 255, "ab")}
    return types


def postgres_types(chance):
    def one_of(*values):
        return lambda: chance.choice(values)

    return {"boolean": one_of(True, False), "smallint": one_of(-32768, 7), "bigint": one_of(2**63 - 1, 0),
            "numeric": one_of(decimal.Decimal("1.50"), "NaN"), "real": lambda: random_double(chance),
            "double precision": lambda: random_double(chance), "char(9)": lambda: random_text(chance, 9),
            "text": lambda: random_text(chance, 90000), "bytea": lambda: chance.randbytes(chance.choice([0, 16, 9000])),
            "json": lambda: json.dumps(random_json(chance)), "jsonb": lambda: json.dumps(random_json(chance)),
            "uuid": one_of("0190a0a0-0000-7000-8000-00000000000f"), "date": one_of("2026-02-28", "infinity"),
            "timestamp": one_of("2026-02-28 01:02:03.4"), "timestamptz": one_of("2026-02-28 01:02:03+05:30"),
            "time": one_of("24:00"), "interval": one_of("1 day 2 hours"), "integer[]": one_of([1, None]),
            "point": one_of("(1,2)"), "mood": one_of("fine"), "attachment": lambda: chance.randbytes(9)}


class Values(Case):
    """Each type is a header, or for bytes the payload, of a source of its own table."""

    def compare_with_select(self, types, count):
        """`types` maps a type to a function that gives a value's SQL."""
        binary = [name for name in types if re.search("bin|blob|bytea|attachment|geometry|vector", name)]
        big = [name for name in types if name.startswith(("json", "text", "mediumtext"))]
        groups = [[name] for name in binary + big] + [[name for name in types if name not in binary + big]]
        groups = [group for group in groups if group]
        config = ""
        for number, group in enumerate(groups):
            self.sql(f"CREATE TABLE t{number} (id integer PRIMARY KEY, spare {self.server.json}, " +
                     ", ".join(f"c{at} {name}" for at, name in enumerate(group)) + ", body text)")
            columns = 'event_payload = "c0"' if len(group) == 1 else 'event_payload = "body", ' + ", ".join(
                f'"header.c{at}" = "c{at}"' for at in range(len(group)))
            config += (f'[[source]]\nurl = "{self.url(table=None)}"\n[source.table]\nname = "t{number}"\n'
                       f'columns = {{{columns}}}\nconstants = {{content_type = "x/y"}}\n')
        (self.folder / "source.toml").write_text(config)
        self.drain(FILE, "--config", "source.toml")
        self.sql("SET TIME ZONE 'UTC'" if IS_POSTGRES else "SET time_zone = '+00:00'")
        for number, group in enumerate(groups):
            for row in range(count):
                values = ["NULL" if (row + at) % 7 == 6 else types[name]() for at, name in enumerate(group)]
                self.sql(f"INSERT INTO t{number} VALUES ({row}, '[1]', {', '.join(values)}, 'end')")
        events = {one["event_no"]: one for one in self.drain(FILE, "--config", "source.toml")}
        for number, group in enumerate(groups):
            for at, name in enumerate(group):
                cast = f"CAST(c{at}{' + 0' * name.startswith('bit')} AS {'text' if IS_POSTGRES else 'char'})"
                if name in binary:
                    cast = f"c{at}" if IS_POSTGRES else f"UNHEX(HEX(c{at}))"
                if name in ("float", "double"):  # MySQL's CAST has room for fewer characters than its SELECT.
                    cast = f"c{at}"
                for row, shown in self.sql(f"SELECT id, {cast} FROM t{number}"):
                    event = events[f"t{number}:{row}"]
                    if len(group) > 1:
                        got = (event["event_headers"] or {}).get(f"c{at}")
                        got = float(got) if got and name in ("float", "double") else got
                    elif got := event["event_payload"]:
                        got = base64.b64decode(got["data_base64"])
                        got, shown = (got, bytes(shown)) if name in binary else (got.decode(), shown)
                    with self.subTest(type=name[:40], seed=SEED):
                        self.assertEqual(got, shown)

    def test_every_type_is_read_as_select_shows_it(self):
        chance = random.Random(SEED)
        if IS_POSTGRES:
            self.sql.each("CREATE TYPE mood AS ENUM ('fine')", "CREATE DOMAIN attachment AS bytea")
        cursor = self.sql.connection.cursor()

        def as_sql(make):
            text = cursor.mogrify("%s", (make(),))
            return text.decode() if IS_POSTGRES else text

        makers = (postgres_types if IS_POSTGRES else mysql_types)(chance)
        types = {name: lambda make=make: f"x'{value.hex()}'" if isinstance(value := make(), bytes) and not IS_POSTGRES
                 else as_sql(lambda: value) for name, make in makers.items()}
        if not IS_POSTGRES:
            types["geometry"] = lambda: "ST_GeomFromText('LINESTRING(0 0, 1 2)')"
        if KIND == "mysql9":
            types["vector(2)"] = lambda: "STRING_TO_VECTOR('[1, 2.5]')"
        self.compare_with_select(types, rounds(200))

    @only_on("mysql9")
    def test_json_that_holds_decimals_dates_and_bytes_is_read_as_select_shows_it(self):
        values = iter(["1.50", "-123456789012345678901.000000000123", "DATE '2026-01-02'", "TIME '-12:00:00.5'",
                       "TIMESTAMP '2026-01-02 03:04:05.6'", "x'00ff'", "CAST(18446744073709551615 AS UNSIGNED)"] * 2)
        self.compare_with_select({"json": lambda: f"JSON_ARRAY({next(values)})"}, 9)


if __name__ == "__main__":
    unittest.main()
