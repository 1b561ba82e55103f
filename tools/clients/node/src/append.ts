// The steps of `append`, as tools/clients/README.md lists them.
import { difference, isAnotherTime, losesDigits } from "./compare";
import {
  aboutEvent, driverError, EventConflictError, InvalidEventError, noTransaction, ofEvent, WaybillError,
} from "./errors";
import {
  type AppendResult, type Content, type EventDraft, type Holder, type NewEvent, newEvent, type Row,
} from "./event";
import { depthOf } from "./json";
import { aboutNumbers, type Dialect, fixed, insertList, insertOne, lockNames, type Name } from "./sql";
import { clock, IN_TRANSACTION, type Steps } from "./steps";
import { type Clock, toStoredTime } from "./time";
import { eventId, type Settings, toRow } from "./validate";

const MYSQL_DUPLICATE_KEY = "1062";
const MYSQL_INVALID_JSON = "3140";
const MYSQL_JSON_TOO_DEEP = "3157";
const MARIADB_CHECK_FAILED = "4025";
const STATUS_CANCELLED = "4";
const MAX_ROUNDS = 5;
const BATCH_ROWS = 1000;
const BATCH_CHARACTERS = 2 ** 20;

/** For each number that is taken by an earlier event, that event's row. */
type Holders = Map<string, Holder>;

export function* appendAll(dialect: Dialect, list: Iterable<EventDraft>, settings: Settings): Steps<AppendResult[]> {
  const drafts = [...list];
  const rows = drafts.map((draft) => toRow("no" in draft ? (draft as NewEvent) : newEvent(draft), settings));
  const dues = drafts.map((draft) => draft.delayMs ?? draft.notBefore);
  if ((dialect !== "mysql" || rows.length === 0) && !(yield IN_TRANSACTION)) throw noTransaction();
  const toLock = yield* lock(dialect, rows, settings);
  const time = dues.some((due) => due != null) ? yield* clock(dialect) : undefined;
  const firsts = new Map<string, Row>();
  rows.forEach((row, place) => {
    complete(row, dues[place], time, settings);
    if (!firsts.has(row.event_no)) firsts.set(row.event_no, row);
  });
  if (dialect === "mysql" && !settings.hasMetRounding) yield* warnOfRounding(rows, settings);

  const holders: Holders = new Map();
  for (const batch of batchesOf(firsts.values())) yield* write(dialect, batch, holders, toLock);
  return rows.map((row, place) => {
    const draft = drafts[place] as EventDraft;
    const first = firsts.get(row.event_no) as Row;
    const holder = holders.get(row.event_no) ?? (first === row ? undefined : asFound(first, time));
    const status = holder ? repetition(row, holder, draft.notBefore != null) : "inserted";
    return "no" in draft ? { status } : { status, no: row.event_no };
  });
}

/** Locks the aggregates, and returns the name of one that is left to PostgreSQL's `lock_and_insert`. */
function* lock(dialect: Dialect, rows: Row[], { lockAggregates, nextId }: Settings): Steps<string | undefined> {
  if (!lockAggregates || dialect === "sqlite" || rows.length === 0) return undefined;
  // Every writer locks in the order of UTF-8's bytes, which is not that of JavaScript's strings.
  const names = [...new Set(rows.map((row) => `${row.aggregate_type}/${row.aggregate_id}`))]
    .map((name) => Buffer.from(name)).sort((a, b) => a.compare(b)).map((bytes) => bytes.toString());
  if (dialect === "mysql") {
    for (let at = 0; at < names.length; at += BATCH_ROWS) yield lockNames(names.slice(at, at + BATCH_ROWS));
  } else if (rows.length === 1 && rows[0]?.id === null && !nextId) {
    return names[0];
  } else {
    yield fixed(dialect, "lock", [JSON.stringify(names)]);
  }
  return undefined;
}

/** Returns a row of this call as the statement `find` would. */
function asFound(written: Row, time: Clock | undefined): Holder {
  const due = written.next_retry_time;
  const now = time ? toStoredTime(0, time) : null;
  const isWaiting = due !== null && now !== null && BigInt(due) > BigInt(now);
  return { ...written, status: "0", due, passed: isWaiting ? null : now };
}

function repetition(row: Row, holder: Holder, hasInstant: boolean): AppendResult["status"] {
  const field = difference(row, holder);
  if (field) throw new EventConflictError(row.event_no, field);
  if (hasInstant && isAnotherTime(row.next_retry_time as string, holder)) {
    throw new EventConflictError(row.event_no, "next_retry_time");
  }
  return holder.status === STATUS_CANCELLED ? "cancelled" : "duplicate";
}

/** Adds what must wait until all events are valid: the due time and the generator's id. */
function complete(row: Row, due: Date | number | null | undefined, time: Clock | undefined, { nextId }: Settings) {
  try {
    if (time && due != null) row.next_retry_time = toStoredTime(due, time);
    if (nextId) row.id ??= eventId(nextId());
  } catch (error) {
    throw error instanceof InvalidEventError ? ofEvent(row.event_no, error) : error;
  }
}

function* warnOfRounding(rows: Row[], settings: Settings): Steps<void> {
  const row = rows.find((one) => losesDigits(one.event_payload) || losesDigits(one.event_headers ?? ""));
  if (!row) return;
  const isRounded = ((yield fixed("mysql", "rounds")) as unknown[]).length > 0;
  settings.hasMetRounding = true;
  if (!isRounded) return;
  const warning = `${aboutEvent(row.event_no)}a number in it loses digits (further such events are not named): ` +
    "MySQL's JSON type rounds numbers to about 16 digits, except 64-bit integers; write longer ones as strings, or " +
    "make biz_outbox_event.event_payload LONGTEXT";
  process.emitWarning(warning, "WaybillWarning");
}

