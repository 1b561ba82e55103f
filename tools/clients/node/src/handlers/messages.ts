// Cuts the relay's output into the messages of docs/contributing/handlers.md.
import type { HandlersStatus } from "./options";

export type EventItems = [
  no: string, type: string, source: string, aggregateType: string, aggregateId: string, topic: string | null,
  contentType: string, attempt: number, traceparent: string | null, attributesBytes: number, bodyBytes: number,
];

export interface CallMessage {
  kind: "call";
  call: number;
  events: EventItems[];
  slice_ms: number;
  bytes: number;
}

export type Report = Pick<HandlersStatus, "state" | "summary"> & { ready?: boolean } &
  Partial<Record<"backlog" | "dead" | "oldest_seconds" | "delivered" | "retried" | "rejected", number>>;

export type Message =
  CallMessage | { kind: "status" } & Report | { kind: "ready" } | { kind: "trim" | "cancel"; call: number };

/** Returns a function that takes each chunk of the output. It throws at a line that is not JSON. */
export function messageReader(take: (message: Message, bytes: Buffer) => void): (chunk: Buffer) => void {
  let parts: Buffer[] = [];
  let message: Message | undefined;
  let missing = 0;
  function joinedWith(last: Buffer): Buffer {
    const whole = parts.length === 0 ? last : Buffer.concat([...parts, last]);
    parts = [];
    return whole;
  }
  return (chunk) => {
    for (;;) {
      if (!message) {
        const end = chunk.indexOf("\n");
        if (end < 0) break;
        message = JSON.parse(joinedWith(chunk.subarray(0, end)).toString()) as Message;
        missing = message.kind === "call" ? message.bytes : 0;
        chunk = chunk.subarray(end + 1);
      }
      if (chunk.length < missing) {
        missing -= chunk.length;
        break;
      }
      take(message, joinedWith(chunk.subarray(0, missing)));
      chunk = chunk.subarray(missing);
      message = undefined;
    }
    if (chunk.length > 0) parts.push(chunk);
  };
}
