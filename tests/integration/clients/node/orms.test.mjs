// What each adapter must do besides the shared vectors, and the query functions that came before the adapters.
import assert from "node:assert/strict";
import { CompiledQuery } from "kysely";
import { RawJson, viaSequelize, viaTypeOrm } from "waybill";
import { DRIVERS, MORE_DRIVERS } from "./connections.mjs";
import { ORMS } from "./orms.mjs";
import { onEachDatabase, paid } from "./support.mjs";

const NO_TRANSACTION = { name: "WaybillError", code: "no_transaction" };

/** Its texts look like JSON, a date, a placeholder and the mark of a result. */
const tempting = (name) => paid({
  no: `["${name}"]`, aggregate: ["=", "2030-01-01T00:00:00.000Z"], topic: "{}", routingKey: "? $1 :a", delayMs: 60_000,
  data: new RawJson('{"order_id": 9007199254740993, "inner": "{\\"a_b\\": 1}"}'), headers: { snake_case: "[1]" },
});

async function commitsAndRollsBack(name, db, outbox, handleOf = () => db.handle) {
  const event = tempting(name);
  const next = { ...event, no: `["${name}", 2]` };
  for (const end of [db.rollback, db.commit]) {
    await db.begin();
    const on = handleOf();
    assert.deepEqual(await outbox.append(on, event), { status: "inserted" });
    assert.deepEqual(await outbox.append(on, event), { status: "duplicate" });
    const conflict = { code: "conflict", no: event.no, field: "topic" };
    await assert.rejects(async () => outbox.appendAll(on, [{ ...event, topic: "" }, next]), conflict);
    for (const origin of ["eu", "us"]) {
      assert.equal(await outbox.consumeOnce(on, "billing", { no: event.no, origin }), true);
    }
    assert.equal(await outbox.consumeOnce(on, "billing", event.no), false);
    await end();
  }
  await db.begin();
  const stored = (await outbox.events(handleOf())).filter(({ no }) => no.startsWith(`["${name}"`));
  await db.rollback();
  assert.deepEqual(stored.map(({ no }) => no), [event.no, next.no]);
  for (const { aggregate, topic, json, headers } of stored) {
    assert.deepEqual([aggregate, topic, headers], [event.aggregate, event.topic, event.headers]);
    assert.deepEqual(JSON.parse(json), JSON.parse(event.data.text));
    assert.match(json, /9007199254740993/);
  }
}

async function assertRefused(outbox, handleOf) {
  const event = paid({ no: "refused" });
  await assert.rejects(async () => outbox.append(handleOf(), event), NO_TRANSACTION);
  await assert.rejects(async () => outbox.appendAll(handleOf(), [{ ...event, delayMs: 1 }, event]), NO_TRANSACTION);
  await assert.rejects(async () => outbox.consumeOnce(handleOf(), "billing", "refused"), NO_TRANSACTION);
}

async function refusesWhatIsNoTransaction(db, outbox) {
  const { root, via } = db.orm;
  await assertRefused(outbox, () => via(root));
  await assertRefused(outbox, () => via(undefined));
  await assert.rejects(async () => outbox.append(root, paid({ no: "refused" })), TypeError);
  for (const end of [db.commit, db.rollback]) {
    await db.begin();
    const { current, handle } = db;
    await end();
    await assertRefused(outbox, () => handle);
    await assertRefused(outbox, () => via(current));
  }
}

async function takesCallsAtOnce(name, db, outbox) {
  await db.begin();
  const calls = [1, 1, 2, 2, 3].map((no) => outbox.consumeOnce(db.handle, name, String(no)));
  assert.equal((await Promise.all(calls)).filter(Boolean).length, 3);
  await db.rollback();
}

async function followsSavepoints(name, db, outbox) {
  const event = paid({ no: `nested ${name}` });
  await db.begin();
  await assert.rejects(db.orm.nest(db.current, async (inner) => {
    assert.equal((await outbox.append(db.orm.via(inner), event)).status, "inserted");
    throw new Error("declined");
  }), /declined/);
  assert.equal((await outbox.append(db.handle, event)).status, "inserted");
  await db.rollback();
}

/** InnoDB rolls back the transaction that has written less, whichever of the two closes the circle. */
async function seesADeadlock(db, other, outbox) {
  const insert = (on, ...ids) => on.run(`INSERT INTO locks VALUES (${ids.join("), (")})`);
  await db.begin();
  await other.begin();
  await insert(db, 1);
  await insert(other, ...Array.from({ length: 50 }, (_, index) => index + 2));
  await Promise.all([assert.rejects(insert(db, 2)), insert(other, 1)]);
  await other.rollback();
  try {
    await assert.rejects(outbox.consumeOnce(db.handle, "billing", "refused"), NO_TRANSACTION);
    await assertRefused(outbox, () => db.handle);
  } finally {
    await db.rollback();
  }
}

async function keepsFewStatements(db, outbox, countOf) {
  await db.begin();
  const before = await countOf();
  for (let size = 2; size < 20; size++) {
    await outbox.appendAll(db.handle, Array.from({ length: size }, (_, place) => paid({ no: `${size}.${place}` })));
  }
  const count = (await countOf()) - before;
  await db.rollback();
  // Eight lists, and the statement that locks their aggregate.
  assert.ok(count > 0 && count <= 9, `${count} more statements are prepared`);
}

