// The drivers' pools, settings and races, on every server.
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import mysql from "mysql2/promise";
import pg from "pg";
import { mysqlOutbox, postgresOutbox, RawJson } from "waybill";
import { openPg } from "./drivers.mjs";
import { onEachDatabase, paid } from "./support.mjs";

async function isInserting(observer, dialect) {
  if (dialect === "postgres") {
    const sql = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
    return (await observer.run(sql)).length > 0;
  }
  // MySQL 9 fails a query of information_schema.processlist while any session's statement holds an emoji.
  const [{ name }] = await observer.run("SELECT DATABASE() AS name");
  return (await observer.run("SHOW PROCESSLIST")).some(({ db, Info }) => db === name && Info?.includes("INSERT"));
}

async function untilInserting(observer, dialect) {
  for (const deadline = Date.now() + 60_000; !(await isInserting(observer, dialect)); await setTimeout(5)) {
    assert.ok(Date.now() < deadline, "the second writer does not wait for the first");
  }
}

/** The second writer's INSERT waits for the first writer's transaction, whose row its snapshot does not have. */
async function races(isolation, { open, outbox, dialect }) {
  const [first, second, observer] = [await open(), await open(), await open()];
  const session = dialect === "postgres" ? "SESSION CHARACTERISTICS AS" : "SESSION";
  await second.run(`SET ${session} TRANSACTION ISOLATION LEVEL ${isolation}`);
  const cases = [["commit", 1, "duplicate"], ["commit", 2, "conflict"], ["rollback", 2, "inserted"]];
  for (const [end, data, status] of cases) {
    const no = `${isolation} ${status}`;
    await first.begin();
    await second.begin();
    await outbox.append(first.handle, paid({ no, data: 1 }));
    const outcome = outbox.append(second.handle, paid({ no, data })).catch((error) => error);
    try {
      await untilInserting(observer, dialect);
    } finally {
      await first[end]();
    }
    if (dialect === "postgres" && isolation === "REPEATABLE READ" && end === "commit") {
      assert.ok((await outcome) instanceof pg.DatabaseError);
      assert.equal((await outcome).code, "40001");
    } else {
      assert.equal((await outcome).status ?? (await outcome).code, status, String(await outcome));
    }
    await second.rollback();
  }
}

async function pools({ url, dialect, outbox }) {
  const pool = dialect === "mysql" ? mysql.createPool(url) : await openPg("Pool", url);
  const connection = await (dialect === "mysql" ? pool.getConnection() : pool.connect());
  const event = paid({ no: "pool" });
  try {
    await assert.rejects(outbox.append(pool, event), { code: "no_transaction", message: /a pool is no transaction/ });
    await connection.query("BEGIN");
    assert.equal((await outbox.append(connection, event)).status, "inserted");
    await connection.query("COMMIT");
    await assert.rejects(outbox.append(connection, event), { code: "no_transaction" });
  } finally {
    connection.release();
    await pool.end();
  }
}

async function mysqlSettings({ open, outbox }) {
  const latin = await open("mysql2", { charset: "latin1" });
  await latin.begin();
  await assert.rejects(outbox.append(latin.handle, paid()), { code: "character_set", message: /latin1.*utf8mb4/ });
  await assert.rejects(outbox.append(latin.handle.connection, paid()), /mysql2\/promise/);
  await latin.rollback();

  const odd = await open("mysql2", { rowsAsArray: true, nestTables: true, namedPlaceholders: true });
  await odd.run("SET autocommit = 0, sql_mode = 'NO_BACKSLASH_ESCAPES'");
  for (const status of ["inserted", "duplicate"]) {
    assert.deepEqual(await outbox.append(odd.handle, paid({ data: "\\'", delayMs: 1 })), { status });
  }
  await odd.rollback();
}

async function mysqlWithoutStatus({ open, outbox }) {
  const db = await open();
  const older = { execute: (...words) => db.handle.execute(...words), query: (sql) => db.handle.query(sql) };
  await assert.rejects(outbox.append(older, paid()), { code: "no_transaction" });
  await db.begin();
  assert.equal((await outbox.append(older, paid())).status, "inserted");
  await db.rollback();
}

