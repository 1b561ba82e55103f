// Runs a handler in one transaction with the inbox's record of its event.
import { types } from "node:util";
import { runSync, type SqliteDatabase } from "../drivers";
import { WaybillError } from "../errors";
import { command, runAsync } from "../link";
import type { Dialect } from "../sql";
import { consumeOnce, type Steps } from "../steps";
import { requiredText } from "../validate";
import { type Handler, type HandlerEvent, isPromise } from "./event";
import { type MysqlPool, onMysqlPool, onPostgresPool, type PostgresPool, Transactions } from "./transactions";

/** A consumer's name and its database, for `Handlers.on`. */
export interface Inbox<Transaction> {
  readonly name: string;
  /** This is no part of the package's interface. */
  wrap(handler: (event: HandlerEvent, transaction: Transaction) => unknown): Handler;
}

/** Takes a `Database` of better-sqlite3 or libsql, on which a handler must be synchronous, or an ORM. */
export function sqliteInbox<Transaction>(name: string, orm: Transactions<Transaction>): Inbox<Transaction>;
export function sqliteInbox<Database extends SqliteDatabase>(name: string, db: Database): Inbox<Database>;
export function sqliteInbox(name: string, db: SqliteDatabase | Transactions<unknown>): Inbox<unknown> {
  const inbox = db instanceof Transactions ? asyncInbox("sqlite", name, db) : syncInbox(name, db);
  return { name, wrap: (handler) => inTurn(inbox.wrap(handler)) };
}

/** Takes a pool of `mysql2/promise`, or an ORM such as `onKnex(knex)`. It serves MariaDB too. */
export function mysqlInbox<T>(name: string, db: MysqlPool<T> | Transactions<T>): Inbox<T> {
  return asyncInbox("mysql", name, db instanceof Transactions ? db : onMysqlPool(db));
}

/** Takes a pool of pg, or an ORM such as `onKnex(knex)`. */
export function postgresInbox<T>(name: string, db: PostgresPool<T> | Transactions<T>): Inbox<T> {
  return asyncInbox("postgres", name, db instanceof Transactions ? db : onPostgresPool(db));
}

/**
 * Reads the inbox's row back, because COMMIT reports no error for a transaction that PostgreSQL has aborted, or that
 * MySQL has rolled back at a deadlock. A savepoint can't serve: Prisma 7 would prepare it, which MySQL refuses.
 */
function* checkIntact(dialect: Dialect, consumer: string, eventNo: string): Steps<void> {
  const [first, second] = dialect === "postgres" ? ["$1", "$2"] : ["?", "?"];
  const sql = `SELECT '=' AS mark FROM biz_event_inbox WHERE consumer = ${first} AND event_no = ${second}`;
  let options: { cause: unknown } | undefined;
  try {
    if (((yield { sql, values: [consumer, eventNo], columns: ["mark"], size: 1 }) as object[]).length > 0) return;
  } catch (cause) {
    options = { cause };
  }
  const message = "the handler returned, but its transaction had failed or ended; it must not swallow an SQL error";
  throw new WaybillError("no_transaction", message, options);
}

function asyncInbox<T>(dialect: Dialect, name: string, transactions: Transactions<T>): Inbox<T> {
  return {
    name: requiredText("consumer", name),
    wrap: (handler) => async (event) => {
      async function handleOnce(transaction: T): Promise<void> {
        const link = transactions.linkOf(transaction);
        const run = async (sql: string) => await link.run(command(sql), false);
        try {
          if (!(await runAsync(link, dialect, false, consumeOnce(dialect, name, event.no)))) return;
          // The time may have run out during the wait for a connection or a lock.
          event.signal.throwIfAborted();
          await handler(event, transaction);
          await runAsync(link, dialect, false, checkIntact(dialect, name, event.no));
        } catch (error) {
          // SQLite may have rolled back by itself. The ORM's ROLLBACK would then fail, and Prisma would never begin
          // another transaction. A savepoint begins one if there is none.
          if (dialect === "sqlite" && link.isTransaction?.()) await run("SAVEPOINT waybill_handler").catch(() => {});
          throw error;
        }
      }
      let work: Promise<void> | undefined;
      try {
        await transactions.run((transaction) => (work = handleOnce(transaction)));
      } finally {
        // Knex resolves as soon as a handler calls rollback(), and postgres.js rejects when it loses the connection.
        await work;
      }
    },
  };
}

/** Whatever else the service ran on the connection during an `await` would become part of the transaction. */
function notSynchronous(): TypeError {
  return new TypeError("a handler with an inbox on a Database of SQLite must be synchronous, as its transactions are");
}

function syncInbox(name: string, db: SqliteDatabase): Inbox<unknown> {
  if (typeof db?.pragma !== "function") {
    throw new TypeError("an inbox needs a Database of better-sqlite3, or an ORM such as onKnex(knex)");
  }
  const run = (sql: string) => db.prepare(sql).run();
  function handleOnce(event: HandlerEvent, handler: (event: HandlerEvent, db: unknown) => unknown): void {
    if (!runSync(db, consumeOnce("sqlite", name, event.no))) return;
    const result = handler(event, db);
    // A rejection that nobody handles would end the service. An ORM's query is no Promise, and is left unrun.
    if (types.isPromise(result)) result.catch(() => {});
    if (isPromise(result)) throw notSynchronous();
    runSync(db, checkIntact("sqlite", name, event.no));
  }
  return {
    name: requiredText("consumer", name),
    wrap(handler) {
      if (types.isAsyncFunction(handler)) throw notSynchronous();
      return (event) => {
        event.signal.throwIfAborted();
        run("BEGIN IMMEDIATE");
        try {
          handleOnce(event, handler);
          run("COMMIT");
        } finally {
          if (db.inTransaction) run("ROLLBACK");
        }
      };
    },
  };
}

let lastOnSqlite: Promise<unknown> = Promise.resolve();

/**
 * Lets the process's transactions on SQLite take turns. Two at once would share an ORM's only connection, or the second
 * would block the thread that the first needs to end.
 */
function inTurn(handler: Handler): Handler {
  return (event) => {
    const turn = lastOnSqlite.then(() => handler(event));
    lastOnSqlite = turn.catch(() => {});
    return turn;
  };
}
