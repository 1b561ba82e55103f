// The main flows on the database servers and over HTTPS, and what only a relay that does nothing can show.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { fileURLToPath } from "node:url";
import { close, event, folder, inspect, kPhone, kTokens, open, ownStore, picture, run, see, Server } from "./world.mjs";

const { WAYBILL_COMMAND } = process.env;
const click = (page, name) => page.getByRole("button", { name, exact: true }).click();

/** Runs Python with the test kit, which has the databases' drivers, and returns what it prints. */
function python(code, ...values) {
  const PYTHONPATH = fileURLToPath(new URL("../../..", import.meta.url));
  const program = `from sys import argv; from tests.support.testkit import *; ${code}`;
  return run("/usr/bin/python3", ["-B", "-c", program, ...values], { PYTHONPATH }).trim();
}

function newDatabase(context, variable) {
  const [server] = process.env[variable].trim().split(" ");
  const name = python("print(unique_name())");
  context.after(() => python("sql(argv[1], 'DROP DATABASE ' + argv[2])", server, name));
  return python("sql(argv[1], 'CREATE DATABASE ' + argv[2]); print(changed(argv[1], database=argv[2]))", server, name);
}

/** An operator finds a dead event, retries it, cancels another, and adds a subscription whose test arrives. */
async function mainFlows(store, words = []) {
  const waybill = (words, input, status) => run(WAYBILL_COMMAND, words, { WAYBILL_STORE: store }, input, status);
  waybill(["init"]);
  for (const one of [event(1, { event_payload: { name: "张伟" } }), event(2)]) waybill(["put"], JSON.stringify(one));
  waybill(["relay", "--drain", "--to", "exec:false?other=reject"], "", 3);
  const server = new Server(store, "tokens", words);
  await server.start();
  const receiver = createServer((request, response) => response.end(`got ${request.url.length}`));
  await once(receiver.listen(0, "127.0.0.1"), "listening");
  try {
    const page = await open("", { server, token: kTokens["operate,manage"], ignoreHTTPSErrors: true });
    await see(page, ".figure", "Backlog");
    await page.evaluate(() => (location.hash = "#/dead"));
    await page.getByRole("link", { name: "E1", exact: true }).click();
    await see(page, "main", "张伟");
    await page.goBack();
    await page.getByLabel("Choose E1", { exact: true }).check();
    await click(page, "Retry 1 chosen…");
    await click(page, "Retry 1 event");
    await page.getByRole("link", { name: "E1", exact: true }).waitFor({ state: "detached" });
    await page.getByRole("button", { name: "Cancel all that fit" }).click();
    await click(page, "Cancel 1 event");
    await see(page, "main p", "No dead event fits.");
    assert.match(waybill(["list"]), /E2 +cancelled[^]*E1 +pending|E1 +pending[^]*E2 +cancelled/);

    await page.evaluate(() => (location.hash = "#/subscriptions"));
    await click(page, "Add a subscription…");
    await page.getByLabel("Name").fill("acme");
    await page.getByLabel("Destination URL").fill(`http://127.0.0.1:${receiver.address().port}/?mode=live`);
    await click(page, "Save");
    await page.getByLabel("Secret", { exact: true }).waitFor();
    await click(page, "Back");
    await click(page, "Test… acme");
    await click(page, "Send");
    await see(page, "dialog pre", `got ${"/?mode=live".length}`);
    await close(page);
  } finally {
    receiver.close();
    await server.stop();
  }
}

export const onMysql = (context) => mainFlows(newDatabase(context, "WAYBILL_TEST_MYSQL"));
export const onPostgres = (context) => mainFlows(newDatabase(context, "WAYBILL_TEST_POSTGRES"));

export function overHttps() {
  const made = "from pathlib import Path; print(*certificates.new_certificate(Path(), 'localhost'))";
  const [certificate, key] = python(`from tests.support.testkit import certificates; ${made}`).split(" ");
  return mainFlows("sqlite:https.db", ["--certificate", certificate, "--key", key]);
}

export async function frozenRelay(context) {
  const { server, waybill, put } = await ownStore(context);
  const relay = spawn(WAYBILL_COMMAND, ["relay", "--store", server.store, "--to", "stdout:"], { cwd: folder });
  context.after(() => relay.kill("SIGKILL"));
  const page = await open("#/relays", { server });
  await see(page, ".relays tr", "running");
  await page.evaluate(() => (location.hash = "#/"));
  await see(page, "main", "*=stdout:");
  // The write lock makes sure that the relay freezes outside a transaction.
  const past = new Date(Date.now() - 120_000).toISOString();
  const steps = [
    "import os, signal; db = Session(argv[1]); db('BEGIN IMMEDIATE'); os.kill(int(argv[2]), signal.SIGSTOP)",
    `db("UPDATE waybill_note SET value = json_set(value, '$[0].started', ?) WHERE name = 'relays'", argv[3])`,
    "db('COMMIT')",
  ];
  python(steps.join("; "), server.store, String(relay.pid), past);
  put([event(1, { create_time: past })]);
  await see(page, "main", "is stalled");
  await inspect(page, "stalled");
  assert.match(waybill(["who"]), /stalled/);
  const phone = await open("#/relays", { server, ...kPhone });
  await see(phone, ".relays tr", "stalled");
  await picture(phone, "stalled-phone");
  await close(phone);
  await close(page);
}
