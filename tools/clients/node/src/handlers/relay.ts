// One process of `waybill relay --handlers`, from its start to its exit.
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";
import { setImmediate } from "node:timers/promises";
import { cannotStart } from "../program";
import { Call, type HandlersByType, type Outcomes } from "./call";
import { type Log, logEntry } from "./log";
import { type CallMessage, type Message, messageReader, type Report } from "./messages";

/** All that a relay is started with. It is fixed at the first start, so that a restart finds the same store. */
export interface Launch {
  program: string;
  relayArguments: readonly string[];
  cwd: string;
  env: Record<string, string | undefined>;
  start: string;
  handlers: HandlersByType;
  log: Log;
  /** Only a drain has them. */
  outcomes?: Outcomes | undefined;
}

const QUOTED_ERRORS = 10;
const LAST_OUTPUT_MS = 1000;

export class Relay {
  /** Resolves with a sentence on how the process ended. It never rejects. */
  readonly ended: Promise<string>;
  /** When the relay became ready, by `performance.now()`. */
  readyAt: number | undefined;
  hasSucceeded = false;
  #child: ChildProcessWithoutNullStreams | undefined;
  readonly #calls = new Map<number, Call>();
  readonly #errors: string[] = [];
  readonly #askers = new Set<(report: Report) => void>();
  #isAsked = false;
  #lastReport: Report | undefined;

  /** Each call is in `unfinished` until its handler returns, which may be after the relay's end. */
  constructor(
    private readonly launch: Launch,
    private readonly unfinished: Set<Promise<void>>,
    private readonly onReady: () => void,
  ) {
    this.ended = this.#run().catch(({ code }: NodeJS.ErrnoException) => cannotStart(launch.program, String(code)));
  }

  async #run(): Promise<string> {
    const { program, relayArguments, cwd, env, start } = this.launch;
    const child = spawn(program, ["relay", "--handlers", "--log-format", "json", ...relayArguments], { cwd, env });
    const error = new Promise<Error>((resolve) => child.on("error", resolve));
    if (child.pid === undefined) throw await error;
    this.#child = child;
    const pipes = [child.stdin, child.stdout, child.stderr] as Socket[];
    // A pipe breaks when the relay dies, and the exit tells more about that.
    for (const pipe of pipes) pipe.on("error", () => {});
    // A drain keeps the process alive by these, because its test may have replaced the timers.
    if (!this.launch.outcomes) for (const handle of [child, ...pipes]) handle.unref();
    this.#listen(child);
    child.stdin.write(`${start}\n`);

    const closed = new Promise((resolve) => child.once("close", resolve));
    await new Promise((resolve) => child.once("exit", resolve));
    this.#child = undefined;
    this.hasSucceeded = child.exitCode === 0;
    for (const call of this.#calls.values()) call.cancel();
    const how = `waybill relay ended with status ${child.exitCode ?? child.signalCode}`;
    for (const answer of this.#askers) answer({ state: "critical", summary: how });
    // The child of a wrapper script may keep the pipes open.
    const timer = setTimeout(() => pipes.forEach((pipe) => pipe.destroy()), LAST_OUTPUT_MS).unref();
    await closed;
    clearTimeout(timer);
    return this.readyAt === undefined || this.launch.outcomes ? [how, ...this.#errors].join("\n") : how;
  }

  #listen(child: ChildProcessWithoutNullStreams): void {
    createInterface(child.stderr).on("error", () => {}).on("line", (line: string) => this.#log(...logEntry(line)));
    const read = messageReader((message, bytes) => this.#take(message, bytes));
    child.stdout.on("data", (chunk: Buffer) => {
      try {
        if (this.#child && !child.killed) read(chunk);
      } catch {
        // The parser's message would quote the output, which may be a payload.
        this.#log("error", `the output of '${this.launch.program}' does not follow the protocol for handlers`);
        child.kill("SIGKILL");
      }
    });
  }

  #log(...[level, message]: Parameters<Log>): void {
    if (level === "error" && this.#errors.push(message) > QUOTED_ERRORS) this.#errors.shift();
    this.launch.log(level, message);
  }

  #send(message: object): void {
    this.#child?.stdin.write(`${JSON.stringify(message)}\n`);
  }

  #take(message: Message, bytes: Buffer): void {
    if (message.kind === "call") {
      const answered: Promise<void> = this.#answer(message, bytes).finally(() => this.unfinished.delete(answered));
      this.unfinished.add(answered);
    } else if (message.kind === "trim" || message.kind === "cancel") {
      const call = this.#calls.get(message.call);
      call?.trim();
      if (call) this.#send({ kind: "progress", call: message.call, handled: call.handled });
      if (message.kind === "cancel") call?.cancel();
    } else if (message.kind === "status") {
      this.#isAsked = false;
      this.#lastReport = message;
      for (const answer of this.#askers) answer(message);
    } else if (message.kind === "ready") {
      this.readyAt = performance.now();
      this.onReady();
    }
  }

  async #answer(message: CallMessage, bytes: Buffer): Promise<void> {
    const call = new Call(message, bytes);
    this.#calls.set(message.call, call);
    // Messages that have already come, and the service's own input, get their turn before the handlers.
    if (!this.launch.outcomes) await setImmediate();
    const failure = await call.run(this.launch.handlers, this.launch.log, this.launch.outcomes);
    this.#calls.delete(message.call);
    this.#send({ kind: "done", call: message.call, handled: call.handled, ...failure });
  }

  get isServing(): boolean {
    return this.readyAt !== undefined && this.#child !== undefined;
  }

  /** Callers share one question, so that none pile up in front of a relay that hangs. */
  report(timeoutMs: number): Promise<Report> {
    if (!this.#isAsked) this.#send({ kind: "status" });
    this.#isAsked = true;
    return new Promise((resolve) => {
      const answer = (report: Report) => {
        clearTimeout(timer);
        this.#askers.delete(answer);
        const { delivered, retried, rejected } = this.#lastReport ?? {};
        resolve({ delivered, retried, rejected, ...report });
      };
      const summary = `the relay did not answer within ${timeoutMs} ms`;
      const timer = setTimeout(() => answer({ state: "unknown", summary }), timeoutMs);
      this.#askers.add(answer);
    });
  }

  stop(timeoutMs: number): void {
    this.#send({ kind: "stop" });
    const timer = setTimeout(() => {
      if (this.#child?.kill("SIGKILL")) this.#log("warn", `killed the relay, which did not stop in ${timeoutMs} ms`);
    }, timeoutMs);
    void this.ended.then(() => clearTimeout(timer));
  }
}
