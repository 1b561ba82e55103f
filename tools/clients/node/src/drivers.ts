// Runs the steps on each driver. The types name only what is used, so that they need none of the drivers' own.
import { explained, WaybillError } from "./errors";
import { IN_TRANSACTION, type Statement, type Steps } from "./steps";

type Values = (string | null)[];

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
 * order. It returns the result of the driver, Knex or Kysely as it is. Otherwise it returns the rows of a SELECT as an
 * array of objects, and the number of rows that an INSERT changed.
 */
export type Query = (sql: string, values: Values) => unknown;

/** What one call of the package needs of an asynchronous driver. */
export interface Session {
  run(statement: Statement): unknown;
  inTransaction(): boolean | Promise<boolean>;
}

const prepared = new WeakMap<SqliteDatabase, Map<string, SqliteStatement>>();

function runOnSqlite(db: SqliteDatabase, { sql, values, writes }: Statement): unknown {
  let statements = prepared.get(db);
  if (!statements) prepared.set(db, (statements = new Map<string, SqliteStatement>()));
  let statement = statements.get(sql);
  if (!statement) statements.set(sql, (statement = db.prepare(sql)));
  return writes ? statement.run(...values).changes : statement.all(...values);
}

export function runSync<Result>(db: SqliteDatabase, steps: Steps<Result>): Result {
  if (typeof db.pragma !== "function") throw wrongConnection("a Database of better-sqlite3");
  let step = steps.next();
  while (!step.done) {
    let answer: unknown;
    try {
      answer = step.value === IN_TRANSACTION ? db.inTransaction : runOnSqlite(db, step.value);
    } catch (error) {
      throw explained(error);
    }
    step = steps.next(answer);
  }
  return step.value;
}

export async function runAsync<Result>(session: Session, steps: Steps<Result>): Promise<Result> {
  let step = steps.next();
  while (!step.done) {
    const { value } = step;
    let answer: unknown;
    try {
      answer = value === IN_TRANSACTION ? await session.inTransaction() : answerOf(value, await session.run(value));
    } catch (error) {
      step = steps.throw(explained(error));
      continue;
    }
    step = steps.next(answer);
  }
  return step.value;
}

/** Takes the rows or the count from a result. A guess here could make a consumer skip an event, so it makes none. */
function answerOf({ writes }: Statement, result: unknown): unknown {
  const first: unknown = Array.isArray(result) ? result[0] : undefined;
  const isMysqlPair = Array.isArray(first) || (first as { affectedRows?: number } | null)?.affectedRows !== undefined;
  const inner = isMysqlPair ? first : result;
  const members = (inner ?? {}) as Record<string, unknown>;
  if (writes) {
    const count = members.rowCount ?? members.affectedRows ?? members.changes ?? members.numAffectedRows ?? inner;
    if (typeof count === "number" || typeof count === "bigint") return Number(count);
    throw new TypeError("the query function must return the number of rows that an INSERT changed");
  }
  const rows = members.rows ?? inner;
  if (Array.isArray(rows) && !Array.isArray(rows[0])) return rows;
  throw new TypeError("the query function must return the rows of a SELECT as an array of objects");
}

function wrongConnection(wanted: string): TypeError {
  return new TypeError(`expected ${wanted}, or a function (sql, values) that runs a statement in the transaction`);
}

function poolRefused(call: string): WaybillError {
  return new WaybillError("no_transaction", `a pool is no transaction; begin one on the connection of pool.${call}()`);
}

export function functionSession(query: Query): Session {
  return {
    run({ sql, values }) {
      // Knex's objects are functions too, and would take the statement for the name of a table.
      if ("raw" in query) throw new TypeError("this is a query builder; wrap it in a function (sql, values)");
      return query(sql, values);
    },
    inTransaction: () => true,
  };
}

const MYSQL_IN_TRANSACTION = 1;
const MYSQL_AUTOCOMMIT = 2;

export function mysqlSession(connection: MysqlConnection): Session {
  if ("getConnection" in connection) throw poolRefused("getConnection");
  if (typeof connection.execute !== "function" || "promise" in connection) {
    throw wrongConnection("a connection of mysql2/promise");
  }
  type Status = { serverStatus?: number } | undefined;
  const { config } = connection as { config?: { rowsAsArray?: unknown; nestTables?: unknown } };
  let hasRun = false;
  return {
    run({ sql, values }) {
      hasRun = true;
      // The form with options is slower, so it serves only connections that would shape the rows differently.
      if (!config?.rowsAsArray && !config?.nestTables) return connection.execute(sql, values);
      return connection.execute({ sql, values, rowsAsArray: false, nestTables: false });
    },
    async inTransaction() {
      // Recent versions keep the status of the last answer. One from before this call may predate a deadlock.
      const kept = hasRun ? (connection as { connection?: Status }).connection?.serverStatus : undefined;
      const status = kept ?? ((await connection.query("DO 0"))[0] as Status)?.serverStatus ?? 0;
      return (status & MYSQL_IN_TRANSACTION) !== 0 || (status & MYSQL_AUTOCOMMIT) === 0;
    },
  };
}

const statementNames = new Map<string, string>();

/** The name comes from the text, so that two versions of the package can share a client. */
function statementName(sql: string): string {
  let name = statementNames.get(sql);
  if (!name) {
    const hash = [...sql].reduce((sum, character) => (Math.imul(sum, 31) + character.charCodeAt(0)) >>> 0, 0);
    statementNames.set(sql, (name = `waybill_${hash}`));
  }
  return name;
}

export function postgresSession(client: PostgresClient, prepare: boolean): Session {
  if ("idleCount" in client) throw poolRefused("connect");
  if (typeof client.query !== "function") throw wrongConnection("a client of pg");
  return {
    run: ({ sql, values }) => client.query({ text: sql, values, name: prepare ? statementName(sql) : undefined }),
    inTransaction: () => client.getTransactionStatus?.() !== "I",
  };
}
