// The steps of each call are a generator that yields statements and does no I/O, so that the synchronous and the
// asynchronous drivers share them.
import { noTransaction } from "./errors";
import { type EventIdentity, type Row, type StoredEvent, storedEvent } from "./event";
import { type Dialect, fixed, type Statement } from "./sql";
import { type Clock, fromStoredTime } from "./time";
import { requiredText } from "./validate";

/** Asks whether a transaction is open. The answer is false only if the driver knows that none is. */
export const IN_TRANSACTION = Symbol("in transaction");

export type Steps<Result> = Generator<Statement | typeof IN_TRANSACTION, Result, unknown>;

export function* clock(dialect: Dialect): Steps<Clock> {
  return ((yield fixed(dialect, "clock")) as [Clock])[0];
}

export function* consumeOnce(dialect: Dialect, name: string, event: EventIdentity | string): Steps<boolean> {
  const identity: EventIdentity = typeof event === "object" && event !== null ? event : { no: event };
  const [consumer, no] = [requiredText("consumer", name), requiredText("event_no", identity.no)];
  const origin = identity.origin && requiredText("origin", identity.origin);
  if (!(yield IN_TRANSACTION)) throw noTransaction();
  const isNewNumber = (yield fixed(dialect, "consume", [consumer, no])) === 1;
  if (!origin) return isNewNumber;
  const prefix = `${[...no].slice(0, 30).join("")}~${fnv1a(no)}`;
  if ((yield fixed(dialect, "consume", [consumer, prefix + fnv1a(origin)])) !== 1) return false;
  if (isNewNumber) return true;
  // A number that was recorded without any origin may have been this very event.
  const range = [prefix + "0".repeat(16), prefix + "f".repeat(16)];
  if (((yield fixed(dialect, "origins", [consumer, ...range])) as unknown[]).length > 1) return true;
  // The snapshot that lacks the number can't show its origin either.
  return ((yield fixed(dialect, "origins", [consumer, no, no])) as unknown[]).length === 0;
}

function fnv1a(text: string): string {
  let digest = 0xcbf29ce484222325n;
  for (const byte of Buffer.from(text)) digest = BigInt.asUintN(64, (digest ^ BigInt(byte)) * 0x100000001b3n);
  return digest.toString(16).padStart(16, "0");
}

export function* events(dialect: Dialect): Steps<StoredEvent[]> {
  const time = yield* clock(dialect);
  const rows = (yield fixed(dialect, "events")) as (Row & { due: string | null })[];
  return rows.map((row) => storedEvent(row, row.due === null ? null : fromStoredTime(row.due, time)));
}
