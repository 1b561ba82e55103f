import { functionSession, mysqlSession, postgresSession, runAsync, runSync } from "./drivers";
import type { MysqlConnection, PostgresClient, Query, Session, SqliteDatabase } from "./drivers";
import type { AppendResult, NewEvent, StoredEvent } from "./event";
import { append, consumeOnce, type Dialect, events, type Steps } from "./steps";
import { requiredText, type Settings } from "./validate";

export interface OutboxOptions {
  /** The source of events that name none. The default is `waybill`. */
  source?: string | undefined;
  /** The size of the largest payload, in bytes. The default is 1 MiB. */
  maxPayload?: number | undefined;
}

export interface PostgresOptions extends OutboxOptions {
  /** Whether pg keeps statements prepared, as it does by default. Turn it off behind a pooler that loses them. */
  prepare?: boolean | undefined;
}

/** Writes on the connection that each call is given, and never begins or ends a transaction. One serves a process. */
export interface Outbox<Connection> {
  /**
   * Appends an event in the open transaction. A duplicate or a conflict is a result, not an error.
   * @throws InvalidEventError before anything is written.
   * @throws WaybillError if the tables are missing, or if the driver knows that no transaction is open.
   */
  append(transaction: Connection | Query, event: NewEvent): Promise<AppendResult>;
  /** Records an event in the inbox, in the open transaction. Returns true the first time: do the work only then. */
  consumeOnce(transaction: Connection | Query, consumer: string, eventNo: string): Promise<boolean>;
  /** Lists the whole outbox table in order, without the archive. It is meant for tests. */
  events(connection: Connection | Query): Promise<StoredEvent[]>;
}

/** An {@link Outbox} that is synchronous on a database of better-sqlite3, and asynchronous on a function. */
export interface SqliteOutbox {
  append(db: SqliteDatabase, event: NewEvent): AppendResult;
  append(transaction: Query, event: NewEvent): Promise<AppendResult>;
  consumeOnce(db: SqliteDatabase, consumer: string, eventNo: string): boolean;
  consumeOnce(transaction: Query, consumer: string, eventNo: string): Promise<boolean>;
  events(db: SqliteDatabase): StoredEvent[];
  events(connection: Query): Promise<StoredEvent[]>;
}

function settingsOf({ source = "waybill", maxPayload = 1024 * 1024 }: OutboxOptions): Settings {
  if (!Number.isSafeInteger(maxPayload) || maxPayload < 1) {
    throw new RangeError("maxPayload must be a positive integer");
  }
  return { source: requiredText("event_source", source), maxPayload };
}

export function sqliteOutbox(options: OutboxOptions = {}): SqliteOutbox {
  const settings = settingsOf(options);
  const run = <Result>(db: SqliteDatabase | Query, steps: Steps<Result>) =>
    typeof db === "function" ? runAsync(functionSession(db), steps) : runSync(db, steps);
  return {
    append: (db: SqliteDatabase | Query, event: NewEvent) => run(db, append("sqlite", event, settings)),
    consumeOnce: (db: SqliteDatabase | Query, consumer: string, eventNo: string) =>
      run(db, consumeOnce("sqlite", consumer, eventNo)),
    events: (db: SqliteDatabase | Query) => run(db, events("sqlite")),
  } as SqliteOutbox;
}

/** Returns an outbox for MySQL and MariaDB. */
export function mysqlOutbox(options: OutboxOptions = {}): Outbox<MysqlConnection> {
  return asyncOutbox("mysql", settingsOf(options), mysqlSession);
}

export function postgresOutbox({ prepare = true, ...options }: PostgresOptions = {}): Outbox<PostgresClient> {
  return asyncOutbox("postgres", settingsOf(options), (client: PostgresClient) => postgresSession(client, prepare));
}

function asyncOutbox<Connection extends object>(
  dialect: Dialect,
  settings: Settings,
  sessionOn: (connection: Connection) => Session,
): Outbox<Connection> {
  const run = async <Result>(on: Connection | Query, steps: Steps<Result>) =>
    runAsync(typeof on === "function" ? functionSession(on) : sessionOn(on), steps);
  return {
    append: (transaction, event) => run(transaction, append(dialect, event, settings)),
    consumeOnce: (transaction, consumer, eventNo) => run(transaction, consumeOnce(dialect, consumer, eventNo)),
    events: (connection) => run(connection, events(dialect)),
  };
}
