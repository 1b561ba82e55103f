// Runs the program `waybill` once over a test's database, by the steps of tools/clients/README.md. This module has an
// entry of its own, so that an application's bundle needs neither child processes nor files.
import { execFile, type ExecFileException } from "node:child_process";
import { WaybillError } from "./errors";
import { cannotStart, environment, findProgram, positiveInt32, storeUrl } from "./program";
import { receive, type ReceivedEvent } from "./receive";

export interface DeliverOptions {
  /** The program to run. The default is that of the package `waybill-bin`, or else `waybill` on the PATH. */
  program?: string | undefined;
  /** How long the program may take. The default is 30 seconds. */
  timeoutMs?: number | undefined;
}

const ARGUMENTS = ["relay", "--to", "stdout:", "--drain", "--quiet"];
const STRUCTURED = { "content-type": "application/cloudevents+json" };

/**
 * Delivers the events that are committed and due, and returns them in order. A later call does not repeat them. No
 * configuration is read, so no event goes anywhere else.
 * @param store a store URL, or the path of an SQLite file.
 * @throws WaybillError with the code `relay` if the program is missing, fails, or does not end in time.
 */
export async function deliver(store: string, options: DeliverOptions = {}): Promise<ReceivedEvent[]> {
  const { program, timeoutMs = 30_000 } = options;
  if (typeof store !== "string") throw new TypeError("deliver() needs a store URL or a path, not a connection");
  positiveInt32("timeoutMs", timeoutMs);
  // On the command line, `ps` would show a password.
  const env = { ...environment(), WAYBILL_STORE: storeUrl(store, "test") };
  const output = await outputOf(findProgram(program), env, timeoutMs);
  const events: ReceivedEvent[] = [];
  for (let start = 0, end; (end = output.indexOf("\n", start)) >= 0; start = end + 1) {
    events.push(...receive(STRUCTURED, output.subarray(start, end), { unverified: true }));
  }
  return events;
}

function outputOf(program: string, env: Record<string, string | undefined>, timeout: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const options = { env, timeout, killSignal: "SIGKILL", maxBuffer: Infinity, encoding: "buffer" } as const;
    execFile(program, ARGUMENTS, options, (error, output, log) => {
      if (error === null) resolve(output);
      else reject(new WaybillError("relay", `${describe(error, program, timeout)}\n${log.toString()}`.trim()));
    }).stdin?.end();
  });
}

function describe({ code, killed, signal }: ExecFileException, program: string, timeoutMs: number): string {
  if (typeof code === "string") return cannotStart(program, code);
  if (!killed) return `waybill relay failed with status ${code ?? signal}`;
  return `waybill relay did not end within ${timeoutMs} ms; commit the test's transaction first, ` +
    "since an open one can block it";
}
