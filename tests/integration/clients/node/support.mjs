import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import Database from "better-sqlite3";
import { schemaStatements } from "waybill";
import { connect, dialectOf, kindOf, NATIVE, OUTBOXES } from "./connections.mjs";

export const paid = (members) =>
  ({ no: "paid-1", aggregate: ["ORDER", 1], type: "ORDER_PAID", data: { cents: 5990 }, ...members });

export function required(name) {
  assert.ok(process.env[name], `${name} is not set; tools/test sets it`);
  return process.env[name];
}

/** Returns a database in memory, with the tables and an open transaction. */
export function inMemory() {
  const db = new Database(":memory:");
  for (const statement of schemaStatements("sqlite")) db.exec(statement);
  return db.exec("BEGIN");
}

export async function inFolder(work) {
  const folder = mkdtempSync(join(tmpdir(), "waybill-node."));
  try {
    return await work(folder);
  } finally {
    rmSync(folder, { recursive: true });
  }
}

async function withTables(url, work, firstDriver) {
  const dialect = dialectOf(url);
  const opened = [];
  const open = async (driver = NATIVE[dialect], options = {}) => {
    opened.push(await connect(driver, url, options));
    return opened.at(-1);
  };
  try {
    const first = await open(firstDriver);
    const kind = await kindOf(url);
    for (const statement of schemaStatements(kind)) await first.run(statement);
    await work({ url, dialect, kind, open, outbox: OUTBOXES[dialect]() });
  } finally {
    for (const connection of opened) await connection.close();
  }
}

/** Runs `work` on a new database with Waybill's tables. `server` is a URL, or `sqlite:` for a file. */
export async function withDatabase(server, work, sqliteDriver) {
  if (server === "sqlite:") return inFolder((folder) => withTables(`sqlite:${folder}/orders.db`, work, sqliteDriver));
  const name = `waybill_node_${randomUUID().slice(0, 8)}`;
  const admin = await connect(NATIVE[dialectOf(server)], server);
  try {
    await admin.run(`CREATE DATABASE ${name}`);
    await withTables(new URL(`/${name}`, server).href, work);
  } finally {
    await admin.run(`DROP DATABASE IF EXISTS ${name}${dialectOf(server) === "postgres" ? " WITH (FORCE)" : ""}`);
    await admin.close();
  }
}

/** Makes a test for each database. `define` gets that database, and a function that runs one named check. */
export function onEachDatabase(define) {
  const servers = ["sqlite:", ...required("WAYBILL_TEST_MYSQL").trim().split(/\s+/), required("WAYBILL_TEST_POSTGRES")];
  for (const [index, server] of servers.entries()) {
    test(`database ${index + 1} of ${servers.length}`, (t) => withDatabase(server, (database) =>
      define(database, (name, work) => t.test(`${database.kind}: ${name}`, () => work(database)))));
  }
}
