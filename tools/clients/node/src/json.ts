import { refuse } from "./errors";

const MAX_DEPTH = 100;
const TOO_DEEP = `deeper than ${MAX_DEPTH} levels`;

/** With the `u` flag, this matches only a surrogate that lacks its other half. */
export const LONE_SURROGATE = /\p{Cs}/u;

/** JSON that is text already. It is checked, and stored as it is. A plain string would become a JSON string. */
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

/** Returns the depth of valid JSON, and the number of commas in its outermost array or object. */
export function shapeOf(json: string): { depth: number; commas: number } {
  const shape = { depth: 0, commas: 0 };
  for (let at = 0, level = 0, inString = false; at < json.length; at++) {
    const character = json[at];
    if (character === "\\") at++;
    else if (character === '"') inString = !inString;
    else if (inString) continue;
    else if (character === "[" || character === "{") shape.depth = Math.max(shape.depth, ++level);
    else if (character === "]" || character === "}") level--;
    else if (character === "," && level === 1) shape.commas++;
  }
  return shape;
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
  if (text.length > 2 * levelsLeft && shapeOf(text).depth > levelsLeft) refuseJson(column, TOO_DEEP);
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
 * would silently turn into `null` or `{}`.
 */
export function serialise(column: JsonColumn, value: unknown, level = 0, key: Key = ""): string | undefined {
  if (hasToJson(value)) {
    if (value instanceof Date && Number.isNaN(value.getTime())) refuseJson(column, "it holds an invalid Date");
    value = value.toJSON(String(key));
  }
  switch (typeof value) {
    case "string":
      return quoted(column, value);
    case "number":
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
      text += (index > 0 ? "," : "") + (serialise(column, value[index], level + 1, index) ?? "null");
    }
    return `[${text}]`;
  }
  if (value.constructor !== Object) {
    const kind = Object.prototype.toString.call(value).slice("[object ".length, -1);
    if (/^(String|Number|Boolean|BigInt)$/.test(kind)) return serialise(column, value.valueOf(), level);
    if (/^((Weak)?(Map|Set)|Promise|ArrayBuffer|\w+\d\w*Array)$/.test(kind)) {
      refuseJson(column, `JSON has no ${kind}; convert it first`);
    }
  }
  for (const key of Object.keys(value)) {
    const member = serialise(column, (value as Record<string, unknown>)[key], level + 1, key);
    if (member !== undefined) text += `${text ? "," : ""}${quoted(column, key)}:${member}`;
  }
  return `{${text}}`;
}
