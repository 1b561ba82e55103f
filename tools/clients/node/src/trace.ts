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

interface Context {
  getValue(key: symbol): { spanContext(): SpanContext } | undefined;
  setValue(key: symbol, span: object | undefined): Context;
}

interface Globals {
  [API]?: { context?: { active(): Context; with(context: Context, work: () => unknown): unknown } };
}

const TRACEPARENT = /^(?!ff)[\da-f]{2}-(?!0+-)([\da-f]{32})-(?!0+-)([\da-f]{16})-([\da-f]{2})/;

/** Adds the active span's context, unless the event has a `traceparent`. A trace never makes the headers too long. */
export function addTrace(row: Row, fits: (headers: string) => boolean): void {
  const span = (globalThis as Globals)[API]?.context?.active().getValue(SPAN)?.spanContext();
  if (!span) return;
  const flags = (span.traceFlags & 0xff).toString(16).padStart(2, "0");
  const traceparent = `00-${span.traceId}-${span.spanId}-${flags}`.toLowerCase();
  if (!TRACEPARENT.test(traceparent)) return;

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

/** Runs `work` in the span that an event names, or in none: the span that started the handlers is not the event's. */
export function inTrace(traceparent: string | null, state: () => string | undefined, work: () => unknown): unknown {
  const manager = (globalThis as Globals)[API]?.context;
  if (!manager) return work();
  const active = manager.active();
  const parts = traceparent === null ? null : TRACEPARENT.exec(traceparent);
  if (!parts) return active.getValue(SPAN) ? manager.with(active.setValue(SPAN, undefined), work) : work();
  const [, traceId = "", spanId = "", flags = ""] = parts;
  const members = state()?.split(",").map((member) => member.trim());
  const traceState = members && traceStateOf(members);
  const span = remoteSpan({ traceId, spanId, traceFlags: parseInt(flags, 16), traceState, isRemote: true });
  return manager.with(active.setValue(SPAN, span), work);
}

/** Returns OpenTelemetry's `Span` for a span of another process, which records nothing here. */
function remoteSpan(context: SpanContext & { isRemote: true }): object {
  const same = (): object => span;
  const span = {
    spanContext: () => context, isRecording: () => false, end() {}, recordException() {}, updateName: same,
    setAttribute: same, setAttributes: same, setStatus: same, addEvent: same, addLink: same, addLinks: same,
  };
  return span;
}

/** Returns OpenTelemetry's `TraceState` for members of the form `key=value`. */
function traceStateOf(members: string[]) {
  const without = (key: string) => members.filter((member) => !member.startsWith(`${key}=`));
  return {
    get: (key: string) => members.find((member) => member.startsWith(`${key}=`))?.slice(key.length + 1),
    set: (key: string, value: string): object => traceStateOf([`${key}=${value}`, ...without(key)]),
    unset: (key: string): object => traceStateOf(without(key)),
    serialize: () => members.join(","),
  };
}