const RECIPES = {
  knex: (trx) => async (sql, values) => (await trx.raw(sql.replace(/\$\d+/g, "?"), values)).wrapped,
  kysely: (trx) => (sql, values) => trx.executeQuery(CompiledQuery.raw(sql, values)),
};

async function checkOrm(name, db, { outbox, dialect, open }, check) {
  await check(`${name} commits and rolls back`, () => commitsAndRollsBack(name, db, outbox));
  await check(`${name} refuses what is no transaction`, () => refusesWhatIsNoTransaction(db, outbox));
  await check(`${name} takes calls at once`, () => takesCallsAtOnce(name, db, outbox));
  if (db.orm.nest) await check(`${name} follows savepoints`, () => followsSavepoints(name, db, outbox));
  if (name in RECIPES) {
    await check(`${name} as a function`, () =>
      commitsAndRollsBack(`${name} recipe`, db, outbox, () => RECIPES[name](db.current)));
  }
  if (dialect === "mysql" && name !== "prisma") {
    await check(`${name} sees a deadlock`, async () => seesADeadlock(db, await open(), outbox));
  }
}

async function checkPostgres({ url, outbox, open }, check) {
  await check("postgres.js as a function encodes the payload once", async () => {
    const sql = (await import("postgres3")).default(url);
    const recipe = (tx) => (text, values) =>
      tx.unsafe(text, values).then((result) => (text.startsWith("SELECT") ? result : result.count));
    const stored = await sql.begin(async (tx) => {
      await outbox.append(recipe(tx), paid({ no: "once" }));
      await outbox.appendAll(recipe(tx), [paid({ no: "once a" }), paid({ no: "once b" })]);
      return tx`SELECT event_payload::text AS json FROM biz_outbox_event WHERE event_no LIKE 'once%'`;
    }).finally(() => sql.end());
    assert.deepEqual(stored.map(({ json }) => json), Array(3).fill('{"cents":5990}'));
  });
  await check("pg keeps few lists prepared", async () => {
    const db = await open();
    await keepsFewStatements(db, outbox, async () => (await db.run("SELECT FROM pg_prepared_statements")).length);
  });
}

async function checkMysql({ outbox, open }, check) {
  await check("mysql2 sees a deadlock", async () => seesADeadlock(await open(), await open(), outbox));
  for (const name of ["mysql2", "sequelize"]) {
    await check(`${name} keeps few lists prepared`, async () => {
      const db = await open(name);
      await keepsFewStatements(db, outbox, async () => {
        const sql = "SHOW SESSION STATUS WHERE Variable_name IN ('Com_stmt_close', 'Com_stmt_prepare')";
        const [closed, prepared] = (await db.run(sql)).flat();
        return prepared.Value - closed.Value;
      });
    });
  }
}

async function checkSpecialCases(orms, { outbox, dialect }, check) {
  await check("Kysely logs no error for a new event", async () => {
    const { orm } = orms.get("kysely");
    orm.errors.length = 0;
    await orm.transact((trx) => outbox.append(orm.via(trx), paid({ no: "quiet" })));
    assert.deepEqual(orm.errors, []);
  });
  await check("Sequelize's afterCommit is too late", () => orms.get("sequelize").orm.transact(async (t) => {
    t.afterCommit(() => assertRefused(outbox, () => viaSequelize(t)));
  }));
  await check("TypeORM's QueryRunner needs a transaction", async () => {
    const source = orms.get("typeorm").orm.source;
    const runner = source.createQueryRunner();
    await assertRefused(outbox, () => viaTypeOrm(source));
    await assertRefused(outbox, () => viaTypeOrm(runner));
    await runner.startTransaction();
    assert.equal((await outbox.append(viaTypeOrm(runner), paid({ no: "runner" }))).status, "inserted");
    await runner.rollbackTransaction();
    await runner.release();
  });
  if (dialect !== "sqlite") return;
  await check("Drizzle's own transaction is synchronous", () => {
    const { root, via } = orms.get("drizzle").orm;
    assert.deepEqual(root.transaction((tx) => outbox.append(via(tx), paid({ no: "sync" }))), { status: "inserted" });
  });
}

onEachDatabase(async (database, check) => {
  const { dialect, kind, open, outbox } = database;
  const plain = await open();
  await plain.run("CREATE TABLE locks (id integer PRIMARY KEY)");
  const orms = new Map();
  for (const name of [...DRIVERS[dialect], ...MORE_DRIVERS[kind]]) if (name in ORMS) orms.set(name, await open(name));
  for (const [name, db] of orms) await checkOrm(name, db, database, check);
  await checkSpecialCases(orms, database, check);
  if (dialect !== "sqlite") await (dialect === "mysql" ? checkMysql : checkPostgres)(database, check);

  await check("no refused call has written", async () => {
    for (const table of ["biz_outbox_event", "biz_event_inbox"]) {
      assert.equal((await plain.run(`SELECT 1 FROM ${table} WHERE event_no = 'refused'`)).length, 0);
    }
  });
  await plain.run("DROP TABLE biz_event_inbox");
  for (const [name, { orm }] of orms) {
    await check(`${name} names a missing table`, () =>
      assert.rejects(orm.transact(async (on) => outbox.consumeOnce(orm.via(on), "a", "b")), { code: "no_tables" }));
  }
});
