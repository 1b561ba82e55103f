import { WaybillError } from "../errors";
import { environment, findProgram, positiveInt32 } from "../program";
import type { Outcomes } from "./call";
import type { Handler, HandlerEvent } from "./event";
import type { Inbox } from "./inbox";
import { logTo } from "./log";
import type { Report } from "./messages";
import type { HandlersOptions, HandlersStatus } from "./options";
import { type Launch, Relay } from "./relay";
import { storeOf } from "./store";
import { Supervisor } from "./supervisor";

type Types = string | readonly string[];
type InboxHandler<Transaction> = (event: HandlerEvent, transaction: Transaction) => unknown;

/** Calls functions of this process for the events of one table. It runs the real relay as a child process. */
export class Handlers {
  private readonly stopTimeoutMs: number;
  private readonly byType = new Map<string, Handler[]>();
  private readonly typesByInbox = new Map<string, string[]>();
  private supervisor: Supervisor | undefined;
  private isRunning = false;

  constructor(private readonly options: HandlersOptions) {
    if (typeof options?.store !== "string" || !options.store) throw new TypeError("store must be a URL or a path");
    this.stopTimeoutMs = positiveInt32("stopTimeoutMs", options.stopTimeoutMs ?? 30_000);
    for (const name of ["concurrency", "timeoutMs"] as const) positiveInt32(name, options[name] ?? 1);
  }

  /** Adds a handler, before the start. The type `*` stands for all types that have no handler of their own. */
  on(types: Types, handler: Handler): this;
  /** Adds a handler that runs in one transaction with the inbox, so that its work in that database is done once. */
  on<Transaction>(types: Types, inbox: Inbox<Transaction>, handler: InboxHandler<Transaction>): this;
  on(types: Types, ...rest: [Handler] | [Inbox<unknown>, InboxHandler<unknown>]): this {
    if (this.isRunning) throw new Error("add handlers before start()");
    const list = [...new Set([types].flat())];
    if (list.length === 0 || list.some((type) => typeof type !== "string" || !type)) {
      throw new TypeError("a handler needs an event type, or a list of them");
    }
    if (typeof rest.at(-1) !== "function") throw new TypeError("the last argument of on() must be a function");
    if (isGeneratorFunction(rest.at(-1))) throw new TypeError("the handler is a generator, so a call would not run it");
    const handler = rest.length === 1 ? rest[0] : rest[0].wrap(rest[1]);
    if (rest.length === 2) this.reserveInbox(rest[0].name, list);
    for (const type of list) this.byType.set(type, [...(this.byType.get(type) ?? []), handler]);
    return this;
  }

  /**
   * Starts the relay, and resolves when it is ready or `stop` has ended it. From then on, a relay that dies is
   * replaced. The relay does not keep this process alive.
   * @throws WaybillError with the code `relay` if the program is missing, or ends before it is ready.
   */
  async start(): Promise<void> {
    await keepingAlive(this.supervise().started);
  }

  /** Starts as `start` does, and keeps this process alive until `stop`. It is for a process that only handles. */
  async run(): Promise<void> {
    const { started, finished } = this.supervise();
    await keepingAlive(started.then(() => finished));
  }

  /**
   * Handles the events that are committed and due, one at a time, and returns them. Tests call it in place of `start`.
   * @throws the first error of a handler other than a RetryLaterError, or else a WaybillError with the code `relay`.
   */
  async drain({ timeoutMs = 30_000 } = {}): Promise<HandlerEvent[]> {
    positiveInt32("timeoutMs", timeoutMs);
    this.checkStart();
    const outcomes: Outcomes = { handled: [], failures: [] };
    const relayArguments = [...this.options.relayArguments ?? [], "--drain"];
    const options = { ...this.options, concurrency: 1, relayArguments };
    const relay = new Relay(this.launch(options, outcomes), new Set(), () => {});
    let isLate = false;
    const timer = setTimeout(() => {
      isLate = true;
      relay.stop(this.stopTimeoutMs);
    }, timeoutMs);
    const how = await relay.ended;
    clearTimeout(timer);
    if (isLate) {
      throw new WaybillError("relay", "the drain did not end in time; commit the test's transaction first, " +
        "since an open one can block the relay");
    }
    if (outcomes.failures.length > 0) throw outcomes.failures[0];
    if (!relay.hasSucceeded) throw new WaybillError("relay", how);
    return outcomes.handled;
  }

  /**
   * Waits up to `stopTimeoutMs` for the running handlers and the relay to end. It may be called at any time. A handler
   * must not await it, or it waits that long for itself.
   */
  async stop(): Promise<void> {
    await keepingAlive(this.supervisor?.stop(this.stopTimeoutMs));
  }

  /** Asks the relay whether events arrive, and waits at most `timeoutMs` for its answer. */
  async status({ timeoutMs = 5000 } = {}): Promise<HandlersStatus> {
    positiveInt32("timeoutMs", timeoutMs);
    const report: Report = this.supervisor && this.isRunning ? await this.supervisor.report(timeoutMs) :
      { state: "critical", summary: "the handlers are not running" };
    const { state, summary, backlog = null, dead = null, delivered = 0, retried = 0, rejected = 0 } = report;
    return {
      state, summary, backlog, dead, oldestSeconds: report.oldest_seconds ?? null, delivered, retried, rejected,
      restarts: this.supervisor?.restarts ?? 0,
      ready: report.ready ?? false,
    };
  }

  private reserveInbox(name: string, types: string[]): void {
    const taken = this.typesByInbox.get(name) ?? [];
    const shared = types.find((type) => taken.includes(type));
    if (shared) {
      throw new Error(`two handlers of the type '${shared}' have the inbox name '${name}', ` +
        "so one would hide events from the other");
    }
    this.typesByInbox.set(name, [...taken, ...types]);
  }

  private checkStart(): void {
    if (this.isRunning) throw new Error("the handlers are running already");
    if (this.byType.size === 0) throw new Error("there is no handler; add one with on()");
  }

  private launch(options: HandlersOptions, outcomes?: Outcomes): Launch {
    const { user, password, table, match, concurrency, relayArguments = [] } = options;
    const store = storeOf(options);
    const start = JSON.stringify({
      kind: "start", protocol: 1, store, types: [...this.byType.keys()], user, password, table,
      match, concurrency, store_options: options.storeOptions, create_tables: options.createTables,
      inboxes: [...this.typesByInbox.keys()], timeout_ms: options.timeoutMs, drain: outcomes && true,
    });
    return {
      program: findProgram(options.program), relayArguments: [...relayArguments], cwd: process.cwd(),
      env: environment(), start, handlers: this.byType, log: logTo(options.logger), outcomes,
    };
  }

  private supervise(): Supervisor {
    this.checkStart();
    this.supervisor = new Supervisor(this.launch(this.options), () => (this.isRunning = false));
    this.isRunning = true;
    return this.supervisor;
  }
}

/** Node's own function of this name misses a method that went through `bind`. */
const isGeneratorFunction = (value: unknown) => Object.prototype.toString.call(value).endsWith("GeneratorFunction]");

/** Node exits when it has only promises to wait for, and the relay's pipes are set not to count. */
async function keepingAlive(promise: Promise<void> | undefined): Promise<void> {
  const timer = setInterval(() => {}, 2 ** 30);
  try {
    await promise;
  } finally {
    clearInterval(timer);
  }
}
