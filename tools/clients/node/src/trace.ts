// All 1.x copies of @opentelemetry/api in a process share their state through these two symbols. Reading it there
// needs no dependency, and works where a require() would not: in a bundle, and in a package that is linked by path.
import type { Row } from "./event";

const API = Symbol.for("opentelemetry.js.api.1");
const SPAN = Symbol.for("OpenTelemetry Context Key SPAN");

interface SpanContext {
  traceId: string;
  spanId: string;
  traceFlags: number;
  traceState?: { serialize(): string };
}

interface Globals {
  [API]?: { context?: { active(): { getValue(key: symbol): { spanContext(): SpanContext } | undefined } } };
}

/** Adds the active span's context, unless the event has a `traceparent`. A trace never makes the headers too long. */
export function addTrace(row: Row, fits: (headers: string) => boolean): void {
  const span = (globalThis as Globals)[API]?.context?.active().getValue(SPAN)?.spanContext();
  if (!span) return;
  const flags = (span.traceFlags & 0xff).toString(16).padStart(2, "0");
  const traceparent = `00-${span.traceId}-${span.spanId}-${flags}`.toLowerCase();
  if (!/^00-(?!0+-)[\da-f]{32}-(?!0+-)[\da-f]{16}-/.test(traceparent)) return;

  const headers = row.event_headers ?? "{}";
  const own = Object.keys(JSON.parse(headers) as object);
  if (own.includes("traceparent")) return;
  row.trace_id ??= span.traceId.toLowerCase();
  const tracestate = own.includes("tracestate") ? undefined : span.traceState?.serialize() || undefined;
  // Joining the texts keeps the bytes of raw headers.
  const start = JSON.stringify({ traceparent, tracestate }).slice(0, -1);
  const joined = start + (own.length > 0 ? "," : "") + headers.slice(headers.indexOf("{") + 1);
  if (fits(joined)) row.event_headers = joined;
}
