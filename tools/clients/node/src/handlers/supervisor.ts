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
  /** Resolves when the last relay has ended. It never rejects. */
  readonly finished: Promise<void>;
  restarts = 0;
  #relay: Relay | undefined;
  #trouble = "no relay is ready";
  readonly #stopping = new AbortController();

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
      this.#relay = new Relay(launch, onReady);
      const how = await this.#relay.ended;
      if (signal.aborted) return;
      const { readyAt } = this.#relay;
      if (readyAt === undefined && this.restarts === 0) throw new WaybillError("relay", how);
      if (readyAt !== undefined && performance.now() - readyAt >= STEADY_MS) waitMs = FIRST_WAIT_MS;
      this.restarts++;
      this.#trouble = how.replaceAll("\n", "; ");
      launch.log("error", `${this.#trouble}; starting another in ${waitMs} ms`);
      await sleep(waitMs, undefined, { signal, ref: false }).catch(() => {});
    }
  }

  async report(timeoutMs: number): Promise<Report> {
    return this.#relay?.isServing ? this.#relay.report(timeoutMs) : { state: "critical", summary: this.#trouble };
  }

  stop(timeoutMs: number): Promise<void> {
    if (!this.#stopping.signal.aborted) this.#relay?.stop(timeoutMs);
    this.#stopping.abort();
    return this.finished;
  }
}
