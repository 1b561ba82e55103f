// JavaScript's own values, which the shared vectors can't express.
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "node:test";
import { inspect } from "node:util";
import { runInNewContext } from "node:vm";
import Database from "better-sqlite3";
import knex from "knex";
import * as waybill from "waybill";
import { inFolder, inMemory, paid } from "./support.mjs";

const { configureSqlite, isWaybillTable, newEvent, RawJson, schemaStatements, sqliteOutbox } = waybill;
const outbox = sqliteOutbox();

function stored(members) {
  const db = inMemory();
  assert.deepEqual(outbox.append(db, paid(members)), { status: "inserted" });
  return outbox.events(db)[0];
}

const nested = (levels, inner = 1) => (levels === 0 ? inner : [nested(levels - 1, inner)]);

test("ordinary values are written as JSON.stringify writes them", () => {
  class Money {
    cents = 5;
  }
  const values = [
    null, false, -0, 1e21, 2 ** 53 - 1, 1.5e-7, "", "\0\x1f\x7f\"\\ é\u2028\ue000😀", [], {}, nested(100), new Money(),
    { gone: undefined, call() {}, [Symbol()]: 1, kept: null, 'k"\n': 1 }, [undefined, () => 1], new Array(2),
    { at: new Date(0) }, { a: { toJSON: (key) => key }, b: [{ toJSON: (key) => key }] }, Object.create(null),
    [Object(1), Object("a"), Object(true)], JSON.parse('{"__proto__":1,"constructor":2}'),
    runInNewContext("({ a: [new Date(0)] })"),
  ];
  for (const data of values) assert.equal(stored({ data }).json, JSON.stringify(data));
});

test("a bigint keeps its digits, and raw JSON its text", () => {
  const data = { id: 2n ** 63n - 1n, part: new RawJson("[1.0, 2]") };
  const event = stored({ aggregate: ["ORDER", 2n ** 63n - 1n], data });
  assert.equal(event.json, '{"id":9223372036854775807,"part":[1.0, 2]}');
  assert.deepEqual(event.aggregate, ["ORDER", "9223372036854775807"]);
});

test("an integer that a number would round is read as a bigint, and nothing else is", () => {
  const data = {
    ids: [2n ** 53n, 2n ** 53n + 1n, -(2n ** 63n), 10n ** 30n + 1n], safe: [2 ** 53 - 1, 1 - 2 ** 53, 1e21, 0.1 + 0.2],
    "9007199254740993": '\\", 9007199254740993', ["__proto__"]: 2n ** 60n,
  };
  const event = stored({ data, headers: { id: 2n ** 60n + 1n } });
  assert.deepEqual([event.data, event.headers], [data, { id: 2n ** 60n + 1n }]);
  assert.equal(stored({ data: 2n ** 60n + 1n }).data, 2n ** 60n + 1n);
  assert.deepEqual(stored({ data: new RawJson("[9007199254740992.0,\n1000000000000000000e2]") }).data, [2 ** 53, 1e20]);
});

test("events() returns every member", () => {
  const event = {
    no: "n", aggregate: ["ORDER", "17"], type: "T", data: [1], source: "s", channel: "c", topic: "", routingKey: "r",
    version: -2, headers: { a: 1 }, traceId: "t", remark: "m", maxAttempts: 0, notBefore: new Date(2e12 + 1),
  };
  assert.deepEqual(stored({ ...event, aggregate: ["ORDER", 17] }), { ...event, json: "[1]" });
});

