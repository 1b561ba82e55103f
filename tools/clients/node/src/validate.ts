// The rules and messages are those of core/src/engine/event/limits.cpp and core/src/engine/codec/binary_body.cpp.
import { InvalidEventError, ofEvent, refuse } from "./errors";
import type { EventId, NewEvent, Row } from "./event";
import { checkJson, type JsonColumn, LONE_SURROGATE, partsOf, RawJson, serialise } from "./json";
import { checkTime } from "./time";
import { addTrace } from "./trace";

export interface Settings {
  source: string;
  maxPayload: number;
  nextId: (() => EventId) | undefined;
  lockAggregates: boolean;
  /** Whether an event with a number that MySQL rounds was met, which is reported only once. */
  hasMetRounding: boolean;
}

const MAX_HEADERS = 65536;
const MEMBERS = new Set<string>([
  "no", "aggregate", "type", "data", "source", "channel", "topic", "routingKey", "version", "headers", "traceId",
  "remark", "maxAttempts", "delayMs", "notBefore", "id",
] satisfies (keyof NewEvent)[]);

/** Returns the columns of an event, with defaults and the trace context. */
export function toRow(event: NewEvent, settings: Settings): Row {
  try {
    // A misspelt `delayMs` would otherwise deliver the event at once.
    for (const name of Object.keys(event)) if (!MEMBERS.has(name)) refuse(name, "is not a member of an event");
    if (!Array.isArray(event.aggregate)) refuse("aggregate_type", "is required; give `aggregate: [type, id]`");
    checkDue(event);
    const row: Row = {
      event_no: requiredText("event_no", event.no),
      aggregate_type: requiredText("aggregate_type", event.aggregate[0]),
      aggregate_id: requiredText("aggregate_id", idText(event.aggregate[1])),
      event_type: requiredText("event_type", event.type),
      event_version: int32("event_version", event.version ?? 1, -(2 ** 31)),
      event_source: requiredText("event_source", event.source ?? settings.source),
      publish_channel: requiredText("publish_channel", event.channel ?? "MQ", 32),
      topic: text("topic", event.topic, 128),
      routing_key: text("routing_key", event.routingKey, 128),
      trace_id: text("trace_id", event.traceId, 128),
      remark: text("remark", event.remark, 500),
      max_retry_count: int32("max_retry_count", event.maxAttempts ?? 40, 0),
      next_retry_time: null,
      id: event.id == null ? null : eventId(event.id),
      event_payload: json("event_payload", event.data, settings.maxPayload),
      event_headers: event.headers == null ? null : json("event_headers", event.headers, MAX_HEADERS),
    };
    checkBinaryBody(row.event_payload);
    addTrace(row, (headers) => Buffer.byteLength(headers) <= MAX_HEADERS);
    return row;
  } catch (error) {
    throw error instanceof InvalidEventError ? ofEvent(event.no, error) : error;
  }
}

export function eventId(id: unknown): string {
  const isInteger = typeof id === "string" ? /^\d{1,19}$/.test(id) : typeof id === "bigint" || Number.isSafeInteger(id);
  const value = isInteger ? BigInt(id as EventId) : 0n;
  if (value < 1n || value >= 2n ** 63n) {
    refuse("id", "must be from 1 to 2^63 - 1, as a bigint, a string of digits or a safe integer");
  }
  return String(value);
}

export function requiredText(column: string, value: unknown, limit = 64): string {
  return text(column, value, limit) || refuse(column, "is required and must not be empty");
}

const NUL_OR_SURROGATE = /[\0\ud800-\udfff]/;

function text(column: string, value: unknown, limit: number): string | null {
  if (value == null) return null;
  if (typeof value !== "string") refuse(column, `must be a string, but its type is ${typeof value}`);
  if (value.length <= limit && !NUL_OR_SURROGATE.test(value)) return value;
  if (LONE_SURROGATE.test(value)) refuse(column, "is not valid UTF-8: it holds half a surrogate pair");
  const length = [...value].length;
  if (length > limit) refuse(column, `is ${length} characters long, the limit is ${limit}`);
  if (value.includes("\0")) refuse(column, `holds a NUL character (${Buffer.byteLength(value)} bytes)`);
  return value;
}

function idText(id: unknown): unknown {
  if (typeof id === "number" && !Number.isSafeInteger(id)) {
    refuse("aggregate_id", `is ${id}, which is not a safe integer; pass a bigint or a string`);
  }
  return typeof id === "number" || typeof id === "bigint" ? String(id) : id;
}

function int32(column: string, value: number, smallest: number): string {
  if (!Number.isInteger(value) || value >= 2 ** 31) refuse(column, "must be a 32-bit integer");
  if (value < smallest) refuse(column, `is ${value}, the smallest value is ${smallest}`);
  return String(value);
}

export function checkDue({ delayMs, notBefore }: Pick<NewEvent, "delayMs" | "notBefore">): void {
  if (delayMs != null && notBefore != null) refuse("next_retry_time", "takes delayMs or notBefore, not both");
  if (delayMs != null) {
    if (!Number.isFinite(delayMs)) refuse("next_retry_time", "needs a finite number as delayMs");
    checkTime(Date.now() + delayMs);
  } else if (notBefore != null) {
    // Unlike `instanceof`, the tag knows a Date from outside Jest's sandbox.
    const isDate = Object.prototype.toString.call(notBefore) === "[object Date]";
    if (!isDate || Number.isNaN(notBefore.getTime())) refuse("next_retry_time", "needs a valid Date as notBefore");
    checkTime(notBefore.getTime());
  }
}

function json(column: JsonColumn, value: unknown, limit: number): string {
  const result = (value instanceof RawJson ? value.text : serialise(column, value)) ?? "";
  if (column === "event_headers" && !/^\s*\{/.test(result)) refuse(column, "is not a valid JSON object");
  if (!result) refuse(column, "is required and must not be empty");
  // A UTF-16 unit takes three bytes at most, so short texts need no counting.
  if (result.length * 3 > limit && Buffer.byteLength(result) > limit) {
    refuse(column, `is ${Buffer.byteLength(result)} bytes long, the limit is ${limit}`);
  }
  return value instanceof RawJson ? checkJson(column, result) : result;
}

const BINARY_START = /^\s*\{\s*"(waybill:datacontenttype|data_base64)/;
const MEDIA_TYPE = /^(?!application\/cloudevents)(?=[ -~]{1,255}$)[a-z\d][^;/]*\/[^;].*(?<! )$/i;

/** Buffer.from() would skip whatever is not base64. */
export function isBase64(text: string): boolean {
  const digits = /^([A-Za-z\d+/]*)=*$/.exec(text.replace(/[\r\n]/g, ""))?.[1];
  return digits !== undefined && digits.length % 4 !== 1;
}

/** The relay delivers an object of exactly these two members as bytes, so it must be able to decode them. */
function checkBinaryBody(payload: string): void {
  if (!BINARY_START.test(payload) || partsOf(payload).length !== 4) return;
  const { "waybill:datacontenttype": type, data_base64: base64 } = JSON.parse(payload) as Record<string, unknown>;
  if (type === undefined || base64 === undefined) return;
  if (typeof type !== "string" || !MEDIA_TYPE.test(type)) {
    const what = "waybill:datacontenttype must be a media type such as application/x-protobuf";
    throw new InvalidEventError("event_payload", `event_payload: ${what}`);
  }
  if (typeof base64 !== "string" || !isBase64(base64)) {
    throw new InvalidEventError("event_payload", "event_payload: data_base64 is not base64");
  }
}
