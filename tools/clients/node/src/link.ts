// Runs the steps on an asynchronous driver or ORM.
import { explained, noTransaction } from "./errors";
import { type Dialect, type Statement, unmarked } from "./sql";
import { IN_TRANSACTION, type Steps } from "./steps";

/** What the package needs of a driver's connection or an ORM's transaction. */
export interface Link {
  /** Returns what a `Query` returns. `prepare` allows the server to keep the statement. */
  run(statement: Statement, prepare: boolean): unknown;
  /** Whether the ORM takes this for an open transaction. The server may have ended it, as MySQL does at a deadlock. */
  isTransaction?(): boolean;
  /** Returns the driver's connection, which knows the server's view. */
  connection?(): unknown;
  /** Asks the server whether a transaction is open, where the driver's connection is out of reach. */
  askServer?(dialect: Dialect): Promise<boolean>;
  /** Recognises the error with which the ORM or the server refuses a transaction that has ended. */
  hasEnded?(error: { code?: unknown; message?: unknown }): boolean;
}

/** An ORM's transaction, as `viaKnex` and the other adapters return it. */
export class Adapter {
  /** The link is no part of the package's interface. */
  constructor(readonly link: Link) {}
}

export const command = (sql: string): Statement => ({ sql, values: [], columns: [], size: 1 });

const MAX_VARYING = 8;
const prepared = new WeakMap<object, { byText: Map<string, unknown>; varying: number }>();

/** Returns what a connection keeps for a statement, or nothing if it keeps too many lists of other lengths already. */
export function kept<Kept>(connection: object, { sql, size }: Statement, make: () => Kept): Kept | undefined {
  let statements = prepared.get(connection);
  if (!statements) prepared.set(connection, (statements = { byText: new Map(), varying: 0 }));
  let found = statements.byText.get(sql) as Kept | undefined;
  if (found === undefined && !(size > 1 && statements.varying === MAX_VARYING)) {
    statements.byText.set(sql, (found = make()));
    if (size > 1) statements.varying++;
  }
  return found;
}

/** The members of all drivers' connections that tell the state of a transaction. */
interface Connection {
  /** better-sqlite3 */
  inTransaction?: unknown;
  /** Recent versions of pg */
  getTransactionStatus?(): string | null;
  /** Recent versions of mysql2, and the driver `mariadb` */
  serverStatus?: number;
  info?: { status?: number };
  /** The wire under a client of pg, or the connection under one of mysql2/promise */
  connection?: Connection;
  on?(event: "readyForQuery", listener: (message: { status: string }) => void): unknown;
  unprepare?(statement: string | object): unknown;
}

export async function runAsync<Result>(link: Link, dialect: Dialect, prepare: boolean, steps: Steps<Result>) {
  let step = steps.next();
  for (let hasRun = false; !step.done; hasRun = true) {
    const { value } = step;
    let answer: unknown;
    try {
      if (value === IN_TRANSACTION) answer = await inTransaction(link, dialect, hasRun);
      else if (dialect === "mysql" && value.size > 1) answer = answerOf(value, await runMysqlList(link, value));
      else answer = answerOf(value, await link.run(value, prepare));
    } catch (error) {
      step = steps.throw(link.hasEnded?.(error ?? {}) ? noTransaction({ cause: error }) : explained(error));
      continue;
    }
    step = steps.next(answer);
  }
  return step.value;
}

/** mysql2 would keep 16,000 statements a connection, which is about all that the server has for everyone. */
async function runMysqlList(link: Link, statement: Statement): Promise<unknown> {
  const outer = (await link.connection?.()) as Connection | undefined;
  const connection = outer?.connection ?? outer;
  try {
    return await link.run(statement, true);
  } finally {
    if (connection?.unprepare && !kept(connection, statement, () => true)) {
      connection.unprepare(statement.sql);
      connection.unprepare({ sql: statement.sql, rowsAsArray: false, nestTables: false });
    }
  }
}

const MYSQL_IN_TRANSACTION = 1;
const MYSQL_AUTOCOMMIT = 2;
const postgresStatuses = new WeakMap<Connection, string>();

async function inTransaction(link: Link, dialect: Dialect, hasRun: boolean): Promise<boolean> {
  const connection = (await link.connection?.()) as Connection | undefined;
  if (!connection) return link.askServer?.(dialect) ?? true;
  if (dialect === "sqlite") return connection.inTransaction !== false;
  if (dialect === "postgres") {
    return (connection.getTransactionStatus?.() ?? (await oldPgStatus(link, connection.connection))) !== "I";
  }
  const lastStatus = () => (connection.connection ?? connection).serverStatus ?? connection.info?.status;
  // The status of an answer from before this call may predate a deadlock.
  let status = hasRun ? lastStatus() : undefined;
  if (status === undefined) {
    const [answer] = [await link.run(command("DO 0"), false)].flat() as [Connection | undefined];
    status = answer?.serverStatus ?? lastStatus() ?? MYSQL_IN_TRANSACTION;
  }
  return (status & MYSQL_IN_TRANSACTION) !== 0 || (status & MYSQL_AUTOCOMMIT) === 0;
}

/** Older versions of pg forget the status that ends each answer, so the package listens for it. */
async function oldPgStatus(link: Link, wire: Connection | undefined): Promise<string | undefined> {
  if (!wire?.on) return undefined;
  if (postgresStatuses.get(wire) === undefined) {
    postgresStatuses.set(wire, "");
    wire.on("readyForQuery", ({ status }) => postgresStatuses.set(wire, status));
  }
  if (!postgresStatuses.get(wire)) await link.run(command("SELECT 1"), false);
  return postgresStatuses.get(wire);
}

/** Takes the rows or the count from a result. A guess here could make a consumer skip an event, so it makes none. */
function answerOf(statement: Statement, result: unknown): unknown {
  const first: unknown = Array.isArray(result) ? result[0] : undefined;
  const isMysqlPair = Array.isArray(first) || (first as { affectedRows?: number } | null)?.affectedRows !== undefined;
  const inner = isMysqlPair ? first : result;
  const members = (inner ?? {}) as Record<string, unknown>;
  const rows = members.rows ?? inner;
  if (statement.columns.length > 0 && Array.isArray(rows) && !Array.isArray(rows[0])) {
    // If a list was written whole, its rows say no more than their count.
    const isWritten = statement.sql.startsWith("INSERT") && rows.length === statement.size;
    return isWritten ? rows.length : unmarked(statement, rows);
  }
  if (statement.columns.length > 0 && !statement.sql.startsWith("INSERT")) {
    throw new TypeError("the query function must return the rows of a SELECT as an array of objects");
  }
  const count = members.rowCount ?? members.affectedRows ?? members.changes ?? members.numAffectedRows ??
    members.rowsAffected ?? inner;
  if (typeof count === "number" || typeof count === "bigint") return Number(count);
  throw new TypeError("the query function must return the number of rows that an INSERT or UPDATE changed");
}
