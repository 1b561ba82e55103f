import { appendAll } from "./append";
import { cancel, reschedule } from "./change";
import { functionLink, mysqlLink, postgresLink, runSync } from "./drivers";
import type { MysqlConnection, PostgresClient, Query, SqliteDatabase } from "./drivers";
import { noTransaction } from "./errors";
import type { AppendResult, ChangeResult, DueTime, EventDraft, EventId, EventIdentity, StoredEvent } from "./event";
import { Adapter, type Link, runAsync } from "./link";
import type { Dialect } from "./sql";
import { consumeOnce, events, type Steps } from "./steps";
import { requiredText, type Settings } from "./validate";

export interface OutboxOptions {
  /** The source of events that name none. The default is `waybill`. */
  source?: string | undefined;
  /** The size of the largest payload, in bytes. The default is 1 MiB. */
  maxPayload?: number | undefined;
  /** Makes the id of each event that has none, such as a Snowflake id. By default the table makes them. */
  nextId?: (() => EventId) | undefined;
  /**
   * Whether `append` locks its aggregates until the transaction ends, so that their events are in commit order. It does
   * by default, and so waits for any other transaction that has appended to one of them.
   */
  lockAggregates?: boolean | undefined;
}

export interface PostgresOptions extends OutboxOptions {
  /** Whether statements stay prepared, as they do by default. Turn it off behind a pooler that loses them. */
  prepare?: boolean | undefined;
}

/** An ORM's transaction: the result of an adapter such as `viaKnex`, or a function of your own. */
type Orm = Adapter | Query;

/** Writes on the connection that each call is given, and never begins or ends a transaction. One serves a process. */
export interface Outbox<Connection> {
  /**
   * Appends an event in the open transaction. A repeat of a stored event is a result, not an error.
   * @throws EventConflictError if another event has the number. The transaction is still usable.
   * @throws InvalidEventError before anything is written.
   * @throws WaybillError if the tables are missing, or if the driver knows that no transaction is open.
   */
  append(transaction: Connection | Orm, event: EventDraft): Promise<AppendResult>;
  /**
   * Records an event in the inbox, in the open transaction. Returns true the first time: do the work only then.
   * Pass a received event, or `{ no, origin }`. A number alone stands for its events in all stores.
   */
  consumeOnce(transaction: Connection | Orm, consumer: string, event: EventIdentity | string): Promise<boolean>;
  /** Lists the whole outbox table in order, without the archive, for tests. */
  events(connection: Connection | Orm): Promise<StoredEvent[]>;
}

/** An {@link Outbox} that also takes lists, and changes delayed events. */
export interface ListOutbox<Connection> extends Outbox<Connection> {
  /**
   * Validates all events, appends them in order, and answers for each as `append` would. The first conflict is thrown
   * when all other events are written. Roll back after an error of the database, which may leave a part written.
   */
  appendAll(transaction: Connection | Orm, events: Iterable<EventDraft>): Promise<AppendResult[]>;
  /** Cancels an event that is not due yet, in the open transaction. Cancelling it again is `done` too. */
  cancel(transaction: Connection | Orm, no: string): Promise<ChangeResult>;
  /** Gives an event that is not due yet another time, in the open transaction. */
  reschedule(transaction: Connection | Orm, no: string, time: DueTime): Promise<ChangeResult>;
}

/** An {@link Outbox} that is synchronous on a database of better-sqlite3, and asynchronous on an ORM. */
export interface SqliteOutbox {
  append(db: SqliteDatabase, event: EventDraft): AppendResult;
  append(transaction: Orm, event: EventDraft): Promise<AppendResult>;
  consumeOnce(db: SqliteDatabase, consumer: string, event: EventIdentity | string): boolean;
  consumeOnce(transaction: Orm, consumer: string, event: EventIdentity | string): Promise<boolean>;
  events(db: SqliteDatabase): StoredEvent[];
  events(connection: Orm): Promise<StoredEvent[]>;
}