test("what would be stored as something else is refused, and nothing is written", () => {
  const circle = {};
  circle.self = circle;
  const refused = {
    event_payload: [
      undefined, () => 1, NaN, [Infinity], new Date(NaN), new Map(), { a: new Set() }, new Uint8Array(1), circle,
      Promise.resolve(), nested(101), nested(99, new RawJson("[[]]")), [new RawJson("1,2")], "\ud800", { "\udc00": 1 },
      2 ** 53, { id: -(2 ** 63) }, [Object(1e20)], { toJSON: () => 2 ** 60 },
    ].map((data) => ({ data })),
    aggregate_id: [1.5, 2 ** 53, NaN, null, {}, true].map((id) => ({ aggregate: ["ORDER", id] })),
    aggregate_type: [{ aggregate: undefined }, { aggregate: "ab" }],
    event_no: [{ no: 17 }, { no: undefined }],
    id: [0, -1n, 1.5, 2 ** 53, 2n ** 63n, "", " 1", "0x1", "1e3", true, Promise.resolve(1)].map((id) => ({ id })),
    event_version: [{ version: 1.5 }, { version: 2 ** 31 }, { version: "1" }],
    event_headers: [[], "{}", new Map(), { a: NaN }, { a: 2 ** 53 }].map((headers) => ({ headers })),
    next_retry_time: [
      { delayMs: 0, notBefore: new Date() }, { delayMs: NaN }, { delayMs: "5" }, { delayMs: 1e300 },
      { notBefore: "2030-01-01T00:00" }, { notBefore: 2e12 }, { notBefore: new Date(NaN) },
    ],
    delay: [{ delay: 5 }],
  };
  const db = inMemory();
  for (const [field, cases] of Object.entries(refused)) {
    for (const members of cases) {
      const wanted = { name: "InvalidEventError", code: "invalid", field, message: /^event '.*': / };
      assert.throws(() => outbox.append(db, paid(members)), wanted, inspect(members));
    }
  }
  assert.deepEqual(outbox.events(db), []);
});

test("an id is a bigint, digits or a safe integer, and the generator is asked only for valid lists", () => {
  const db = inMemory();
  let last = 100n;
  const own = sqliteOutbox({ nextId: () => ++last });
  assert.throws(() => own.appendAll(db, [paid(), paid({ type: "" })]), { field: "event_type" });
  const ids = [7, "8", null, 2n ** 63n - 1n];
  own.appendAll(db, new Set(ids.map((id) => paid({ no: String(id), id }))));
  const found = db.prepare("SELECT id FROM biz_outbox_event ORDER BY id").pluck().safeIntegers().all();
  assert.deepEqual(found, [7n, 8n, 101n, 2n ** 63n - 1n]);
  assert.throws(() => sqliteOutbox({ nextId: async () => 1 }).append(db, paid()), { field: "id", message: /paid-1/ });
  assert.throws(() => outbox.appendAll(db, paid()), TypeError);
});

test("newEvent makes the number once, and append makes one each time", () => {
  const db = inMemory();
  const draft = Object.freeze({ aggregate: ["ORDER", 1], type: "ORDER_PAID", data: {} });
  const event = newEvent(draft);
  assert.deepEqual(outbox.appendAll(db, [event, newEvent(event)]), [{ status: "inserted" }, { status: "duplicate" }]);
  const made = outbox.appendAll(db, [draft, draft]).map(({ no }) => no);
  assert.deepEqual(outbox.events(db).map(({ no }) => no), [event.no, ...made]);
});

test("a result that something has changed is an error, not a conflict", async () => {
  const answers = [0, [{ event_no: { parsed: true } }]];
  await assert.rejects(outbox.append(() => answers.shift(), paid()), /has changed the value of event_no/);
});

test("a refusal does not quote the payload", () => {
  const isDiscreet = (error) => error.field === "event_payload" && !inspect(error).includes("secret");
  assert.throws(() => stored({ data: new RawJson('{"a": secret}') }), isDiscreet);
});

