// Runs the steps on each driver. The types name only what is used, so that they need none of the drivers' own.
import { createHash } from "node:crypto";
import { explained, WaybillError } from "./errors";
import { kept, type Link } from "./link";
import { type Statement, unmarked, type Values } from "./sql";
import { IN_TRANSACTION, type Steps } from "./steps";

interface SqliteStatement {
  run(...values: unknown[]): { changes: number };
  all(...values: unknown[]): unknown[];
}

/** A `Database` of better-sqlite3. */
export interface SqliteDatabase {
  readonly inTransaction: boolean;
  prepare(sql: string): SqliteStatement;
  pragma(source: string): unknown;
}

/** A connection of `mysql2/promise`. A pool is refused, because it is no transaction. */
export interface MysqlConnection {
  execute(sql: string, values: Values): Promise<unknown[]>;
  execute(options: { sql: string; values: Values; rowsAsArray: boolean; nestTables: boolean }): Promise<unknown[]>;
  query(sql: string): Promise<unknown[]>;
  getConnection?: never;
}

/** A client of `pg`. A pool is refused, because it is no transaction. */
export interface PostgresClient {
  query(config: { text: string; values: Values; name?: string }): Promise<unknown>;
  getTransactionStatus?(): string | null;
  idleCount?: never;
}

/**
 * Runs a statement in an ORM's transaction. Placeholders are `?`, or `$1` onwards on PostgreSQL; each occurs once, in
 * order. Returns the result of the driver, Knex or Kysely as it is; or else the rows of a SELECT or a RETURNING as an
 * array of objects, and the number of rows that another INSERT or an UPDATE changed.
 */
export type Query = (sql: string, values: Values) => unknown;

function runOnSqlite(db: SqliteDatabase, statement: Statement): unknown {
  const { sql, values, columns } = statement;
  const prepared = kept(db, statement, () => db.prepare(sql)) ?? db.prepare(sql);
  return columns.length === 0 ? prepared.run(values).changes : unmarked(statement, prepared.all(values));
}

export function runSync<Result>(db: SqliteDatabase, steps: Steps<Result>): Result {
  if (typeof db.pragma !== "function") throw wrongConnection("a Database of better-sqlite3");
  let step = steps.next();
  while (!step.done) {
    let answer: unknown;
    try {
      answer = step.value === IN_TRANSACTION ? db.inTransaction : runOnSqlite(db, step.value);
    } catch (error) {
      step = steps.throw(explained(error));
      continue;
    }
    step = steps.next(answer);
  }
  return step.value;
}

function wrongConnection(wanted: string): TypeError {
  return new TypeError(`expected ${wanted}; for an ORM's transaction, wrap it in its adapter, such as viaKnex()`);
}

function poolRefused(call: string): WaybillError {
  return new WaybillError("no_transaction", `a pool is no transaction; begin one on the connection of pool.${call}()`);
}

export function functionLink(query: Query): Link {
  return {
    run({ sql, values }) {
      // The objects of Knex and postgres.js are functions too, and would take the statement for a name.
      if ("raw" in query || "unsafe" in query) throw wrongConnection("a function (sql, values)");
      return query(sql, values);
    },
  };
}

export function mysqlLink(connection: MysqlConnection): Link {
  if ("getConnection" in connection) throw poolRefused("getConnection");
  const isDrizzle = "selectDistinct" in connection;
  if (typeof connection.execute !== "function" || "promise" in connection || isDrizzle) {
    throw wrongConnection("a connection of mysql2/promise");
  }
  const { config } = connection as { config?: { rowsAsArray?: unknown; nestTables?: unknown } };
  return {
    connection: () => connection,
    run({ sql, values, columns }) {
      if (columns.length === 0) return values.length === 0 ? connection.query(sql) : connection.execute(sql, values);
      // The form with options is slower, so it serves only connections that would shape the rows differently.
      if (!config?.rowsAsArray && !config?.nestTables) return connection.execute(sql, values);
      return connection.execute({ sql, values, rowsAsArray: false, nestTables: false });
    },
  };
}

export function postgresLink(client: PostgresClient): Link {
  if ("idleCount" in client) throw poolRefused("connect");
  // The objects of TypeORM and Sequelize have a `query` too, and would write before their result is refused.
  const isOrm = "@instanceof" in client || "getQueryInterface" in client;
  if (typeof client.query !== "function" || isOrm) throw wrongConnection("a client of pg");
  return {
    connection: () => client,
    run(statement, prepare) {
      // The name comes from the text, so that two versions of the package can share a client.
      const nameOf = () => `waybill_${createHash("sha256").update(statement.sql).digest("hex").slice(0, 16)}`;
      const name = prepare ? kept(client, statement, nameOf) : undefined;
      return client.query({ text: statement.sql, values: statement.values, name });
    },
  };
}
