// The steps of each call are a generator that yields statements and does no I/O, so that the synchronous and the
// asynchronous drivers share them.
import { noTransaction } from "./errors";
import { type Row, type StoredEvent, storedEvent } from "./event";
import { type Dialect, fixed, type Statement } from "./sql";
import { type Clock, fromStoredTime } from "./time";
import { requiredText } from "./validate";

/** Asks whether a transaction is open. The answer is false only if the driver knows that none is. */
export const IN_TRANSACTION = Symbol("in transaction");

export type Steps<Result> = Generator<Statement | typeof IN_TRANSACTION, Result, unknown>;

export function* clock(dialect: Dialect): Steps<Clock> {
  return ((yield fixed(dialect, "clock")) as [Clock])[0];
}

export function* consumeOnce(dialect: Dialect, consumer: string, eventNo: string): Steps<boolean> {
  const values = [requiredText("consumer", consumer), requiredText("event_no", eventNo)];
  if (!(yield IN_TRANSACTION)) throw noTransaction();
  return (yield fixed(dialect, "consume", values)) === 1;
}

export function* events(dialect: Dialect): Steps<StoredEvent[]> {
  const time = yield* clock(dialect);
  const rows = (yield fixed(dialect, "events")) as (Row & { due: string | null })[];
  return rows.map((row) => storedEvent(row, row.due === null ? null : fromStoredTime(row.due, time)));
}
