import { randomUUID } from "node:crypto";
import { refuse } from "./errors";

const MAX_DEPTH = 100;
const TOO_DEEP = `deeper than ${MAX_DEPTH} levels`;

/** With the `u` flag, the class matches only a surrogate that lacks its other half. */
export const LONE_SURROGATE = /\p{Cs}/u;

/** JSON that is text already, which is checked and stored as it is. A plain string would become a JSON string. */
export class RawJson {
  constructor(readonly text: string) {
    if (typeof text !== "string") throw new TypeError("RawJson takes JSON as a string");
  }
}

export type JsonColumn = "event_payload" | "event_headers";
type Key = string | number;

function refuseJson(column: JsonColumn, why: string): never {
  return refuse(column, `is not ${column === "event_payload" ? "valid JSON" : "a valid JSON object"}: ${why}`);
}

/** Calls `visit` for each character of valid JSON outside its strings, with the number of brackets around it. */
function scan(json: string, visit: (at: number, level: number) => void): void {
  for (let at = 0, level = 0, inString = false; at < json.length; at++) {
    const character = json[at];
    if (character === "\\") at++;
    else if (character === '"') inString = !inString;
    else if (inString) continue;
    else if (character === "[" || character === "{") visit(at, ++level);
    else visit(at, character === "]" || character === "}" ? level-- : level);
  }
}

export function depthOf(json: string): number {
  let depth = 0;
  scan(json, (_, level) => (depth = Math.max(depth, level)));
  return depth;
}

/** Returns the texts of a valid array's elements, or of an object's names and values in turn. */
export function partsOf(json: string): string[] {
  const parts: string[] = [];
  let start = 0;
  scan(json, (at, level) => {
    if (level !== 1 || !"[{,:}]".includes(json.charAt(at))) return;
    const part = json.slice(start, at).trim();
    if (part) parts.push(part);
    start = at + 1;
  });
  return parts;
}

/** Returns the texts of the numbers in valid JSON. */
export function numbersOf(json: string): string[] {
  let outside = "";
  scan(json, (at) => (outside += json.charAt(at)));
  return outside.match(/-?\d[\d.eE+-]*/g) ?? [];
}

/** Works like JSON.parse, but returns a bigint for each integer that a number would round. */
export function parseJson(json: string): unknown {
  const value: unknown = JSON.parse(json);
  if (!/(?:^|[\s,:[-])\d{16}/.test(json)) return value;
  // Before Node 21 a reviver gets no source text, so the digits travel in a string that no payload can have.
  const mark = randomUUID();
  let inString = false;
  const marked = json.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') inString = !inString;
    return !inString && /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${mark}${token}"` : token;
  });
  return marked.length === json.length ? value : JSON.parse(marked, (_, member: unknown) =>
    (typeof member === "string" && member.startsWith(mark) ? BigInt(member.slice(mark.length)) : member));
}

/** Refuses text that is not JSON, or that is too deep when it stands within `level` brackets. */
export function checkJson(column: JsonColumn, text: string, level = 0): string {
  if (LONE_SURROGATE.test(text)) refuseJson(column, "it is not valid UTF-8");
  try {
    JSON.parse(text);
  } catch (error) {
    // V8's message quotes the text, and a payload must not reach a log.
    const position = /at position (\d+)(?: \(line \d+ column \d+\))?$/.exec((error as Error).message)?.[1];
    refuseJson(column, position ? `a syntax error at position ${position}` : "a syntax error");
  }
  const levelsLeft = MAX_DEPTH - level;
  if (text.length > 2 * levelsLeft && depthOf(text) > levelsLeft) refuseJson(column, TOO_DEEP);
  return text;
}

// Most strings have no control character, quote, backslash or surrogate, and then need only their quotes.
const NEEDS_CARE = /[^ !#-[\]-\ud7ff]/;

function quoted(column: JsonColumn, text: string): string {
  if (!NEEDS_CARE.test(text)) return `"${text}"`;
  return LONE_SURROGATE.test(text) ? refuseJson(column, "a string is not valid UTF-8") : JSON.stringify(text);
}

function hasToJson(value: unknown): value is { toJSON(key: string): unknown } {
  return typeof value === "object" && typeof (value as { toJSON?: unknown } | null)?.toJSON === "function";
}

/**
 * Works like JSON.stringify, but writes a bigint's digits and a RawJson's text, and refuses what JSON.stringify
 * would silently turn into `null` or `{}`, or write as an integer that has lost digits.
 */
export function serialise(column: JsonColumn, value: unknown): string | undefined {
  // JSON.stringify is faster, but escapes half a surrogate pair instead of refusing it.
  const text = isPlain(value, 0) ? (JSON.stringify(value) as string | undefined) : undefined;
  return text === undefined || text.includes("\\ud") ? serialiseValue(column, value, 0, "") : text;
}

/** From 1e21 on, a number is written with an exponent, so that nobody takes it for an exact integer. */
const isRoundedInteger = (value: number) => Math.abs(value) > Number.MAX_SAFE_INTEGER && Math.abs(value) < 1e21;

/** Tells whether a value is made only of what JSON itself has. */
function isPlain(value: unknown, level: number): boolean {
  if (value === null || typeof value === "string" || typeof value === "boolean") return true;
  if (typeof value !== "object") return Number.isFinite(value) && !isRoundedInteger(value as number);
  if (level === MAX_DEPTH || "toJSON" in value) return false;
  if (Array.isArray(value)) return value.every((element) => isPlain(element, level + 1));
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  for (const key in value) if (!isPlain((value as Record<string, unknown>)[key], level + 1)) return false;
  return true;
}

function serialiseValue(column: JsonColumn, value: unknown, level: number, key: Key): string | undefined {
  if (hasToJson(value)) {
    if (value instanceof Date && Number.isNaN(value.getTime())) refuseJson(column, "it holds an invalid Date");
    value = value.toJSON(String(key));
  }
  switch (typeof value) {
    case "string":
      return quoted(column, value);
    case "number":
      if (isRoundedInteger(value)) {
        refuse(column, "holds an integer beyond 2^53 as a number, which rounds it; keep it as a bigint or a string");
      }
      return Number.isFinite(value) ? String(value) : refuseJson(column, "NaN and Infinity are not JSON");
    case "bigint":
    case "boolean":
      return String(value);
    case "object":
      return value === null ? "null" : serialiseObject(column, value, level);
    default:
      return undefined;
  }
}

function serialiseObject(column: JsonColumn, value: object, level: number): string | undefined {
  if (value instanceof RawJson) return checkJson(column, value.text, level);
  if (level === MAX_DEPTH) refuseJson(column, `${TOO_DEEP}, or circular`);
  let text = "";
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length; index++) {
      text += (index > 0 ? "," : "") + (serialiseValue(column, value[index], level + 1, index) ?? "null");
    }
    return `[${text}]`;
  }
  if (value.constructor !== Object) {
    const kind = Object.prototype.toString.call(value).slice("[object ".length, -1);
    if (/^(String|Number|Boolean|BigInt)$/.test(kind)) return serialiseValue(column, value.valueOf(), level, "");
    if (/^((Weak)?(Map|Set)|Promise|ArrayBuffer|\w+\d\w*Array)$/.test(kind)) {
      refuseJson(column, `JSON has no ${kind}; convert it first`);
    }
  }
  for (const key of Object.keys(value)) {
    const member = serialiseValue(column, (value as Record<string, unknown>)[key], level + 1, key);
    if (member !== undefined) text += `${text ? "," : ""}${quoted(column, key)}:${member}`;
  }
  return `{${text}}`;
}
