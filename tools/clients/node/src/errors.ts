export type WaybillErrorCode = "invalid" | "no_transaction" | "no_tables" | "character_set" | "busy";

/** An error of this package. Other errors, such as a deadlock, reach the caller as the driver threw them. */
export class WaybillError extends Error {
  override name = "WaybillError";

  constructor(readonly code: WaybillErrorCode, message: string, options?: { cause: unknown }) {
    super(message, options);
  }
}

/** Input that was refused. Nothing was written, and the transaction is still usable. `field` names the column. */
export class InvalidEventError extends WaybillError {
  override name = "InvalidEventError";

  constructor(readonly field: string, message: string, options?: { cause: unknown }) {
    super("invalid", message, options);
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

interface DriverError {
  message?: string;
  sqlMessage?: string;
  code?: unknown;
  errno?: unknown;
  cause?: unknown;
}

/** Returns the driver's own error, which some ORMs wrap in one of theirs. */
export function driverError(error: unknown): DriverError {
  const outer: DriverError = error ?? {};
  return outer.errno === undefined && outer.cause instanceof Error ? outer.cause : outer;
}

/** Returns an error that names the remedy if the tables are missing, and otherwise the same error. */
export function explained(error: unknown): unknown {
  const { code, errno, message = "" } = driverError(error);
  const isMissing = errno === 1146 || code === "42P01" || message.includes("no such table");
  if (!isMissing || !/biz_outbox_event|biz_event_inbox|waybill_note/.test(message)) return error;
  const advice = "create them with `waybill init`, or run schemaStatements()";
  return new WaybillError("no_tables", `this database has no waybill tables; ${advice}`, { cause: error });
}