test("numbers are compared exactly within 64 bits, and otherwise as doubles", () => {
  const cases = [
    ["-0", "0", true], ["100", "1e2", true], ["9007199254740993", "9007199254740992.0", true],
    ["18446744073709551616", "18446744073709551617", true], ["-9223372036854775808", "-9223372036854775807", false],
    ["1e999", "2e999", false], ["1", '"n1"', false], ['"\\\\"', '"\\u005c"', true], ["[]", "{}", false],
  ];
  for (const [first, second, isSame] of cases) {
    const db = inMemory();
    outbox.append(db, paid({ data: new RawJson(first) }));
    const repeat = () => outbox.append(db, paid({ data: new RawJson(second) })).status;
    if (isSame) assert.equal(repeat(), "duplicate", `${first} and ${second}`);
    else assert.throws(repeat, { code: "conflict", field: "event_payload" }, `${first} and ${second}`);
  }
});

test("only an object of exactly the two members is checked as bytes", () => {
  const bytes = (type, base64, more) => ({ data: { data_base64: base64, "waybill:datacontenttype": type, ...more } });
  stored(bytes("text/plain; charset=utf-8", "AP\r\n8=\n"));
  stored(bytes("png", "?", { third: 1 }));
  for (const type of ["a/", "a;b/c", "/b", "a/b ", "a/é", "Application/CloudEvents+json", "a/".padEnd(256, "b"), 1]) {
    assert.throws(() => stored(bytes(type, "")), /must be a media type/, String(type));
  }
  for (const base64 of ["A", "A=AA", null]) assert.throws(() => stored(bytes("a/b", base64)), /is not base64/);
});

test("the options apply, and are checked", () => {
  const small = sqliteOutbox({ source: "shop", maxPayload: 4 });
  const db = inMemory();
  assert.throws(() => small.append(db, paid({ data: "éa" })), /event_payload is 5 bytes long, the limit is 4/);
  small.append(db, paid({ data: "é" }));
  assert.equal(small.events(db)[0].source, "shop");
  assert.throws(() => sqliteOutbox({ maxPayload: NaN }), RangeError);
  assert.throws(() => sqliteOutbox({ source: "" }), { field: "event_source" });
  assert.throws(() => schemaStatements("oracle"), RangeError);
  assert.throws(() => schemaStatements("sqlite", "device"), RangeError);
});

test("a function that does not say how many rows changed is an error, not a duplicate", async () => {
  for (const result of [undefined, null, [], { rows: [] }]) {
    await assert.rejects(outbox.consumeOnce(() => result, "billing", "E1"), TypeError);
  }
  assert.equal(await outbox.consumeOnce(() => 1n, "billing", "E1"), true);
});

test("a Knex transaction is not taken for a query function", async () => {
  await assert.rejects(outbox.append(knex({ client: "pg" }), paid()), /wrap it/);
});

test("append begins again if the stored event vanishes, but not for ever", async () => {
  const answers = [0, [], 1];
  assert.deepEqual(await outbox.append(() => answers.shift(), paid()), { status: "inserted" });
  await assert.rejects(outbox.append((sql) => (sql.includes("INSERT") ? 0 : []), paid()), { code: "busy" });
});

test("isWaybillTable knows every table of the schema", () => {
  const names = inMemory().exec("CREATE TABLE biz_order (id)")
    .prepare("SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'sqlite%'").pluck().all();
  assert.deepEqual(names.filter((name) => !isWaybillTable(name)), ["biz_order"]);
});

test("configureSqlite applies the settings", () => inFolder((folder) => {
  const db = new Database(`${folder}/orders.db`);
  configureSqlite(db, { busyTimeoutMs: 7000 });
  const names = ["journal_mode", "busy_timeout", "synchronous", "wal_autocheckpoint"];
  assert.deepEqual(names.map((name) => db.pragma(name, { simple: true })), ["wal", 7000, 2, 0]);
  db.close();
}));

test("import and require give the same objects", () => {
  const required = Object.entries(createRequire(import.meta.url)("waybill"));
  assert.ok(required.length > 0);
  for (const [name, value] of required) assert.equal(waybill[name], value, name);
});