/** A {@link SqliteOutbox} that has the further methods of a {@link ListOutbox}. */
export interface SqliteListOutbox extends SqliteOutbox {
  appendAll(db: SqliteDatabase, events: Iterable<EventDraft>): AppendResult[];
  appendAll(transaction: Orm, events: Iterable<EventDraft>): Promise<AppendResult[]>;
  cancel(db: SqliteDatabase, no: string): ChangeResult;
  cancel(transaction: Orm, no: string): Promise<ChangeResult>;
  reschedule(db: SqliteDatabase, no: string, time: DueTime): ChangeResult;
  reschedule(transaction: Orm, no: string, time: DueTime): Promise<ChangeResult>;
}

export function sqliteOutbox(options: OutboxOptions = {}): SqliteListOutbox {
  return outbox<SqliteDatabase>("sqlite", options, false, runSync) as SqliteListOutbox;
}

/** Returns an outbox for MySQL and MariaDB. */
export function mysqlOutbox(options: OutboxOptions = {}): ListOutbox<MysqlConnection> {
  const onDriver = async (on: MysqlConnection, steps: Steps<unknown>) => runAsync(mysqlLink(on), "mysql", true, steps);
  return outbox("mysql", options, true, onDriver) as ListOutbox<MysqlConnection>;
}

export function postgresOutbox({ prepare = true, ...options }: PostgresOptions = {}): ListOutbox<PostgresClient> {
  const onDriver = async (on: PostgresClient, steps: Steps<unknown>) =>
    runAsync(postgresLink(on), "postgres", prepare, steps);
  return outbox("postgres", options, prepare, onDriver) as ListOutbox<PostgresClient>;
}

function settingsOf(options: OutboxOptions): Settings {
  const { source = "waybill", maxPayload = 1024 * 1024, nextId, lockAggregates = true } = options;
  if (!Number.isSafeInteger(maxPayload) || maxPayload < 1) {
    throw new RangeError("maxPayload must be a positive integer");
  }
  if (nextId !== undefined && typeof nextId !== "function") throw new TypeError("nextId must be a function");
  if (typeof lockAggregates !== "boolean") throw new TypeError("lockAggregates must be true or false");
  return { source: requiredText("event_source", source), maxPayload, nextId, lockAggregates, hasMetRounding: false };
}

function outbox<Connection>(
  dialect: Dialect,
  options: OutboxOptions,
  prepare: boolean,
  onDriver: (connection: Connection, steps: Steps<unknown>) => unknown,
) {
  const settings = settingsOf(options);
  function run(on: Connection | Orm, steps: Steps<unknown>, writes = true): unknown {
    if (!(on instanceof Adapter) && typeof on !== "function") return onDriver(on, steps);
    const link: Link = on instanceof Adapter ? on.link : functionLink(on as Query);
    // No statement may go to the root client, which could wait for the very connection that the caller holds.
    if (writes && link.isTransaction?.() === false) return Promise.reject(noTransaction());
    return runAsync(link, dialect, prepare, steps);
  }
  function* append(event: EventDraft): Steps<unknown> {
    return (yield* appendAll(dialect, [event], settings))[0];
  }
  return {
    append: (on: Connection | Orm, event: EventDraft) => run(on, append(event)),
    appendAll: (on: Connection | Orm, list: Iterable<EventDraft>) => run(on, appendAll(dialect, list, settings)),
    cancel: (on: Connection | Orm, no: string) => run(on, cancel(dialect, no)),
    reschedule: (on: Connection | Orm, no: string, time: DueTime) => run(on, reschedule(dialect, no, time)),
    consumeOnce: (on: Connection | Orm, consumer: string, event: EventIdentity | string) =>
      run(on, consumeOnce(dialect, consumer, event)),
    events: (on: Connection | Orm) => run(on, events(dialect), false),
  };
}
