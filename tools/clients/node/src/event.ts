import { randomUUID } from "node:crypto";
import { parseJson, type RawJson } from "./json";

/** A row's id, from 1 to 2^63 - 1: a bigint, its decimal digits, or a safe integer. */
export type EventId = bigint | string | number;

/** An event to append. Lengths count Unicode code points. */
export interface NewEvent {
  /** `event_no`: the unique, case-sensitive idempotency key, of 1 to 64 characters. */
  no: string;
  /** The row's id, which decides the order of delivery. The default comes from the outbox's `nextId` or the table. */
  id?: EventId | null | undefined;
  /** The type and id of the entity that the event is about. A numeric id must be a safe integer or a bigint. */
  aggregate: readonly [type: string, id: string | number | bigint];
  /** `event_type`: what happened, in 1 to 64 characters. */
  type: string;
  /** `event_payload`: a value to serialise, or a {@link RawJson}. */
  data: unknown;
  /** `event_source`: the producer. The default is the outbox's `source`. */
  source?: string | undefined;
  /** `publish_channel`: selects a route, together with `topic`. The default is `MQ`. */
  channel?: string | undefined;
  topic?: string | null | undefined;
  routingKey?: string | null | undefined;
  /** `event_version`: the version of the payload's schema. The default is 1. */
  version?: number | undefined;
  /** `event_headers`: a JSON object of at most 64 KiB, delivered as CloudEvents extensions. */
  headers?: Readonly<Record<string, unknown>> | RawJson | null | undefined;
  /** The default is the id of the active OpenTelemetry trace. */
  traceId?: string | null | undefined;
  remark?: string | null | undefined;
  /**
   * `max_retry_count`: the failed attempts after which the event is dead. The default, 40, leaves the number to the
   * relay's retry policy.
   */
  maxAttempts?: number | undefined;
  /** Delays delivery by this many milliseconds, on the database's clock. Excludes `notBefore`. */
  delayMs?: number | null | undefined;
  /** The earliest time of delivery. Excludes `delayMs`. */
  notBefore?: Date | null | undefined;
}

/** An event that may leave out `no`. A `no` that is `undefined` is refused: it is more often a bug than a wish. */
export type EventDraft = Omit<NewEvent, "no"> & { no?: string };

/** Returns a copy of the event with a UUIDv7 as its number, unless it has one. Appending that twice is a duplicate. */
export function newEvent(draft: EventDraft): NewEvent {
  if ("no" in draft) return { ...draft } as NewEvent;
  const time = Date.now().toString(16).padStart(12, "0");
  return { ...draft, no: `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}` };
}

export interface AppendResult {
  /** After `duplicate` the stored event is unchanged. `cancelled` is a duplicate of an event that stays cancelled. */
  status: "inserted" | "duplicate" | "cancelled";
  /** The number that was made for an event without one. */
  no?: string;
}

/**
 * The answer of `cancel` and `reschedule`. After `done` and a commit, nobody gets the event at its old time. `too_late`
 * means that it does not wait for its time any more, and `unknown` that no event has the number.
 */
export type ChangeResult = "done" | "too_late" | "unknown";

/** A delay in milliseconds from now, on the database's clock, or an instant. */
export type DueTime = { delayMs: number; notBefore?: undefined } | { notBefore: Date; delayMs?: undefined };

/** What the inbox knows an event by. A received event has both members. */
export interface EventIdentity {
  no: string;
  /** The store within which the number is unique. Without it, the number stands for its events in all stores. */
  origin?: string | null | undefined;
}

/** An event as the outbox table holds it. */
export interface StoredEvent {
  no: string;
  aggregate: [type: string, id: string];
  type: string;
  /** The parsed payload, with a bigint for each integer that is not safe. */
  data: unknown;
  /** The payload's text. */
  json: string;
  source: string;
  channel: string;
  topic: string | null;
  routingKey: string | null;
  version: number;
  headers: Record<string, unknown>;
  traceId: string | null;
  remark: string | null;
  maxAttempts: number;
  notBefore: Date | null;
}

/** The columns that are compared. The statements take and return every value as text. */
export interface Content {
  event_no: string;
  aggregate_type: string;
  aggregate_id: string;
  event_type: string;
  event_version: string;
  event_source: string;
  publish_channel: string;
  topic: string | null;
  routing_key: string | null;
  event_payload: string;
  event_headers: string | null;
}

/** What a repeat needs beside the content. The statement `standing` explains the times. */
export interface Holder extends Content {
  status: string;
  due: string | null;
  passed: string | null;
}

export interface Row extends Content {
  trace_id: string | null;
  remark: string | null;
  max_retry_count: string;
  next_retry_time: string | null;
  id: string | null;
}

export function storedEvent(row: Row, notBefore: Date | null): StoredEvent {
  return {
    no: row.event_no,
    aggregate: [row.aggregate_type, row.aggregate_id],
    type: row.event_type,
    data: parseJson(row.event_payload),
    json: row.event_payload,
    source: row.event_source,
    channel: row.publish_channel,
    topic: row.topic,
    routingKey: row.routing_key,
    version: Number(row.event_version),
    headers: parseJson(row.event_headers ?? "{}") as Record<string, unknown>,
    traceId: row.trace_id,
    remark: row.remark,
    maxAttempts: Number(row.max_retry_count),
    notBefore,
  };
}
