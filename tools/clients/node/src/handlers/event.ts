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

export function isPromise(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === "function";
}
