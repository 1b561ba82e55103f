/** `console` fits, and so do the loggers of pino and winston. */
export interface Logger {
  debug?(message: string): unknown;
  info(message: string): unknown;
  warn(message: string): unknown;
  error(message: string): unknown;
}

export interface HandlersOptions {
  /** A store URL, a driver's URL, or the path of an SQLite file. */
  store: string;
  /** The login, for a URL that has none. */
  user?: string | undefined;
  password?: string | undefined;
  /** The table of the events. The default is the outbox. */
  table?: string | undefined;
  /** A route's pattern. Events that it does not match are left to other relays. */
  match?: string | undefined;
  /** Whether the start creates missing tables. The default is false. */
  createTables?: boolean | undefined;
  /** The most events that are handled at once. The default is 4. */
  concurrency?: number | undefined;
  /** How long a handler may take. The default is 30 seconds. */
  timeoutMs?: number | undefined;
  /** How long `stop` waits for the handlers and the relay, which it then kills. The default is 30 seconds. */
  stopTimeoutMs?: number | undefined;
  /** Options that are added to the store's URL. */
  storeOptions?: Readonly<Record<string, string>> | undefined;
  /** Further arguments of `waybill relay`. */
  relayArguments?: readonly string[] | undefined;
  /** The program to run. The default is that of the package `waybill-bin`, or else `waybill` on the PATH. */
  program?: string | undefined;
  /** Gets the relay's log and the handlers' failures. By default they go to standard error. */
  logger?: Logger | undefined;
}

export interface HandlersStatus {
  /** Whether this instance's relay runs and can use its store. A probe should go by this, and an alert by `state`. */
  ready: boolean;
  /** As from `waybill check`. It is `critical` while no relay runs, and `unknown` if the relay can't tell in time. */
  state: "ok" | "warning" | "critical" | "unknown";
  /** One line that says why. */
  summary: string;
  /** The store's figures, or null if they are not known. */
  backlog: number | null;
  dead: number | null;
  oldestSeconds: number | null;
  /** The counts since the current relay started, as it last reported them. */
  delivered: number;
  retried: number;
  rejected: number;
  /** How many relays have ended unasked since `start`. */
  restarts: number;
}
