// The steps of `cancel` and `reschedule`, as tools/clients/README.md lists them.
import { noTransaction, refuse } from "./errors";
import type { ChangeResult, DueTime } from "./event";
import { type Dialect, fixed } from "./sql";
import { clock, IN_TRANSACTION, type Steps } from "./steps";
import { toStoredTime } from "./time";
import { checkDue, requiredText } from "./validate";

type State = ChangeResult | "cancelled";
type Found = { state: State; event_id?: string | null }[];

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
  const state = yield* (dialect === "mysql" ? changeById(no, when) : changeByNumber(dialect, no, when));
  if (state === "cancelled") return when === null ? "done" : "too_late";
  return state;
}

function* changeByNumber(dialect: Dialect, no: string, when: Date | number | null): Steps<State> {
  const values = when === null ? [no] : [toStoredTime(when, yield* clock(dialect)), no];
  if (!(yield IN_TRANSACTION)) throw noTransaction();
  if (((yield fixed(dialect, when === null ? "cancel" : "reschedule", values)) as number) > 0) return "done";
  return ((yield fixed(dialect, "why_unchanged", [no, no])) as Found)[0]?.state ?? "unknown";
}

/** On MySQL, an UPDATE by a number that is missing would lock a gap. */
function* changeById(no: string, when: Date | number | null): Steps<State> {
  const [found] = (yield fixed("mysql", "why_unchanged", [no, no])) as Found;
  if (!(yield IN_TRANSACTION)) throw noTransaction();
  if (!found?.event_id) return found?.state ?? "unknown";
  const time = yield* clock("mysql");
  const offset = String(BigInt(toStoredTime(0, time)) - BigInt(time.now));
  const due = when === null ? null : toStoredTime(when, time);
  const values = [offset, ...(due === null ? [] : [due]), found.event_id, no, offset];
  if (((yield fixed("mysql", due === null ? "cancel" : "reschedule", values)) as number) > 0) return "done";
  const [latest] = (yield fixed("mysql", "why_unchanged_latest", [offset, due, found.event_id])) as Found;
  return (latest ?? found).state;
}
