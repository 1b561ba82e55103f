// What is particular to Node's handlers. ../handlers_test.py has what all languages share.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import { mock, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { context, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { RejectedEventError, sqliteInbox } from "waybill/handlers";
import { messageReader } from "../node_modules/waybill/dist/handlers/messages.js";
import { storeOf } from "../node_modules/waybill/dist/handlers/store.js";
import { fileOf } from "./drivers.mjs";
import { delivered, until, withHandlers } from "./handling.mjs";
import { paid, required, withDatabase } from "./support.mjs";

/** Makes a test on a store with these events. The program is a script that notes the relay's process id. */
function withEvents(name, events, work, options = {}) {
  test(name, () => withDatabase("sqlite:", async ({ url, open, outbox }) => {
    const db = await open();
    db.begin();
    outbox.appendAll(db.handle, events.map((event, at) => paid({ no: `E${at}`, aggregate: ["A", at], ...event })));
    db.commit();
    const program = `${fileOf(url)}.sh`;
    writeFileSync(program, `#!/bin/sh\necho $$ >"$0.pid"\nexec "${required("WAYBILL_COMMAND")}" "$@"\n`);
    chmodSync(program, 0o755);
    const signal = (which) => process.kill(Number(readFileSync(`${program}.pid`, "utf8")), which);
    const column = (what) => db.handle.prepare(`SELECT ${what} FROM biz_outbox_event ORDER BY id`).pluck().all();
    await withHandlers({ store: fileOf(url), program, ...options },
      (handlers, lines) => work({ handlers, lines, url, db, column, program, signal }));
  }));
}

const isGone = (signal) => assert.throws(() => signal(0), { code: "ESRCH" });

withEvents("a handler reads a 64-bit id whole", [{ data: { id: 2n ** 62n + 1n } }], async ({ handlers }) => {
  const read = [];
  await handlers.on("*", (event) => read.push(event.json())).drain();
  assert.deepEqual(read, [{ id: 2n ** 62n + 1n }]);
});

test("messages are the same wherever the pipe cuts them", () => {
  const output = Buffer.from('{"kind":"né"}\n{"kind":"call","bytes":4}\n\né\n{"kind":"call","bytes":1}\nx');
  for (let size = 1; size <= output.length; size++) {
    const found = [];
    const read = messageReader(({ kind }, bytes) => found.push(`${kind}:${bytes}`));
    for (let at = 0; at < output.length; at += size) read(output.subarray(at, at + size));
    assert.deepEqual(found, ["né:", "call:\né\n", "call:x"]);
  }
});

withEvents("a type's handlers run in order, and * gets the rest", [{}, { type: "B" }], async ({ handlers }) => {
  const seen = { E0: [], E1: [] };
  handlers.on("*", ({ no }) => seen[no].push("other"));
  handlers.on("ORDER_PAID", async ({ no }) => seen[no].push(await "first"));
  await handlers.on(["ORDER_PAID", "ORDER_PAID"], ({ no, json }) => seen[no].push(json().cents)).start();
  await delivered(handlers, 2);
  assert.deepEqual(seen, { E0: ["first", 5990], E1: ["other"] });
});

const THROWN = [
  [undefined, /undefined/], [Object.create(null), /null prototype/], [new TypeError("a\ud800"), /TypeError: a\ufffd/],
  [new RejectedEventError(`x${"😀".repeat(1000)}`), /x😀/], [{ get message() { throw null; } }, /cannot be shown/],
];
withEvents("anything may be thrown", THROWN.map(() => ({ maxAttempts: 1 })), async ({ handlers, lines, column }) => {
  await handlers.on("*", ({ aggregate }) => Promise.reject(THROWN[aggregate[1]][0])).start();
  await until(() => column("fail_reason").every(Boolean), lines);
  column("fail_reason").forEach((reason, at) => assert.match(reason, THROWN[at][1]));
  assert.match(lines.join("\n"), /event 'E2'.*\n +at .*handlers\.test\.mjs/);
});

const traceId = "4bf92f3577b34da6a3ce929d0e0e4736";
const headers = { traceparent: `00-${traceId}-00f067aa0ba902b7-01`, tracestate: "a=1,b=2" };
withEvents("a handler is in its event's trace, not in the start's", [{ headers }, {}], async ({ handlers }) => {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  const spans = {};
  handlers.on("*", async ({ no }) => (spans[await no] = trace.getActiveSpan()?.setAttribute("a", 1).spanContext()));
  const start = { traceId: "1".repeat(32), spanId: "1".repeat(16), traceFlags: 1 };
  await context.with(trace.setSpanContext(context.active(), start), () => handlers.start());
  await delivered(handlers, 2);
  assert.deepEqual([spans.E0.traceId, spans.E0.traceFlags, spans.E1], [traceId, 1, undefined]);
  assert.equal(spans.E0.traceState.set("b", "3").serialize(), "b=3,a=1");
});

withEvents("a stop may come early or twice, and a start after it", [{}], async ({ handlers, signal, column }) => {
  await handlers.on("*", () => {}).stop();
  await Promise.all([handlers.start(), handlers.stop(), handlers.stop()]);
  isGone(signal);
  assert.equal((await handlers.status()).state, "critical");
  await handlers.start();
  await assert.rejects(handlers.start(), /running already/);
  assert.throws(() => handlers.on("A", () => {}), /before start/);
  await until(() => column("publish_status")[0] === 2);
}, { logger: { info: assert.fail, warn: assert.fail, error: assert.fail } });

