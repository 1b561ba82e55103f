// Tells a duplicate from a conflict, as content_difference() does in C++.
import type { Content, Holder } from "./event";
import { numbersOf } from "./json";

const TEXT_COLUMNS = [
  "aggregate_type", "aggregate_id", "event_type", "event_version", "event_source", "publish_channel", "topic",
  "routing_key",
] as const;

/** Returns the first column in which two events of one number differ. */
export function difference(a: Content, b: Content): string | undefined {
  const column = TEXT_COLUMNS.find((name) => a[name] !== b[name]);
  if (column) return column;
  if (!sameJson(a.event_payload, b.event_payload, parseExactly)) return "event_payload";
  if (!sameJson(a.event_headers ?? "{}", b.event_headers ?? "{}", lastingHeaders)) return "event_headers";
  return undefined;
}

/** A relay replaces a due time once it has come, so a time that has passed says nothing about the event. */
export function isAnotherTime(stored: string, { due, passed }: Holder): boolean {
  const given = BigInt(stored);
  if (passed !== null && given <= BigInt(passed)) return false;
  return due === null || Math.abs(Number(given - BigInt(due))) >= 1_000_000;
}

function sameJson(a: string, b: string, parse: (json: string) => unknown): boolean {
  try {
    return a === b || sameValue(parse(a), parse(b));
  } catch {
    return false; // Another writer's row may hold anything.
  }
}

/** JSON.parse would round numbers. So each becomes a string that begins with `n`, and strings and keys get an `s`. */
function parseExactly(json: string): unknown {
  let inString = false;
  const tagged = json.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token !== '"') return inString ? token : `"n${token}"`;
    inString = !inString;
    return inString ? '"s' : '"';
  });
  return JSON.parse(tagged);
}

function lastingHeaders(json: string): unknown {
  const headers = parseExactly(json) as Record<string, unknown>;
  delete headers["straceparent"];
  delete headers["stracestate"];
  return headers;
}

function sameValue(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a === "string" && typeof b === "string") {
    return a.startsWith("n") && b.startsWith("n") && sameNumber(a.slice(1), b.slice(1));
  }
  if (!isContainer(a) || !isContainer(b) || Array.isArray(a) !== Array.isArray(b)) return false;
  const keys = Object.keys(a);
  return keys.length === Object.keys(b).length && keys.every((key) => sameValue(a[key], b[key]));
}

function isContainer(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}

function sameNumber(a: string, b: string): boolean {
  if (fits64Bits(a) && fits64Bits(b)) return BigInt(a) === BigInt(b);
  return Number.isFinite(Number(a)) && Number(a) === Number(b);
}

/** Tells whether MySQL's JSON type would drop digits of a number, as is_rounded() does in C++. */
export function losesDigits(json: string): boolean {
  const digitsOf = (number: string) => /[1-9](?:\d*[1-9])?/.exec(number.replace(/\.|e.*/gi, ""))?.[0];
  // Any 15 digits fit into a double.
  return /[\d.]{16}/.test(json) && numbersOf(json).some((number) =>
    number.length > 15 && !fits64Bits(number) && digitsOf(String(Number(number))) !== digitsOf(number));
}

function fits64Bits(literal: string): boolean {
  return /^-?\d{1,20}$/.test(literal) && BigInt(literal) >= -(2n ** 63n) && BigInt(literal) < 2n ** 64n;
}
