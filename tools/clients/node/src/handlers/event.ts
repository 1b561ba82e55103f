import type { ReceivedEvent } from "../receive";

/** An event as a handler gets it. `attributes` and `signal` are getters, so `{ ...event }` does not copy them. */
export interface HandlerEvent extends ReceivedEvent {
  /** Begins at 1. */
  attempt: number;
  /** Aborts when the handler has run out of time, or its relay has ended. */
  signal: AbortSignal;
}

/** A return is a success, and whatever is thrown leads to a retry. A promise is awaited. */
export type Handler = (event: HandlerEvent) => unknown;

/** A handler throws this for an event that no retry would help. The event is dead at once. */
export class RejectedEventError extends Error {
  override name = "RejectedEventError";
}

/** A handler throws this to get the event again after a wait. It costs no attempt. */
export class RetryLaterError extends Error {
  override name = "RetryLaterError";
  /** The relay keeps the wait between 0.1 seconds and 30 days. One that is not above 0 means a second. */
  readonly afterMs: number;

  constructor(message: string, options: { afterMs: number; cause?: unknown }) {
    super(message, options);
    this.afterMs = options.afterMs;
  }
}

/** A handler throws this when something that it needs is down. The events of this type wait, and lose no attempt. */
export class DependencyDownError extends Error {
  override name = "DependencyDownError";
  /** The least wait before the next try, up to a day. Unless it is above 0, the relay chooses. */
  readonly afterMs: number;

  constructor(message?: string, options: { afterMs?: number; cause?: unknown } = {}) {
    super(message, options);
    this.afterMs = options.afterMs ?? 0;
  }
}

export function isPromise(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === "function";
}
