// Finds the program `waybill` and prepares what it is given, by the steps of tools/clients/README.md.
import { existsSync } from "node:fs";
import { WaybillError } from "./errors";

export function storeUrl(store: string, user: "test" | "service"): string {
  if (/:memory:|^memory:|mode=memory/.test(store)) {
    const message = `the program cannot open a database in this process's memory; give the ${user} a file`;
    throw new WaybillError("relay", message);
  }
  // What may be a connection string stays as it is, since the program hides passwords in a URL but not in a path.
  if (/[:=]/.test(store) && !existsSync(store)) return store;
  return `sqlite:${store.replace(/[%?#]/g, encodeURIComponent)}`;
}

function packagedProgram(): string | undefined {
  try {
    // A package that is installed as a link does not lie in the project, so the working directory counts too.
    return require.resolve("waybill-bin/bin/waybill", { paths: [process.cwd(), __dirname] });
  } catch {
    return undefined;
  }
}

export const findProgram = (chosen: string | undefined): string => chosen || packagedProgram() || "waybill";

export function cannotStart(program: string, code: string): string {
  return `cannot start '${program}' (${code}) on ${process.platform} ${process.arch}; install the package ` +
    "waybill-bin of a release, or put waybill on the PATH, as docs/start/install.md describes";
}

/** Leaves out the variables that would make the program read a configuration or another store. */
export function environment(): Record<string, string | undefined> {
  return Object.fromEntries(Object.entries(process.env)
    .filter(([name]) => !name.startsWith("WAYBILL_") || name === "WAYBILL_MYSQL_PASSWORD"));
}

/** Node's timers take any other value for one millisecond. */
export function positiveInt32(name: string, value: number): number {
  if (Number.isInteger(value) && value >= 1 && value < 2 ** 31) return value;
  throw new RangeError(`${name} must be a positive 32-bit integer`);
}
