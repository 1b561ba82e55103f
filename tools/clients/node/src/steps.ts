// The steps of tools/clients/README.md. They are generators that yield statements and do no I/O, so that the
// synchronous and the asynchronous drivers share them.
import { difference } from "./compare";
import { aboutEvent, driverError, InvalidEventError, WaybillError } from "./errors";
import { type AppendResult, type Content, type NewEvent, type Row, type StoredEvent, storedEvent } from "./event";
import { shapeOf } from "./json";
import { STATEMENTS } from "./sql.generated";
import { type Clock, fromStoredTime, toStoredTime } from "./time";
import { requiredText, type Settings, toRow } from "./validate";

export type Dialect = keyof typeof STATEMENTS;

/** A statement. Its answer is the number of changed rows if it writes, and otherwise its rows. */
export interface Statement {
  sql: string;
  values: (string | null)[];
  writes: boolean;
}

/** Asks whether a transaction is open. The answer is false only if the driver knows that none is. */
export const IN_TRANSACTION = Symbol("in transaction");

export type Steps<Result> = Generator<Statement | typeof IN_TRANSACTION, Result, unknown>;

const MYSQL_DUPLICATE_KEY = 1062;
const MYSQL_INVALID_JSON = 3140;
const MYSQL_JSON_TOO_DEEP = 3157;
const MARIADB_CHECK_FAILED = 4025;
const MAX_ROUNDS = 5;

const read = (sql: string, ...values: string[]): Statement => ({ sql, values, writes: false });

function noTransaction(): WaybillError {
  const advice = "begin one, write your data and the event on its connection, and commit";
  return new WaybillError("no_transaction", `no transaction is open on this connection; ${advice}`);
}

export function* append(dialect: Dialect, event: NewEvent, settings: Settings): Steps<AppendResult> {
  const row = toRow(event, settings);
  const no = row.event_no;
  const when = event.delayMs ?? event.notBefore;
  const due = when == null ? null : toStoredTime(when, yield* clock(dialect));
  const values = [
    no, row.aggregate_type, row.aggregate_id, row.event_type, row.event_version, row.event_source,
    row.publish_channel, row.topic, row.routing_key, row.event_payload, row.event_headers, row.trace_id, row.remark,
    row.max_retry_count, due,
  ];
  if (dialect !== "mysql") values.push(no);
  const insert = { sql: STATEMENTS[dialect].insert, values, writes: true };

  for (let round = 0; round < MAX_ROUNDS; round++) {
    const isTaken = dialect === "mysql" && (yield* look(no));
    // This follows `look`, whose answer brings MySQL's state of the transaction with it.
    if (!(yield IN_TRANSACTION)) throw noTransaction();
    let find: Statement | undefined;
    try {
      if (!isTaken && (yield insert) === 1) return { status: "inserted" };
    } catch (error) {
      if (dialect !== "mysql") throw error;
      if (driverError(error).errno !== MYSQL_DUPLICATE_KEY) throw refusedJson(error, row) ?? error;
      find = read(STATEMENTS.mysql.find_latest, no);
    }
    const [stored] = (yield find ?? read(STATEMENTS[dialect].find, no, no)) as Content[];
    if (!stored) continue; // It was purged meanwhile.
    const field = difference(row, stored);
    return field ? { status: "conflict", field } : { status: "duplicate" };
  }
  throw new WaybillError("busy", `${aboutEvent(no)}it was not inserted, but no event has that number; try again`);
}

function* clock(dialect: Dialect): Steps<Clock> {
  return ((yield read(STATEMENTS[dialect].clock)) as [Clock])[0];
}

function* look(no: string): Steps<boolean> {
  const [{ state }] = (yield read(STATEMENTS.mysql.look, no, no)) as [{ state: string }];
  if (state === "free" || state === "taken") return state === "taken";
  const message = `the connection's character set is ${state}, which would damage text; connect with utf8mb4`;
  throw new WaybillError("character_set", message);
}

/** MySQL and MariaDB refuse some JSON that the grammar allows. */
function refusedJson(error: unknown, row: Row): InvalidEventError | undefined {
  const { errno, message = "", sqlMessage = message } = driverError(error);
  let field: string | undefined;
  if (errno === MYSQL_INVALID_JSON || errno === MARIADB_CHECK_FAILED) {
    field = /event_(payload|headers)/.exec(sqlMessage)?.[0];
  } else if (errno === MYSQL_JSON_TOO_DEEP) {
    const headersAreDeeper = shapeOf(row.event_headers ?? "").depth > shapeOf(row.event_payload).depth;
    field = headersAreDeeper ? "event_headers" : "event_payload";
  }
  if (!field) return undefined;
  const why = "it may be too deep (MariaDB takes 31 levels), or hold half a surrogate pair or a huge number";
  const what = `${field} is not valid JSON for this server: ${why}`;
  return new InvalidEventError(field, aboutEvent(row.event_no) + what, { cause: error });
}

export function* consumeOnce(dialect: Dialect, consumer: string, eventNo: string): Steps<boolean> {
  const values = [requiredText("consumer", consumer), requiredText("event_no", eventNo)];
  if (!(yield IN_TRANSACTION)) throw noTransaction();
  return (yield { sql: STATEMENTS[dialect].consume, values, writes: true }) === 1;
}

export function* events(dialect: Dialect): Steps<StoredEvent[]> {
  const time = yield* clock(dialect);
  const rows = (yield read(STATEMENTS[dialect].events)) as (Row & { due: string | null })[];
  return rows.map((row) => storedEvent(row, row.due === null ? null : fromStoredTime(row.due, time)));
}
