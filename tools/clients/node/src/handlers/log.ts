import type { Logger } from "./options";

export type Log = (level: keyof Logger, message: string) => void;

export function logTo(logger: Logger | undefined): Log {
  return (level, message) => {
    try {
      if (logger) logger[level]?.(message);
      else console.error(`waybill: ${level}: ${message}`);
    } catch {
      // Nobody is left to tell, and an exception in a stream's listener would end the service.
    }
  };
}

/** Reads a line of the relay's standard error. */
export function logEntry(line: string): Parameters<Log> {
  try {
    const { level, message } = JSON.parse(line) as Record<string, unknown>;
    if (typeof message !== "string") return ["error", line];
    return [level === "debug" || level === "info" ? level : level === "warning" ? "warn" : "error", message];
  } catch {
    return ["error", line];
  }
}
