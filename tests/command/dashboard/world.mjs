// A store with events in every state, `waybill serve` on it, and a browser.

import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";

const { WAYBILL_COMMAND, WAYBILL_DASHBOARD_NODE, WAYBILL_SCREENSHOTS } = process.env;
const require = createRequire(join(WAYBILL_DASHBOARD_NODE, "package.json"));
const { chromium } = require("playwright-core");
const axe = require("axe-core").source;

// As in testkit/waiting.py: only a test that fails waits so long.
export const kPatience = 120_000 * Number(process.env.WAYBILL_TEST_PATIENCE || 1); // ms

export const kTokens = {
  operate: "an-operator's-token",
  read: "a-reader's-token--",
  ingest: "a-producer's-token",
  manage: "a-manager's-token-",
  "operate,manage": "a-token-for-the-night",
};

export const kPhone = { viewport: { width: 375, height: 750 }, hasTouch: true, isMobile: true };

export const folder = mkdtempSync(join(tmpdir(), "waybill-dashboard."));
mkdirSync(WAYBILL_SCREENSHOTS, { recursive: true });
writeFileSync(
  join(folder, "tokens"),
  Object.entries(kTokens)
    .map(([role, text]) => `${role} ${role.replace(",", "-")}-name ${text}\n`)
    .join(""),
);

/** What the program says, when it ends with that status. */
export function run(program, words, environment = {}, input = "", status = 0) {
  const options = { cwd: folder, env: { ...process.env, ...environment }, input, encoding: "utf8" };
  const done = spawnSync(program, words, options);
  assert.equal(done.status, status, `${program} ${words.join(" ")}: ${done.stderr}`);
  return done.stdout;
}

export const waybill = (verb, words = [], input = "", status = 0) =>
  run(WAYBILL_COMMAND, [verb, "--store", "sqlite:events.db", ...words], {}, input, status);

export const put = (events) => waybill("put", [], events.map((event) => JSON.stringify(event) + "\n").join(""));

export const event = (number, more = {}) => ({
  event_no: `E${number}`,
  aggregate_type: "ORDER",
  aggregate_id: String(number % 7),
  event_type: "ORDER_PAID",
  event_source: "shop",
  topic: "order.paid",
  event_payload: { number },
  ...more,
});

export class Server {
  port = 0;

  constructor(store = "sqlite:events.db", tokens = "tokens", words = []) {
    this.words = words;
    this.store = store;
    this.tokens = tokens;
  }

  async start() {
    const words = ["serve", "--store", this.store, "--listen", `127.0.0.1:${this.port}`, "--tokens", this.tokens];
    words.push("--allow-destination", "http://127.0.0.1:*", ...this.words);
    this.process = spawn(WAYBILL_COMMAND, words, { cwd: folder, stdio: ["ignore", "ignore", "pipe"] });
    for await (const line of createInterface(this.process.stderr)) {
      const found = /listening on (https?:\/\/127\.0\.0\.1:(\d+))/.exec(line);
      if (!found) continue;
      [, this.address, this.port] = found;
      return;
    }
    assert.fail("waybill serve ended");
  }

  async stop() {
    const ended = new Promise((resolve) => this.process.once("exit", resolve));
    this.process.kill("SIGTERM");
    await ended;
  }
}

let stores = 0;

/** A new store with its server, for one test. */
export async function ownStore(context, tokens) {
  const server = new Server(`sqlite:own-${++stores}.db`, tokens);
  const waybill = (words, input, status) => run(WAYBILL_COMMAND, words, { WAYBILL_STORE: server.store }, input, status);
  const put = (events) => waybill(["put"], events.map((event) => JSON.stringify(event) + "\n").join(""));
  waybill(["init"]);
  await server.start();
  context.after(() => server.stop());
  return { server, waybill, put };
}

export const server = new Server();
let browser;

export async function begin() {
  await server.start();
  const args = process.getuid() === 0 ? ["--no-sandbox"] : []; // it does not start otherwise
  browser = await chromium.launch({ executablePath: process.env.WAYBILL_CHROMIUM ?? "/usr/bin/chromium", args });
}

export async function end() {
  await browser?.close();
  await server.stop();
  rmSync(folder, { recursive: true });
}

/** A page in a browser of its own, with a token. `problems`: what its console said; must stay empty. */
export async function open(hash, { token = kTokens.operate, server: { address } = server, ...options } = {}) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 900 }, locale: "en-US", ...options });
  context.setDefaultTimeout(kPatience);
  const page = await context.newPage();
  page.problems = [];
  page.on("console", (message) => message.type() === "error" && page.problems.push(message.text()));
  page.on("pageerror", (error) => page.problems.push(error.stack));
  await page.addInitScript((text) => text && sessionStorage.setItem("waybill.token", text), token);
  await page.goto(`${address}/${hash}`);
  return page;
}

/** Chromium's error for a request to a server that stops depends on how far the request had come. */
export const isLostConnection = (text) => /ERR_(CONNECTION_|EMPTY_RESPONSE|SOCKET_NOT_CONNECTED)/.test(text);

export async function close(page) {
  assert.deepEqual(page.problems, []);
  await page.context().close();
}

/** The cell's text, once it is there. */
export const see = (page, selector, text) => page.locator(selector).filter({ hasText: text }).first().waitFor();

/** Keeps a picture for people. Nothing may stand out to the right. */
export async function picture(page, name, { fullPage = true } = {}) {
  await page.screenshot({ path: join(WAYBILL_SCREENSHOTS, `${name}.png`), fullPage });
  const { wide, room } = await page.evaluate(() => ({ wide: document.documentElement.scrollWidth, room: innerWidth }));
  assert.ok(wide <= room, `${name} is ${wide} wide and has ${room}`);
}

/** Asks axe, too, what a person with a screen reader or weak eyes would miss. */
export async function inspect(page, name) {
  await picture(page, name);
  await page.evaluate(axe);
  const { violations } = await page.evaluate(() => globalThis.axe.run());
  const told = violations.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html).join(" ")}`);
  assert.deepEqual(told, [], name);
}
