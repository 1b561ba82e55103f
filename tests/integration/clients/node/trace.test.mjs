import assert from "node:assert/strict";
import { test } from "node:test";
import { context, createTraceState, INVALID_SPAN_CONTEXT, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { RawJson, sqliteOutbox } from "waybill";
import { inMemory, paid } from "./support.mjs";

context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());

const traceId = "4bf92f3577b34da6a3ce929d0e0e4736";
const SPAN = { traceId, spanId: "00f067aa0ba902b7", traceFlags: 1, traceState: createTraceState("a=1") };
const traceparent = `00-${traceId}-00f067aa0ba902b7-01`;
const outbox = sqliteOutbox();

const within = (span, work) => context.with(trace.setSpanContext(context.active(), span), work);

function traceOf(members, span = SPAN) {
  const db = inMemory();
  within(span, () => outbox.append(db, paid(members)));
  const [event] = outbox.events(db);
  return [event.traceId, event.headers];
}

test("the active span goes into the headers and trace_id", () => {
  assert.deepEqual(traceOf({}), [traceId, { traceparent, tracestate: "a=1" }]);
  assert.deepEqual(traceOf({ headers: { b: 2 } }), [traceId, { traceparent, tracestate: "a=1", b: 2 }]);
  const unsampled = { ...SPAN, traceFlags: 0, traceState: undefined };
  assert.deepEqual(traceOf({ headers: new RawJson(" { } ") }, unsampled)[1], {
    traceparent: traceparent.replace(/01$/, "00"),
  });
});

test("the event's own context is kept", () => {
  assert.deepEqual(traceOf({ headers: { traceparent: "own" } }), [null, { traceparent: "own" }]);
  assert.equal(traceOf({ traceId: "own" })[0], "own");
});

test("an invalid span adds nothing, and full headers stay as they are", () => {
  assert.deepEqual(traceOf({}, INVALID_SPAN_CONTEXT), [null, {}]);
  const headers = { a: "x".repeat(65528) };
  assert.deepEqual(traceOf({ headers }), [traceId, headers]);
});

test("the same event under another trace is a duplicate", () => {
  const db = inMemory();
  outbox.append(db, paid());
  assert.equal(within(SPAN, () => outbox.append(db, paid())).status, "duplicate");
});

test("an asynchronous append finds the span too", async () => {
  const db = inMemory();
  await within(SPAN, async () => {
    await null;
    await outbox.append(async (sql, values) => db.prepare(sql).run(values), paid());
  });
  assert.equal(outbox.events(db)[0].traceId, traceId);
});
