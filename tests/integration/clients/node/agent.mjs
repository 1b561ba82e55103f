// The program that vectors_test.py and bench.py talk to. tests/integration/clients/README.md has the protocol.
import { createInterface } from "node:readline";
import {
  EventConflictError, InvalidEventError, RawJson, receive, RefusedRequestError, schemaStatements,
} from "waybill";
import { deliver } from "waybill/testing";
import { connect, dialectOf, DRIVERS, kindOf, OUTBOXES } from "./connections.mjs";

let url, connection, outbox;

const ifGiven = (value, convert) => (value === undefined ? undefined : convert(value));

const eventOf = (given) => ({
  ...ifGiven(given.event_no, (no) => ({ no })),
  id: ifGiven(given.id, BigInt),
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

/** Returns a function that writes `size` events, numbered from its argument on. */
function writerFor(request, size) {
  const { what, prefix, aggregate_type: kind = "ORDER" } = request;
  const outbox = outboxFor(request);
  const orderPaid = (no, id) =>
    ({ no, aggregate: [kind, id], type: "ORDER_PAID", topic: "order.paid", data: orderOf(id) });
  const each = (first, visit) => {
    for (let id = first; id < first + size; id++) visit(prefix + id, id);
  };
  if (what === "append") return (id) => outbox.append(connection.handle, orderPaid(prefix + id, id));
  if (what === "append_all") {
    return (first) => {
      const events = [];
      each(first, (no, id) => events.push(orderPaid(no, id)));
      return outbox.appendAll(connection.handle, events);
    };
  }
  let count = 0;
  const rows = Array(size).fill("(?, ?, ?, ?, ?, ?, ?, ?)").join()
    .replaceAll("?", (mark) => (dialectOf(url) === "postgres" ? `$${++count}` : mark));
  const insert = connection.prepare(`INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type,
    event_source, publish_channel, topic, event_payload) VALUES ${rows}`);
  return (first) => {
    const values = [];
    each(first, (no, id) =>
      values.push(no, "ORDER", String(id), "ORDER_PAID", "waybill", "MQ", "order.paid", JSON.stringify(orderOf(id))));
    return insert(values);
  };
}

function outboxFor({ first_id, declines_lock }) {
  let next = ifGiven(first_id, BigInt);
  if (next === undefined && !declines_lock) return outbox;
  return OUTBOXES[dialectOf(url)]({ nextId: ifGiven(next, () => () => next++), lockAggregates: !declines_lock });
}

const resultOf = ({ status, no }) => ({ result: status, event_no: no });

const receivedOf = ({ no, origin, type, source, aggregate, topic, contentType, body, attributes }) => ({
  event_no: no, event_type: type, event_source: source, aggregate_type: aggregate[0], aggregate_id: aggregate[1], topic,
  content_type: contentType, body_base64: body.toString("base64"), attributes, origin,
});

const OPERATIONS = {
  drivers: () => DRIVERS,
  async connect(request) {
    await connection?.close();
    url = request.url;
    connection = await connect(request.driver, url);
    outbox = OUTBOXES[dialectOf(url)]();
  },
  async create_schema({ preset }) {
    for (const statement of schemaStatements(await kindOf(url), preset)) await connection.run(statement);
  },
  begin: async ({ serializable }) => void (await connection.begin(serializable)),
  commit: async () => void (await connection.commit()),
  rollback: async () => void (await connection.rollback()),
  append: async (request) => resultOf(await outboxFor(request).append(connection.handle, eventOf(request.event))),
  async append_all({ events, ...request }) {
    return { result: (await outboxFor(request).appendAll(connection.handle, events.map(eventOf))).map(resultOf) };
  },
  cancel: async ({ event_no }) => ({ result: await outbox.cancel(connection.handle, event_no) }),
  async reschedule({ event_no, delay_ms, not_before_ms }) {
    const time = { delayMs: delay_ms, notBefore: ifGiven(not_before_ms, (milliseconds) => new Date(milliseconds)) };
    return { result: await outbox.reschedule(connection.handle, event_no, time) };
  },
  sql: async ({ sql }) => void (await connection.run(sql)),
  async consume_once({ consumer, event_no: no, origin }) {
    return { result: await outbox.consumeOnce(connection.handle, consumer, origin ? { no, origin } : no) };
  },
  receive({ headers, body_base64, secrets, now, tolerance, unverified }) {
    const options = { secrets, now: () => now * 1000, toleranceMs: ifGiven(tolerance, (s) => s * 1000), unverified };
    return { result: receive(headers, Buffer.from(body_base64, "base64"), options).map(receivedOf) };
  },
  async deliver({ store, program, timeout_ms }) {
    return { result: (await deliver(store, { program, timeoutMs: timeout_ms })).map(receivedOf) };
  },
  async events() {
    const answerOf = ({ no, json, notBefore }) =>
      ({ event_no: no, event_payload: json, not_before_ms: notBefore?.getTime() ?? null });
    return { result: (await outbox.events(connection.handle)).map(answerOf) };
  },
  async time(request) {
    const { what, count, per_transaction } = request;
    const size = what.endsWith("_all") ? per_transaction : 1;
    const write = writerFor(request, size);
    const start = performance.now();
    for (let id = 0; id < count;) {
      await connection.begin();
      for (const end = Math.min(count, id + per_transaction); id < end; id += size) await write(id);
      await connection.commit();
    }
    return { seconds: (performance.now() - start) / 1000 };
  },
};

function failureOf(error) {
  const { field, no, reason, status, message } = error;
  if (error instanceof InvalidEventError) return { invalid: field, message };
  if (error instanceof EventConflictError) return { conflict: field, event_no: no, message };
  return error instanceof RefusedRequestError ? { refused: reason, status, message } : { error: message };
}

const broken = (_, value) => (typeof value === "string" ? value.replaceAll("\uf8ff", "\ud800") : value);

for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line, broken);
  try {
    console.log(JSON.stringify((await OPERATIONS[request.op](request)) ?? {}));
  } catch (error) {
    console.log(JSON.stringify(failureOf(error)));
  }
}
await connection?.close();
