// A handler's transaction on each driver and ORM, with the real relay.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import * as waybill from "waybill/handlers";
import { DRIVERS, MORE_DRIVERS } from "./connections.mjs";
import { load, openPg } from "./drivers.mjs";
import { delivered, until, withHandlers } from "./handling.mjs";
import { ORMS } from "./orms.mjs";
import { onEachDatabase, paid, withDatabase } from "./support.mjs";

const INBOXES = { sqlite: waybill.sqliteInbox, mysql: waybill.mysqlInbox, postgres: waybill.postgresInbox };
const SOURCES = {
  prisma: (prisma) => waybill.onPrisma(prisma, { maxWait: 600_000, timeout: 600_000 }),
  drizzle: waybill.onDrizzle, kysely: waybill.onKysely, knex: waybill.onKnex, typeorm: waybill.onTypeOrm,
  sequelize: waybill.onSequelize, "postgres.js": waybill.onPostgresJs,
};
const SHARED = { name: "TypeError", message: /a transaction of its own/ };

/** Returns what an inbox takes for that driver, and how a handler runs a statement. */
async function sourceOf(driver, { url, dialect, open }) {
  if (driver === "pg" || driver === "mysql2") {
    const pool = driver === "pg" ? await openPg("Pool", url) : (await load("mysql2/promise")).createPool(url);
    return { source: pool, query: (on, sql) => on.query(sql), close: () => pool.end() };
  }
  const db = await open(driver);
  if (!(driver in ORMS)) return { source: db.handle, query: (on, sql) => on.exec(sql), isSync: true };
  const { root, source = root, query } = db.orm;
  if (driver === "drizzle" && dialect === "sqlite") {
    return { source: root.$client, query: (_, sql) => query(root, sql, []), isSync: true };
  }
  const on = SOURCES[driver.split(" ")[0]];
  await db.begin();
  assert.throws(() => on(db.current), SHARED);
  await db.rollback();
  return { source: on(source), query: async (transaction, sql) => query(transaction, sql, []) };
}

/** Appends an event for each number, and waits until all are delivered. The inbox has the number `known` already. */
async function handle({ url, dialect, outbox }, db, source, numbers, handler) {
  await db.run("CREATE TABLE IF NOT EXISTS work (done TEXT)");
  for (const table of ["work", "biz_outbox_event", "biz_event_inbox"]) await db.run(`DELETE FROM ${table}`);
  await db.begin();
  await outbox.appendAll(db.handle, numbers.map((no) => paid({ no, aggregate: ["ORDER", no] })));
  await outbox.consumeOnce(db.handle, "billing", "known");
  await db.commit();
  await withHandlers({ store: url }, async (handlers, lines) => {
    await handlers.on("ORDER_PAID", INBOXES[dialect]("billing", source), handler).start();
    await delivered(handlers, numbers.length, lines);
  });
  return (await db.run("SELECT done FROM work")).map(({ done }) => done).sort();
}

const insert = ({ no, attempt }) => `INSERT INTO work VALUES ('${no} ${attempt}')`;

async function worksOnce(driver, database, db) {
  const { source, query, close, isSync } = await sourceOf(driver, database);
  // A ROLLBACK behind the ORM's back is what a deadlock does on MySQL.
  const spoil = database.dialect === "postgres" ? "SELECT 1 / 0" : "ROLLBACK";
  function finish({ no, attempt }, transaction) {
    if (attempt === 1 && no === "throws") throw new Error("not yet");
    return attempt === 1 && no === "spoils" ? query(transaction, spoil).catch?.(() => {}) : undefined;
  }
  try {
    const done = await handle(database, db, source, ["a", "throws", "b", "spoils", "known"], (event, transaction) => {
      const inserted = query(transaction, insert(event));
      // The pause lets the other calls begin, whose rollbacks must not reach this transaction.
      if (!isSync) return inserted.then(() => sleep(20)).then(() => finish(event, transaction));
      return finish(event, transaction);
    });
    assert.deepEqual(done, ["a 1", "b 1", "spoils 2", "throws 2"]);
  } finally {
    await close?.();
  }
}

async function survivesALostConnection(database, db) {
  const { source, close } = await sourceOf(DRIVERS[database.dialect][0], database);
  try {
    assert.deepEqual(await handle(database, db, source, ["a"], async (event, on) => {
      await on.query(insert(event));
      if (event.attempt > 1) return;
      await db.run(on.threadId ? `KILL ${on.threadId}` : `SELECT pg_terminate_backend(${on.processID})`);
      await until(() => on.connection.stream.destroyed);
    }), ["a 2"]);
  } finally {
    await close();
  }
}

onEachDatabase(async (database, check) => {
  const { dialect, kind, open } = database;
  const db = await open();
  for (const driver of [...DRIVERS[dialect], ...MORE_DRIVERS[kind]]) {
    // libsql brings its own copy of SQLite, which must not share a file with another in one process.
    const alone = () => withDatabase("sqlite:", async (own) => worksOnce(driver, own, await own.open(driver)), driver);
    await check(`${driver} commits work once, and none that failed`,
      driver === "libsql" ? alone : () => worksOnce(driver, database, db));
  }

  await check("Knex's rollback() is no success", async () => {
    const { source } = await sourceOf("knex", database);
    assert.deepEqual(await handle(database, db, source, ["a"], async (event, trx) => {
      await trx.raw(insert(event));
      if (event.attempt === 1) await trx.rollback().then(() => sleep(20));
    }), ["a 2"]);
  });

  if (dialect === "sqlite") {
    return check("a Database commits nothing for a handler that is not synchronous", async () => {
      const inbox = waybill.sqliteInbox("billing", db.handle);
      assert.throws(() => new waybill.Handlers({ store: "a.db" }).on("A", inbox, async () => {}), /synchronous/);
      assert.deepEqual(await handle(database, db, db.handle, ["a"], (event, on) => {
        on.exec(insert(event));
        return event.attempt === 1 ? Promise.reject(new Error("late")) : undefined;
      }), ["a 2"]);
    });
  }
  await check("a connection that is lost during a handler costs a retry", () => survivesALostConnection(database, db));
  await check("a single connection is refused", async () => {
    const { drizzle } = await import(`drizzle-orm/${dialect === "mysql" ? "mysql2" : "node-postgres"}`);
    assert.throws(() => INBOXES[dialect]("billing", db.handle), SHARED);
    assert.throws(() => waybill.onDrizzle(drizzle({ client: db.handle })), SHARED);
  });
});
