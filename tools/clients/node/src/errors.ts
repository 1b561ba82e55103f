export type WaybillErrorCode =
  "invalid" | "conflict" | "no_transaction" | "no_tables" | "character_set" | "busy" | "relay";

/** An error of this package. Other errors, such as a deadlock, reach the caller as the driver threw them. */
export class WaybillError extends Error {
  override name = "WaybillError";

  constructor(readonly code: WaybillErrorCode, message: string, options?: { cause: unknown }) {
    super(message, options);
  }
}

/** Input that was refused and not written. The transaction is still usable. `field` names the column. */
export class InvalidEventError extends WaybillError {
  override name = "InvalidEventError";

  constructor(readonly field: string, message: string, options?: { cause: unknown }) {
    super("invalid", message, options);
  }
}

/**
 * An event was not written, because another one has its number `no`. `field` is the first column in which they differ.
 * The transaction is still usable, and holds the other events of the call.
 */
export class EventConflictError extends WaybillError {
  override name = "EventConflictError";

  constructor(readonly no: string, readonly field: string) {
    super("conflict", `${aboutEvent(no)}its number is taken by an event with another ${field}`);
  }
}

export type Refusal = "unsigned" | "bad_signature" | "bad_time" | "malformed";

/** A request that `receive` has refused. The message quotes neither the request nor a secret. */
export class RefusedRequestError extends Error {
  override name = "RefusedRequestError";
  /** The HTTP status to answer with: 400 for `malformed`, and else 401, at which a relay waits and loses no event. */
  readonly status: 400 | 401;

  constructor(readonly reason: Refusal, message: string) {
    super(message);
    this.status = reason === "malformed" ? 400 : 401;
  }
}

export function refuse(field: string, what: string): never {
  throw new InvalidEventError(field, `${field} ${what}`);
}

/** Returns the start of a message about an event. The number may be the bad input, so it is cleaned and cut. */
export function aboutEvent(no: unknown): string {
  const characters = typeof no === "string" ? [...no.slice(0, 130).replace(/[\p{Cc}\p{Cs}]/gu, "?")] : [];
  return `event '${characters.slice(0, 64).join("")}${characters.length > 64 ? "..." : ""}': `;
}

export function ofEvent(no: unknown, { field, message }: InvalidEventError): InvalidEventError {
  return new InvalidEventError(field, aboutEvent(no) + message);
}

export function noTransaction(options?: { cause: unknown }): WaybillError {
  const advice = "begin one, write your data and the event on its connection, and commit";
  return new WaybillError("no_transaction", `no transaction is open on this connection; ${advice}`, options);
}

interface Failure {
  message?: unknown;
  sqlMessage?: unknown;
  code?: unknown;
  errno?: unknown;
  cause?: Failure;
  /** Sequelize's and TypeORM's names for the cause. */
  parent?: Failure;
  driverError?: Failure;
  /** Prisma's, with its own engine or with a driver adapter. */
  meta?: Failure & { driverAdapterError?: Failure };
  originalCode?: unknown;
  originalMessage?: unknown;
}

/** Returns what the database said, whichever ORM has wrapped it. The code is MySQL's number or PostgreSQL's state. */
export function driverError(error: unknown): { code: string; message: string } {
  let failure: Failure = error ?? {};
  for (let level = 0; level < 5 && failure.errno === undefined; level++) {
    const { meta, driverError, parent, cause } = failure;
    const inner = meta?.driverAdapterError ?? meta ?? driverError ?? parent ?? cause;
    if (typeof inner !== "object" || inner === null) break;
    failure = inner;
  }
  const textOf = (value: unknown) => (typeof value === "string" || typeof value === "number" ? String(value) : "");
  return {
    code: textOf(failure.originalCode ?? failure.errno ?? failure.code),
    message: textOf(failure.originalMessage ?? failure.sqlMessage ?? failure.message),
  };
}

/** Returns an error that names the remedy if tables are missing or the lock is denied, and otherwise the same error. */
export function explained(error: unknown): unknown {
  const { code, message } = driverError(error);
  if (["1146", "1142", "1143", "42P01", "42501"].includes(code) && message.includes("waybill_lock")) {
    const text = "cannot lock the aggregate in the table waybill_lock. If the database has no waybill tables, or " +
      "lacks this one, run `waybill init`. The user needs `GRANT SELECT, INSERT, UPDATE ON waybill_lock`. To append " +
      "without the lock, set lockAggregates to false";
    return new WaybillError("no_tables", text, { cause: error });
  }
  const isMissing = code === "1146" || code === "42P01" || /no such table: \S+$/.test(message);
  if (!isMissing || !/biz_outbox_event|biz_event_inbox|waybill_note/.test(message)) return error;
  const advice = "create them with `waybill init`, or run the statements of schemaStatements()";
  return new WaybillError("no_tables", `this database has no waybill tables; ${advice}`, { cause: error });
}