withEvents("a handler that awaits the stop does not hang", [{}], async ({ handlers, signal }) => {
  await handlers.on("*", () => handlers.stop()).run();
  isGone(signal);
}, { relayArguments: ["--shutdown-deadline", "100ms"], stopTimeoutMs: 500 });

withEvents("a stop waits for an interrupted handler, even of an earlier relay", [{}], async ({ handlers, signal }) => {
  let hasEnded = false;
  await handlers.on("*", async () => {
    signal("SIGKILL");
    await until(async () => (await handlers.status()).restarts > 0);
    void handlers.stop();
    hasEnded = await sleep(300, true);
  }).run();
  assert.ok(hasEnded);
}, { stopTimeoutMs: 600_000 });

withEvents("an event's next handler does not begin after an abort", [{ maxAttempts: 1 }], async (given) => {
  const { handlers, column } = given;
  let hasBegun = false;
  await handlers.on("*", ({ signal }) => once(signal, "abort")).on("*", () => (hasBegun = true)).start();
  await until(() => column("publish_status")[0] >= 2);
  await handlers.stop();
  assert.deepEqual([hasBegun, column("publish_status")], [false, [3]]);
}, { timeoutMs: 200 });

withEvents("a generator is refused", [], ({ handlers, db }) => {
  for (const generator of [function* () {}, async function* () {}].flatMap((one) => [one, one.bind(null)])) {
    assert.throws(() => handlers.on("A", generator), /is a generator/);
    assert.throws(() => handlers.on("A", sqliteInbox("billing", db.handle), generator), /is a generator/);
  }
});

test("ssl=true asks for a check of the certificate, as in pg", () => {
  const url = "postgres://db/shop?";
  assert.equal(storeOf({ store: `${url}ssl=true` }), `${url}sslmode=verify-full&sslrootcert=system`);
  assert.equal(storeOf({ store: `${url}sslrootcert=ca&ssl=1` }), `${url}sslrootcert=ca&sslmode=verify-full`);
  for (const store of [`${url}ssl=true&sslmode=no-verify`, `${url}ssl=0`, "mysql://db/shop?ssl=true"]) {
    assert.equal(storeOf({ store }), store);
  }
});

withEvents("a relay's death aborts its handlers, and a stop ends the restarts", [{}], async (given) => {
  const { handlers, signal, program } = given;
  let isAborted = false;
  await handlers.on("*", async (event) => {
    chmodSync(program, 0o644);
    signal("SIGKILL");
    isAborted = Boolean(await once(event.signal, "abort"));
  }).start();
  await until(async () => isAborted && (await handlers.status()).restarts > 1);
  const { state, summary } = await handlers.status();
  assert.match(`${state}: ${summary}`, /^critical: cannot start/);
  await handlers.stop();
  await assert.rejects(handlers.start(), { code: "relay", message: /EACCES.*linux/ });
});

withEvents("a relay that hangs holds up neither the status nor the stop", [], async ({ handlers, signal }) => {
  await handlers.on("*", () => {}).start();
  signal("SIGSTOP");
  assert.equal((await handlers.status({ timeoutMs: 10 })).state, "unknown");
  await handlers.stop();
  isGone(signal);
}, { stopTimeoutMs: 10 });

withEvents("in CommonJS, run() keeps the process alive and start() does not", [{}], ({ url, program, column }) => {
  const script = `const handlers = new (require("waybill/handlers").Handlers)(JSON.parse(process.argv[1]));
    handlers.on("*", ({ no }) => { console.log(no); void handlers.stop(); });
    handlers.run().then(() => handlers.start()).then(() => console.log("started"));`;
  const options = { cwd: new URL(".", import.meta.url), encoding: "utf8", stdio: "pipe", timeout: 120_000 };
  const words = ["--input-type=commonjs", "-e", script, JSON.stringify({ store: url, program })];
  assert.equal(execFileSync(process.execPath, words, options), "E0\nstarted\n");
  assert.deepEqual(column("publish_status"), [2]);
});

withEvents("an inbox name serves a type once, and one table", [], async ({ handlers, url, db }) => {
  const inbox = sqliteInbox("billing", db.handle);
  handlers.on("A", inbox, () => {}).on("B", inbox, () => {});
  assert.throws(() => handlers.on(["C", "A"], inbox, () => {}), /type 'A' have the inbox name 'billing'/);
  await handlers.start();
  const table = "biz_message_event";
  for (const options of [{ table }, { storeOptions: { table } }, { store: `${url}?table=${table}` }]) {
    await withHandlers({ store: url, ...options },
      (other) => assert.rejects(other.on("C", inbox, () => {}).start(), /different tables/));
  }
});

withEvents("a drain needs no timers, and throws the handler's own error", [{}, {}], async ({ handlers, column }) => {
  const error = new RejectedEventError("no address");
  handlers.on("*", ({ no }) => no === "E0" && Promise.reject(error));
  mock.timers?.enable();
  await assert.rejects(handlers.drain().finally(() => mock.timers?.reset()), (thrown) => thrown === error);
  assert.deepEqual(column("publish_status").map(Number), [3, 2]);
});
