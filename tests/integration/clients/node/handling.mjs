// What the tests of handlers share.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Handlers } from "waybill/handlers";
import { required } from "./support.mjs";

export async function until(isDone, lines = []) {
  for (const end = Date.now() + 120_000; !(await isDone()); await sleep(20)) {
    assert.ok(Date.now() < end, `never came true: ${isDone}\n${lines.join("\n")}`);
  }
}

/** Gives `work` handlers with quick retries and the lines of their log, and stops them afterwards. */
export async function withHandlers(options, work) {
  const lines = [];
  const keep = (line) => lines.push(line);
  const handlers = new Handlers({
    program: required("WAYBILL_COMMAND"), logger: { info: keep, warn: keep, error: keep }, timeoutMs: 600_000,
    relayArguments: ["--retry", "10ms", "--poll", "20ms"], ...options,
  });
  try {
    await work(handlers, lines);
  } finally {
    await handlers.stop();
  }
}

export const delivered = (handlers, count, lines) =>
  until(async () => (await handlers.status()).delivered === count, lines);
