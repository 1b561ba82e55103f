// The service of ../handlers.md.
import { existsSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { context, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import {
  DependencyDownError, Handlers, mysqlInbox, onKysely, postgresInbox, RejectedEventError, RetryLaterError, sqliteInbox,
} from "waybill/handlers";
import { dialectOf, load, openPg, openSqlite } from "./drivers.mjs";

const settings = JSON.parse(process.argv[2]);
const { store, types, inbox, mode, program, table, match, concurrency } = settings;
const isAsync = settings.variant === "async";
const say = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);
const exit = (status) => process.stdout.write("", () => process.exit(status));

function report({ no, type, source, aggregate, topic, contentType, attempt, attributes, body }) {
  const event = {
    no, type, source, aggregate_type: aggregate[0], aggregate_id: aggregate[1], topic, content_type: contentType,
    attempt, attributes, body: body.toString("base64"), trace: trace.getActiveSpan()?.spanContext().traceId ?? null,
  };
  say({ event });
}

function ordersOf(event) {
  try {
    return event.json() ?? {};
  } catch {
    return {};
  }
}

function obey(event) {
  if (mode === "nothing") return undefined;
  if (mode === "report") report(event);
  const orders = ordersOf(event);
  function finish() {
    if (orders.crash) process.kill(process.pid, "SIGKILL");
    if (event.attempt < orders.fail_until) throw new Error("not yet");
    if (orders.reject !== undefined) throw new RejectedEventError(orders.reject);
    if (!orders.until || existsSync(orders.until)) return;
    if (orders.later) throw new RetryLaterError("still packing", { afterMs: orders.later * 1000 });
    throw new DependencyDownError("no mail server", { afterMs: orders.down * 1000 });
  }
  if (!orders.sleep_ms) return finish();
  const blocks = orders.blocks || (inbox && !isAsync);
  if (!blocks) return sleep(orders.sleep_ms, undefined, { signal: event.signal }).then(finish);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, orders.sleep_ms);
  return finish();
}

const INSERT = "INSERT INTO handled (event_no, aggregate_id) VALUES (?, ?)";

/** Each returns the inbox, and a function that runs the INSERT in its transaction. */
const DATABASES = {
  async sqlite() {
    const database = openSqlite(store);
    if (!isAsync) return [sqliteInbox(inbox, database), (db, values) => db.prepare(INSERT).run(values)];
    const { CompiledQuery, Kysely, SqliteDialect } = await import("kysely");
    const db = new Kysely({ dialect: new SqliteDialect({ database }) });
    return [sqliteInbox(inbox, onKysely(db)), (trx, values) => trx.executeQuery(CompiledQuery.raw(INSERT, values))];
  },
  async mysql() {
    const pool = (await load("mysql2/promise")).createPool(store);
    return [mysqlInbox(inbox, pool), (connection, values) => connection.execute(INSERT, values)];
  },
  async postgres() {
    const pool = await openPg("Pool", store);
    return [postgresInbox(inbox, pool), (client, values) => client.query(INSERT.replace("?, ?", "$1, $2"), values)];
  },
};

async function register(handlers) {
  if (!inbox) return handlers.on(types, isAsync ? async (event) => obey(event) : obey);
  const [opened, insert] = await DATABASES[dialectOf(store)]();
  return handlers.on(types, opened, (event, transaction) => {
    const inserted = insert(transaction, [event.no, event.aggregate[1]]);
    return inserted.then ? inserted.then(() => obey(event)) : obey(event);
  });
}

if (mode === "report") context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
try {
  const at = (level) => (log) => say({ log, level });
  const handlers = await register(new Handlers({
    store, program, table, match, concurrency, createTables: settings.create_tables, timeoutMs: settings.timeout_ms,
    relayArguments: settings.arguments, logger: { info: at("info"), warn: at("warning"), error: at("error") },
  }));
  if (settings.second) handlers.on(types, ({ no }) => say({ second: no }));
  if (settings.drain_ms) {
    say({ drained: (await handlers.drain({ timeoutMs: settings.drain_ms })).map(({ no }) => no) });
    await new Promise(() => exit(0));
  }
  process.on("SIGTERM", () => handlers.stop().then(() => exit(0)));
  await handlers.start();
  say({ ready: true });
  createInterface(process.stdin).on("line", async () => say({ status: await handlers.status() }));
  // This stands for the service's own server, which keeps the process alive.
  await sleep(2 ** 30);
} catch (error) {
  say({ error: error.message });
  exit(1);
}
