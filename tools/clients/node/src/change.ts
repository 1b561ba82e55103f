// The steps of `cancel` and `reschedule`, as tools/clients/README.md lists them.
import { noTransaction, refuse } from "./errors";
import type { ChangeResult, DueTime } from "./event";
import { type Dialect, fixed } from "./sql";
import { clock, IN_TRANSACTION, type Steps } from "./steps";
import { toStoredTime } from "./time";
import { checkDue, requiredText } from "./validate";

type Found = { state: ChangeResult | "cancelled" }[];

export function* cancel(dialect: Dialect, no: string): Steps<ChangeResult> {
  return yield* change(dialect, requiredText("event_no", no), null);
}

export function* reschedule(dialect: Dialect, no: string, time: DueTime | undefined): Steps<ChangeResult> {
  const when = time?.delayMs ?? time?.notBefore ?? refuse("next_retry_time", "needs { delayMs } or { notBefore }");
  checkDue(time ?? {});
  return yield* change(dialect, requiredText("event_no", no), when);
}

/** Moves the event to an instant or by a delay, or cancels it if `when` is null. */
function* change(dialect: Dialect, no: string, when: Date | number | null): Steps<ChangeResult> {
  const isMysql = dialect === "mysql";
  const time = isMysql || when !== null ? yield* clock(dialect) : undefined;
  if (!(yield IN_TRANSACTION)) throw noTransaction();
  const offset = time ? String(BigInt(toStoredTime(0, time)) - BigInt(time.now)) : null;
  const due = time && when !== null ? toStoredTime(when, time) : null;
  const values = due === null ? [no] : [due, no];
  const update = fixed(dialect, due === null ? "cancel" : "reschedule", isMysql ? [offset, ...values, offset] : values);
  if (((yield update) as number) > 0) return "done";
  let found = isMysql ? ((yield fixed(dialect, "why_unchanged_latest", [offset, due, no])) as Found) : [];
  if (found.length === 0) found = (yield fixed(dialect, "why_unchanged", [no, no])) as Found;
  const state = found[0]?.state ?? "unknown";
  if (state === "cancelled") return due === null ? "done" : "too_late";
  return state;
}
