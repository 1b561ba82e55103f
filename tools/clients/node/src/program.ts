// Finds the program `waybill` and prepares what it is given, by the steps of tools/clients/README.md.
import { existsSync } from "node:fs";
import { join } from "node:path";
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
  let manifest: string;
  try {
    // A package that is installed as a link does not lie in the project, so the working directory counts too.
    manifest = require.resolve("waybill-bin/package.json", { paths: [process.cwd(), __dirname] });
  } catch {
    return undefined;
  }
  // The package's own bin/waybill needs a shell. A package for a single platform has the program itself there.
  const platform = `${process.platform}-${process.arch.replace("x64", "amd64")}`;
  const isForOnePlatform = existsSync(join(manifest, "../lib/waybill"));
  const program = join(manifest, "..", isForOnePlatform ? "" : platform, "bin/waybill");
  return existsSync(program) ? program : undefined;
}

export const findProgram = (chosen: string | undefined): string => chosen || packagedProgram() || "waybill";

export function cannotStart(program: string, code: string): string {
  return `cannot start '${program}' (${code}) on ${process.platform} ${process.arch}; install the package ` +
    "waybill-bin, which has programs for Linux on amd64 and arm64, or put waybill on the PATH, " +
    "as docs/start/install.md describes";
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
