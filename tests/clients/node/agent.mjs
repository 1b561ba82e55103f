// The program that vectors_test.py and bench.py talk to. tests/clients/README.md has the protocol.
import { createInterface } from "node:readline";
import { InvalidEventError, RawJson, schemaStatements } from "waybill";
import { connect, dialectOf, kindOf, OUTBOXES } from "./connections.mjs";

let url, connection, outbox;

const ifGiven = (value, convert) => (value === undefined ? undefined : convert(value));

const eventOf = (given) => ({
  no: given.event_no,
  aggregate: [given.aggregate_type, ifGiven(given.aggregate_number, BigInt) ?? given.aggregate_id],
  type: given.event_type,
  data: "data" in given ? given.data : new RawJson(given.event_payload),
  source: given.event_source,
  channel: given.publish_channel,
  topic: given.topic,
  routingKey: given.routing_key,
  version: given.event_version,
  headers: ifGiven(given.event_headers, (text) => new RawJson(text)),
  traceId: given.trace_id,
  remark: given.remark,
  maxAttempts: given.max_retry_count,
  delayMs: given.delay_ms,
  notBefore: ifGiven(given.not_before_ms, (milliseconds) => new Date(milliseconds)),
});

const orderOf = (id) => ({
  id, customer: "Ada Lovelace", currency: "EUR", cents: 5990, paid: true, address: "12 St James's Square, London",
  items: [{ sku: "A-1001", count: 2 }, { sku: "B-2002", count: 1 }], note: "at the door",
});

function writerFor(what) {
  if (what === "append") {
    return (no, id) => outbox.append(connection.handle, {
      no, aggregate: ["ORDER", id], type: "ORDER_PAID", topic: "order.paid", data: orderOf(id),
    });
  }
  const marks = [1, 2, 3, 4, 5, 6, 7, 8].map((number) => (dialectOf(url) === "postgres" ? `$${number}` : "?"));
  const insert = connection.prepare(`INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type,
    event_source, publish_channel, topic, event_payload) VALUES (${marks.join(", ")})`);
  return (no, id) =>
    insert([no, "ORDER", String(id), "ORDER_PAID", "waybill", "MQ", "order.paid", JSON.stringify(orderOf(id))]);
}

const OPERATIONS = {
  // databases.test.mjs has the other pairs of query builder and database.
  drivers: () => ({ sqlite: ["better-sqlite3", "kysely"], mysql: ["mysql2", "knex"], postgres: ["pg", "kysely"] }),
  async connect(request) {
    await connection?.close();
    url = request.url;
    connection = await connect(request.driver, url);
    outbox = OUTBOXES[dialectOf(url)]();
  },
  async create_schema() {
    for (const statement of schemaStatements(await kindOf(url))) await connection.run(statement);
  },
  begin: async () => void (await connection.begin()),
  commit: async () => void (await connection.commit()),
  rollback: async () => void (await connection.rollback()),
  async append({ event }) {
    if (connection.cannotTell?.()) return { cannot_tell: true };
    const { status, field } = await outbox.append(connection.handle, eventOf(event));
    return { result: status, field };
  },
  async consume_once({ consumer, event_no }) {
    if (connection.cannotTell?.()) return { cannot_tell: true };
    return { result: await outbox.consumeOnce(connection.handle, consumer, event_no) };
  },
  async events() {
    const answerOf = ({ no, json, notBefore }) =>
      ({ event_no: no, event_payload: json, not_before_ms: notBefore?.getTime() ?? null });
    return { result: (await outbox.events(connection.handle)).map(answerOf) };
  },
  async time({ what, prefix, count, per_transaction }) {
    const write = writerFor(what);
    const start = performance.now();
    for (let id = 0; id < count;) {
      await connection.begin();
      for (const end = Math.min(count, id + per_transaction); id < end; id++) await write(prefix + id, id);
      await connection.commit();
    }
    return { seconds: (performance.now() - start) / 1000 };
  },
};

const broken = (_, value) => (typeof value === "string" ? value.replaceAll("\uf8ff", "\ud800") : value);

for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line, broken);
  try {
    console.log(JSON.stringify((await OPERATIONS[request.op](request)) ?? {}));
  } catch (error) {
    const { field, message } = error;
    console.log(JSON.stringify(error instanceof InvalidEventError ? { invalid: field, message } : { error: message }));
  }
}
// A query builder would wait for a transaction that a failed test left open.
if (connection?.cannotTell?.() === false) await connection.rollback();
await connection?.close();
