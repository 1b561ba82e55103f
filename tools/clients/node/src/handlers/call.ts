// Runs the handlers for the events of one call.
import { performance } from "node:perf_hooks";
import { inspect } from "node:util";
import { aboutEvent } from "../errors";
import { parseJson } from "../json";
import { inTrace } from "../trace";
import {
  DependencyDownError, type Handler, type HandlerEvent, isPromise, RejectedEventError, RetryLaterError,
} from "./event";
import type { Log } from "./log";
import type { CallMessage, EventItems } from "./messages";

export type HandlersByType = ReadonlyMap<string, readonly Handler[]>;

/** The attributes and the signal would each cost more than all the rest, so they are made on demand. */
class CalledEvent implements HandlerEvent {
  no: string;
  origin = null;
  type: string;
  source: string;
  aggregate: [string, string];
  topic: string | null;
  contentType: string;
  attempt: number;
  body: Buffer;
  json = (): unknown => parseJson(this.body.toString());
  readonly #attributesText: () => string;
  #attributes: Record<string, string> | undefined;
  #controller: AbortController | undefined;

  constructor(items: EventItems, bytes: Buffer, start: number) {
    const [no, type, source, aggregateType, aggregateId, topic, contentType, attempt, , before, size] = items;
    this.no = no;
    this.type = type;
    this.source = source;
    this.aggregate = [aggregateType, aggregateId];
    this.topic = topic;
    this.contentType = contentType;
    this.attempt = attempt;
    this.body = bytes.subarray(start + before, start + before + size);
    this.#attributesText = () => bytes.toString("utf8", start, start + before);
  }

  get attributes(): Record<string, string> {
    return (this.#attributes ??= JSON.parse(this.#attributesText()) as Record<string, string>);
  }

  get signal(): AbortSignal {
    return (this.#controller ??= new AbortController()).signal;
  }

  static abort(event: CalledEvent): void {
    (event.#controller ??= new AbortController()).abort();
  }
}

/** What a drain tells its test. */
export interface Outcomes {
  handled: HandlerEvent[];
  failures: unknown[];
}

interface Failure {
  failure: "retry" | "reject" | "later" | "down";
  after_ms?: number;
  reason: string;
}

export class Call {
  handled = 0;
  #isTrimmed = false;
  #isCancelled = false;
  #current: CalledEvent | undefined;

  constructor(private readonly message: CallMessage, private readonly bytes: Buffer) {}

  trim(): void {
    this.#isTrimmed = true;
  }

  cancel(): void {
    this.#isCancelled = true;
    if (this.#current) CalledEvent.abort(this.#current);
  }

  /** Never rejects. */
  async run(byType: HandlersByType, log: Log, outcomes?: Outcomes): Promise<Failure | undefined> {
    const end = performance.now() + this.message.slice_ms;
    let start = 0;
    try {
      for (const items of this.message.events) {
        if (this.#isCancelled || (this.handled > 0 && (this.#isTrimmed || performance.now() >= end))) break;
        const { 8: traceparent, 9: attributesBytes, 10: bodyBytes } = items;
        const event = (this.#current = new CalledEvent(items, this.bytes, start));
        start += attributesBytes + bodyBytes;
        const handlers = byType.get(event.type) ?? byType.get("*");
        if (!handlers) throw new Error(`the type '${event.type}' has no handler`);
        let rejection: RejectedEventError | undefined;
        for (const handler of handlers) {
          if (this.#isCancelled) event.signal.throwIfAborted();
          try {
            const result = inTrace(traceparent, () => event.attributes.tracestate, () => begun(handler(event)));
            if (result) await (result as Promise<unknown>);
          } catch (error) {
            if (!(error instanceof RejectedEventError)) throw error;
            // No retry follows a rejection, so the other handlers would never get the event.
            rejection ??= error;
          }
        }
        if (rejection) throw rejection;
        this.handled++;
        outcomes?.handled.push(event);
      }
      return undefined;
    } catch (error) {
      const { details, ...failure } = describe(error);
      if (failure.failure === "later") return failure; // Nothing has gone wrong, so it is no warning.
      outcomes?.failures.push(error);
      const what = failure.failure === "reject" ? "rejected it" : `failed in attempt ${this.#current?.attempt}`;
      log("warn", `${aboutEvent(this.#current?.no)}the handler ${what}: ${details}`);
      return failure;
    }
  }
}

/** An ORM's query runs only when it is awaited, which has to happen within the event's trace. */
const begun = (result: unknown) => (isPromise(result) ? Promise.resolve(result) : undefined);

const MAX_REASON = 1000;

function meaningOf(error: unknown): Omit<Failure, "reason"> {
  if (error instanceof RetryLaterError || error instanceof DependencyDownError) {
    // JSON would make null of Infinity, and so the shortest wait of the longest.
    const wait = Math.min(error.afterMs, Number.MAX_SAFE_INTEGER);
    return { failure: error instanceof RetryLaterError ? "later" : "down", after_ms: wait };
  }
  return { failure: error instanceof RejectedEventError ? "reject" : "retry" };
}

function describe(error: unknown): Failure & { details: string } {
  try {
    const details = inspect(error);
    const { name = "Error", message } = Object(error) as Partial<Error>;
    const text = typeof message === "string" ? `${name}: ${message}` : details;
    // JSON.stringify would write half a surrogate pair as an escape that is not Unicode.
    const reason = text.slice(0, MAX_REASON).replace(/\p{Cs}/gu, "\ufffd");
    return { ...meaningOf(error), reason, details };
  } catch {
    const reason = "the handler threw a value that cannot be shown";
    return { failure: "retry", reason, details: reason };
  }
}