async function mysqlRefusal({ open, outbox }) {
  const db = await open();
  const wrapping = (sql, values) => db.handle.execute(sql, values).catch((cause) => {
    throw new Error(`failed query: ${sql}`, { cause });
  });
  await db.begin();
  const event = paid({ headers: new RawJson('{"a":"\\ud83d"}') });
  for (const on of [db.handle, wrapping]) await assert.rejects(outbox.append(on, event), { field: "event_headers" });
  await db.rollback();
}

async function postgresUnprepared({ open, outbox }) {
  const db = await open();
  const count = async () => (await db.run("SELECT FROM pg_prepared_statements")).length;
  await db.begin();
  await postgresOutbox({ prepare: false }).append(db.handle, paid({ no: "unprepared" }));
  assert.equal(await count(), 0);
  await outbox.append(db.handle, paid({ no: "prepared" }));
  assert.equal(await count(), 1);
  await db.rollback();
}

async function postgresWithoutStatus({ open, outbox }) {
  const db = await open();
  db.handle.getTransactionStatus = undefined;
  await assert.rejects(outbox.append(db.handle, paid()), { code: "no_transaction" });
  await db.begin();
  assert.equal((await outbox.append(db.handle, paid())).status, "inserted");
  await db.rollback();
  await assert.rejects(outbox.consumeOnce(db.handle, "billing", "E1"), { code: "no_transaction" });
}

async function mysqlRounding({ open, kind }) {
  const db = await open();
  const outbox = mysqlOutbox();
  const warnings = [];
  const listener = ({ name, message }) => warnings.push(`${name}: ${message}`);
  process.on("warning", listener);
  await db.begin();
  const kept = ['"12345678901234567.89"', "[18446744073709551615,0.30000000000000004]", "1.50000000000000000000e10"];
  const texts = [...kept, "[1,12345678901234567.89]", "123456789012345678901234567890"];
  for (const [place, text] of texts.entries()) {
    await outbox.append(db.handle, paid({ no: `long-${place}`, data: new RawJson(text) }));
  }
  await db.rollback();
  process.off("warning", listener);
  const starts = warnings.map((warning) => warning.split(" (")[0]);
  assert.deepEqual(starts, kind === "mysql" ? ["WaybillWarning: event 'long-3': a number in it loses digits"] : []);
}

async function roundTrips({ open, outbox, dialect }) {
  const db = await open();
  let count = 0;
  const counting = (sql, values) => (count++, db.handle[dialect === "mysql" ? "execute" : "query"](sql, values));
  await db.begin();
  await outbox.appendAll(counting, Array.from({ length: 100 }, (_, place) => paid({ no: `trip-${place}` })));
  assert.equal(count, dialect === "mysql" ? 3 : 2);
  await db.rollback();
}

onEachDatabase(async ({ dialect, open }, check) => {
  if (dialect === "sqlite") return;
  if (dialect === "mysql") {
    // Older tables have JSON columns, which round and refuse some payloads.
    const db = await open();
    await db.run("ALTER TABLE biz_outbox_event MODIFY event_payload JSON NOT NULL, MODIFY event_headers JSON");
  }
  for (const isolation of ["READ COMMITTED", "REPEATABLE READ"]) {
    await check(`two writers race under ${isolation}`, (database) => races(isolation, database));
  }
  await check("a pool is refused, and its connections work", pools);
  await check("a list takes no statement for each event", roundTrips);
  await check("a driver without a status is asked", dialect === "mysql" ? mysqlWithoutStatus : postgresWithoutStatus);
  if (dialect === "postgres") return check("prepared statements can be turned off", postgresUnprepared);
  await check("the connection's settings do no harm", mysqlSettings);
  await check("headers that the server refuses are named, also through an ORM's error", mysqlRefusal);
  await check("the first number that loses digits gets a warning", mysqlRounding);
});