function batchesOf(rows: Iterable<Row>): Row[][] {
  const batches: Row[][] = [];
  let batch: Row[] = [];
  let room = -1;
  for (const row of rows) {
    const size = row.event_payload.length + (row.event_headers?.length ?? 0);
    if (size > room || batch.length === BATCH_ROWS || (row.id === null) !== (batch[0]?.id === null)) {
      batches.push((batch = []));
      room = BATCH_CHARACTERS;
    }
    batch.push(row);
    room -= size;
  }
  return batches;
}

/** Writes each event of the batch, or finds the holder of its number. */
function* write(dialect: Dialect, batch: Row[], holders: Holders, toLock?: string): Steps<void> {
  const isAnyTaken = dialect === "mysql" && (yield* look(batch));
  // On MySQL the question follows `look`, whose answer brings the state of the transaction with it.
  if (dialect === "mysql" && !(yield IN_TRANSACTION)) throw noTransaction();
  let left = isAnyTaken ? yield* find(dialect, "find", batch, holders) : batch;
  for (let rounds = 0; left.length > 0;) {
    const tried = left;
    const { unwritten, clash } = yield* insert(dialect, tried, toLock);
    if (unwritten.length === 0) return;
    left = yield* find(dialect, "find", unwritten, holders);
    if (dialect === "mysql" && left.length === tried.length) left = yield* find(dialect, "find_latest", left, holders);
    const [first] = left;
    if (clash && left.length === tried.length) {
      if (left.length === 1) throw clash;
      // No stored number explains the clash: an id is taken, or the table takes two spellings for one number.
      for (const row of left) yield* write(dialect, [row], holders, toLock);
      return;
    }
    if (!first || clash) continue;
    // The holder was purged between two statements, or PostgreSQL's sequence is behind the ids.
    const isOvertaken = tried.slice(tried.indexOf(first)).some((row) => !unwritten.includes(row));
    if (++rounds === MAX_ROUNDS || isOvertaken) {
      const what = "it was not inserted, but no event has that number; try again, or run `waybill doctor`";
      throw new WaybillError("busy", aboutEvent(first.event_no) + what);
    }
  }
}

function* look(rows: Row[]): Steps<boolean> {
  const [{ state }] = (yield aboutNumbers("mysql", "look", rows)) as [{ state: string }];
  if (state === "free" || state === "taken") return state === "taken";
  const message = `the connection's character set is ${state}, which would damage text; connect with utf8mb4`;
  throw new WaybillError("character_set", message);
}

/** Notes the holders that a statement finds, and returns the events that have none. */
function* find(dialect: Dialect, name: Name, rows: Row[], holders: Holders): Steps<Row[]> {
  const stored = ((yield aboutNumbers(dialect, name, rows)) as Holder[]).reverse();
  // A table that Waybill did not create may ignore case, and answer with another spelling.
  const found = new Map(stored.map((one) => [(rows.length === 1 ? (rows[0] as Row) : one).event_no, one]));
  return rows.filter(({ event_no: no }) => {
    const holder = found.get(no);
    if (holder) holders.set(no, holder);
    return !holder;
  });
}

/** `clash` is the driver's error if a key has refused all rows. */
function* insert(dialect: Dialect, rows: Row[], toLock?: string): Steps<{ unwritten: Row[]; clash?: Error }> {
  const [first] = rows as [Row];
  const isList = rows.length > 1 || first.id !== null;
  try {
    const answer = (yield isList ? insertList(dialect, rows) : insertOne(dialect, first, toLock)) as number | Content[];
    // These statements write all rows or fail.
    if (dialect === "mysql" || (dialect === "sqlite" && isList)) return { unwritten: [] };
    const count = typeof answer === "number" ? answer : answer.length;
    if (count === rows.length || count === 0) return { unwritten: count === 0 ? rows : [] };
    if (typeof answer === "number") throw new TypeError("the query function must return the rows of a RETURNING");
    const written = new Set(answer.map((row) => row.event_no));
    return { unwritten: rows.filter((row) => !written.has(row.event_no)) };
  } catch (error) {
    const { code, message } = driverError(error);
    const isClash = dialect === "mysql" ? code === MYSQL_DUPLICATE_KEY :
      dialect === "sqlite" && isList && message.includes("constraint");
    if (isClash) return { unwritten: rows, clash: error as Error };
    throw refusedJson(error, rows) ?? error;
  }
}

/** MySQL and MariaDB refuse some JSON that the grammar allows, and do not say in which row. */
function refusedJson(error: unknown, rows: Row[]): InvalidEventError | undefined {
  const { code, message } = driverError(error);
  const named = /event_(payload|headers)/.exec(message)?.[0];
  const isNamed = named && (code === MYSQL_INVALID_JSON || code === MARIADB_CHECK_FAILED);
  if (!isNamed && code !== MYSQL_JSON_TOO_DEEP) return undefined;
  const fields = (["event_payload", "event_headers"] as const).filter((field) => !isNamed || field === named);
  const suspects = rows.flatMap((row) => fields.map((field) => ({ row, field, doubt: doubtOf(row[field] ?? "") })));
  const { row, field } = suspects.reduce((worst, one) => (one.doubt > worst.doubt ? one : worst));
  const why = "it may be too deep (MariaDB takes 31 levels), or hold half a surrogate pair or a huge number";
  const what = `${field} is not valid JSON for this server: ${why}`;
  return new InvalidEventError(field, aboutEvent(row.event_no) + what, { cause: error });
}

function doubtOf(json: string): number {
  const hasHalfAPair = /\\ud[89a-f]/i.test(json.replace(/\\\\|\\ud[89ab]..\\ud[c-f]/gi, ""));
  return hasHalfAPair ? Infinity : depthOf(json);
}
