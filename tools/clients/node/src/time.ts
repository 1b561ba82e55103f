// The statements take and return times as microseconds since 1970, which are local if the tables have a zone.
import { refuse } from "./errors";

export interface Clock {
  now: string;
  zone: string | null;
}

const FIRST = Date.UTC(1000, 0);
/** A time in the year 9999 stands for "never", and is the same in every zone. */
const NEVER = Date.UTC(9999, 0);
const END = Date.UTC(10000, 0);

export function checkTime(milliseconds: number): void {
  if (!(milliseconds >= FIRST && milliseconds < END)) refuse("next_retry_time", "is outside the years 1000 to 9999");
}

/** Returns the value to store for an instant, or for a delay in milliseconds. */
export function toStoredTime(due: Date | number, { now, zone }: Clock): string {
  const instant = typeof due === "number" ? BigInt(now) + BigInt(Math.round(due * 1000)) : BigInt(+due) * 1000n;
  const local = instant + BigInt(offsetAt(Number(instant / 1000n), zone) * 1000);
  checkTime(Number(local / 1000n));
  return String(local);
}

export function fromStoredTime(stored: string, { zone }: Clock): Date {
  const local = Number(BigInt(stored) / 1000n);
  // The offset belongs to the instant, which is not known yet. A first guess comes near enough to it.
  return new Date(local - offsetAt(local - offsetAt(local, zone), zone));
}

const formats = new Map<string, Intl.DateTimeFormat>();

/** Returns by how many milliseconds a zone (`UTC`, `+08:00` or a name) is ahead of UTC at an instant. */
function offsetAt(instant: number, zone: string | null): number {
  if (!zone || zone === "UTC" || instant >= NEVER) return 0;
  let offset = zone;
  if (!/^[+-]/.test(zone)) {
    const format = formats.get(zone) ?? new Intl.DateTimeFormat("en", { timeZone: zone, timeZoneName: "longOffset" });
    formats.set(zone, format);
    offset = format.format(instant);
  }
  // Intl writes an offset of zero as a bare "GMT".
  const [, sign, hours = 0, minutes = 0, seconds = 0] = /([+\u2212-])(\d\d):(\d\d)(?::(\d\d))?$/.exec(offset) ?? [];
  return (sign === "+" ? 1000 : -1000) * (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds));
}
