// Keeps a relay running from a start to a stop.
import { setTimeout as sleep } from "node:timers/promises";
import { WaybillError } from "../errors";
import type { Report } from "./messages";
import { type Launch, Relay } from "./relay";

const FIRST_WAIT_MS = 100;
const LONGEST_WAIT_MS = 10_000;
const STEADY_MS = 1000;

export class Supervisor {
  /** Rejects if the first relay ends unasked before it is ready. */
  readonly started: Promise<void>;
  /** Resolves when the last relay has ended, and the handlers have too or are given up. It never rejects. */
  readonly finished: Promise<void>;
  restarts = 0;
  #relay: Relay | undefined;
  #trouble = "no relay is ready";
  readonly #stopping = new AbortController();
  readonly #unfinished = new Set<Promise<void>>();
  #stopDeadline = 0;

  constructor(launch: Launch, onEnd: () => void) {
    let onReady!: () => void;
    const ready = new Promise<void>((resolve) => (onReady = resolve));
    const running = this.#run(launch, onReady).finally(onEnd);
    this.started = Promise.race([ready, running]);
    this.finished = running.catch(() => {});
  }

  async #run(launch: Launch, onReady: () => void): Promise<void> {
    const { signal } = this.#stopping;
    for (let waitMs = FIRST_WAIT_MS; !signal.aborted; waitMs = Math.min(2 * waitMs, LONGEST_WAIT_MS)) {
      this.#relay = new Relay(launch, this.#unfinished, onReady);
      const how = await this.#relay.ended;
      if (signal.aborted) break;
      const { readyAt } = this.#relay;
      if (readyAt === undefined && this.restarts === 0) throw new WaybillError("relay", how);
      if (readyAt !== undefined && performance.now() - readyAt >= STEADY_MS) waitMs = FIRST_WAIT_MS;
      this.restarts++;
      this.#trouble = how.replaceAll("\n", "; ");
      launch.log("error", `${this.#trouble}; starting another in ${waitMs} ms`);
      await sleep(waitMs, undefined, { signal, ref: false }).catch(() => {});
    }
    await this.#awaitHandlers();
    if (this.#unfinished.size > 0) launch.log("warn", "the time for the stop is over, and a handler is still running");
  }

  async #awaitHandlers(): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    const leftMs = Math.max(0, this.#stopDeadline - performance.now());
    const late = new Promise((resolve) => (timer = setTimeout(resolve, leftMs)));
    await Promise.race([Promise.all(this.#unfinished), late]);
    clearTimeout(timer);
  }

  async report(timeoutMs: number): Promise<Report> {
    return this.#relay?.isServing ? this.#relay.report(timeoutMs) : { state: "critical", summary: this.#trouble };
  }

  stop(timeoutMs: number): Promise<void> {
    if (this.#stopping.signal.aborted) return this.finished;
    this.#stopDeadline = performance.now() + timeoutMs;
    this.#relay?.stop(timeoutMs);
    this.#stopping.abort();
    return this.finished;
  }
}
