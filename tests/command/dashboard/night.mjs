// An operator's night: one store in which events wait for every reason, and the jobs that get them moving.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import {
  close,
  event,
  folder,
  inspect,
  isLostConnection,
  kPatience,
  kTokens,
  open,
  picture,
  run,
  see,
  Server,
} from "./world.mjs";

const kStore = "sqlite:night.db";
const kBoth = kTokens["operate,manage"];
const kTomorrow = { next_retry_time: new Date(Date.now() + 86_400_000).toJSON() };

const waybill = (words, input) => run(process.env.WAYBILL_COMMAND, [...words, "--store", kStore], {}, input);
const sql = (statement) => run("sqlite3", ["-cmd", ".timeout 20000", "night.db", statement]);

/** The first letter of an event's number is its aggregate. */
function put(topic, numbers, more = {}) {
  const line = (event_no) => JSON.stringify(event(0, { event_no, topic, aggregate_id: event_no[0], ...more })) + "\n";
  waybill(["put"], numbers.map(line).join(""));
}

const visit = (page, hash) => page.evaluate((text) => (location.hash = text), hash);
const press = (page, name) => page.getByRole("button", { name, exact: true }).click();
const says = (page, text) => see(page, ".reasons li", text);

async function explains(page, number, ...texts) {
  await visit(page, `#/event/${number}`);
  await see(page, "h1", number);
  for (const text of texts) await says(page, text);
}

/** Inspects the page in the light at a desk, and in the dark on a phone. */
async function inspectTwice(page, name) {
  await inspect(page, name);
  await page.setViewportSize({ width: 390, height: 800 });
  await page.evaluate(() => globalThis.waybillTheme.set("dark"));
  await inspect(page, `${name}-phone`);
  await page.setViewportSize({ width: 1280, height: 900 });
  await page.evaluate(() => globalThis.waybillTheme.set("system"));
}

/** Starts a webhook that gives the events in `answers` their status, never answers L1, and takes the others. */
async function startHook(context) {
  const hook = { answers: { R1: 500, D1: 422 }, got: [] };
  const server = createServer((request, response) => {
    const number = request.headers["ce-id"];
    const status = hook.answers[number] ?? 200;
    if (number === "L1") return;
    if (status === 200) hook.got.push(number);
    response.writeHead(status).end(status === 200 ? "" : "no such customer");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.after(() => server.close().closeAllConnections());
  hook.url = `http://127.0.0.1:${server.address().port}`;
  hook.hasGot = async (number, times = 1) => {
    const end = Date.now() + kPatience;
    while (hook.got.filter((one) => one === number).length < times) {
      assert.ok(Date.now() < end, `${number} is not ${times} times among ${hook.got}`);
      await setTimeout(50);
    }
  };
  return hook;
}

function startRelay(context, { url }) {
  const routes = {
    order: `to = "${url}/orders?reject_on=422"\nname = "shop"`,
    gone: 'to = "exec:./missing"',
    held: 'to = "exec:true"',
    slow: 'to = "exec:true"\nrate = "1/h"',
    hang: `to = "${url}/hang?timeout=5m"`,
  };
  const sections = Object.entries(routes).map(([topic, keys]) => `[[route]]\nmatch = "${topic}"\n${keys}\n`);
  writeFileSync(join(folder, "night.toml"), sections.join(""));
  waybill(["pause", "--config", "night.toml", "--reason", "moving house", "held"]);
  const words = ["relay", "--store", kStore, "--config", "night.toml", "--owner", "edge", "--partitions"];
  words.push(..."--retry 1h --lease 10m --poll 100ms --allow-destination exec:false".split(" "));
  const relay = spawn(process.env.WAYBILL_COMMAND, words, { cwd: folder, stdio: "ignore" });
  context.after(() => relay.kill("SIGKILL"));
  return relay;
}

async function reasonsOfEvents(page) {
  await explains(page, "S1", /Route order=shop: It is not due yetDue in 23 h/);
  await explains(page, "R1", /It is not due yet: HTTP 500.*Next try in/);
  await explains(page, "D2", /blocked behind D1 of its aggregate, which is dead: HTTP 422.*Retry D1…/);
  await page.locator(".reasons").getByRole("link", { name: "D1" }).click();
  await says(page, /It is dead.*refused it for good/);
  await explains(page, "G1", /The route gone=.* is down for .*can't start.*install the program/);
  await explains(page, "T3", "The route slow=exec:true takes at most 1/h");
  await explains(page, "N1", /No route takes it.*MQ:nowhere/);
  await explains(page, "L1", /edge.* is delivering it.*End of the lease: in/);
  await explains(page, "H1", /The route held=.* is paused for .*moving house/, /Subscription books: It is dead/);
  await inspectTwice(page, "why-paused");
  await explains(page, "R2", /blocked behind R1 of its aggregate: HTTP 500.*Next try in/);
  await picture(page, "why-blocked");
}

async function firstPage(page) {
  await visit(page, "#/now");
  await see(page, ".problems li", /order=shop has blocked events, the first behind R1.*Waiting: 2 events/);
  await see(page, ".problems li", /Events have no route.*Waiting: 1 event/);
  await see(page, ".waits li", /slow=exec:true takes at most 1\/h.*its backlog needs/);
  await inspectTwice(page, "why-now");
}

async function destinations(page) {
  await page.locator(".routes").getByRole("link", { name: "order=shop" }).click();
  await says(page, "has blocked events");
  await see(page, ".recent-causes tr", /HTTP 422: no such customer1/);
  await see(page, ".recent-attempts tr", /R1.*failed.*HTTP 500/);
  assert.doesNotMatch(await page.locator("main").innerText(), /127\.0\.0\.1/);
  await inspectTwice(page, "destination-route");
  await page.getByRole("link", { name: "in groups" }).click();
  await see(page, "h2", "2 events in 2 groups");
  await visit(page, "#/route/slow");
  await see(page, ".figure", "Rate limit1/h");
  await visit(page, "#/subscriptions");
  await page.getByRole("link", { name: "books", exact: true }).click();
  await see(page, ".figure.bad", "Dead events1");
  await see(page, ".recent-attempts tr", /H1.*failed/);
  await press(page, "Replay… books");
  await see(page, "dialog", "1 event will be sent");
  await page.getByLabel("And before").fill(await page.getByLabel("Events created since").inputValue());
  await see(page, "dialog", "0 events will be sent");
  await press(page, "Back");
  await inspectTwice(page, "destination-subscription");
}

async function inChineseForAReader(server) {
  const page = await open("#/event/R2", { server, token: kTokens.read, locale: "zh-CN" });
  await says(page, /被同一聚合中的 R1 阻塞.*处理方法.*waybill retry R1/);
  await picture(page, "why-chinese");
  await visit(page, "#/route/gone");
  await says(page, "中断");
  assert.equal(await page.locator("main button").count(), 0);
  await close(page);
}

async function deadMeansDeliveriesToo(page) {
  await page.getByRole("link", { name: /Dead events\s*2/ }).click();
  await see(page, ".events tr", /H1.*dead for books/);
  for (const verb of ["Retry", "Cancel"]) {
    await press(page, `${verb} all that fit…`);
    await see(page, "dialog button", `${verb} 1 event and 1 delivery`);
    await press(page, "Back");
  }
  await page.getByLabel("Choose H1", { exact: true }).check();
  await press(page, "Cancel 1 chosen…");
  await press(page, "Cancel 1 delivery");
  await see(page, "#notice", "1 delivery was cancelled.");
  assert.equal(JSON.parse(waybill(["show", "H1", "--json"])).publish_status, 0, "it still waits for its route");
}

async function cures(page, hook) {
  hook.answers = {};
  await explains(page, "R2");
  await press(page, "Retry R1… (order=shop)");
  await press(page, "Retry 1 event");
  await hook.hasGot("R2");
  await explains(page, "D2");
  await press(page, "Cancel D1… (order=shop)");
  await press(page, "Cancel 1 event");
  await hook.hasGot("D2");
  await explains(page, "H1");
  await press(page, "Resume (held=exec:true)");
  await see(page, "#notice", "held is resumed.");
  await explains(page, "G1");
  await press(page, "Try now (gone=exec:./missing)");
  await see(page, "#notice", "try gone now");
}

async function sendNowAndAgain(page, hook) {
  await explains(page, "S1");
  await press(page, "Send now… (order=shop)");
  await press(page, "Send 1 event now");
  await press(page, "Send again…");
  await see(page, "dialog", "Number and content stay the same");
  await inspect(page, "send-again");
  await press(page, "Send 1 event again");
  await hook.hasGot("S1", 2);
  await visit(page, "#/events?topic=order");
  await press(page, "Send all scheduled now…");
  await press(page, "Send 1 event now");
  await hook.hasGot("U1");
  await page.getByLabel("Choose D1", { exact: true }).check();
  await press(page, "Send 1 chosen again…");
  await press(page, "Send 1 event again");
  await hook.hasGot("D1");
}

async function killedRelay(page, relay) {
  relay.kill("SIGKILL");
  await once(relay, "exit");
  put("order", ["P1"]);
  await explains(page, "L1", /It is held by edge.*, which seems to be gone.*it is leased until/);
  await explains(page, "P1", /held by edge, which seems to be gone.*in a partition/, "No relay is seen that would");
  await picture(page, "why-killed");
  await visit(page, "#/now");
  await see(page, ".problems li", /order=shop waits for edge, which seems to be gone/);
}

/** A migration has made the status nullable. A server looks for such faults when it starts, and then once a minute. */
async function faultOfTable(page, server) {
  await server.stop();
  const nullable = "replace(sql, 'NOT NULL DEFAULT 0', '')";
  sql(`PRAGMA writable_schema = 1; UPDATE sqlite_master SET sql = ${nullable} WHERE name = 'biz_outbox_event'`);
  sql("UPDATE biz_outbox_event SET publish_status = NULL WHERE event_no = 'N1'");
  await server.start();
  await explains(page, "P1", /The table has a fault: .*without publish_status.*waybill init/);
  await visit(page, "#/now");
  await see(page, ".problems li", "The table has a fault");
  page.problems = page.problems.filter((text) => !isLostConnection(text));
}

/** @param {import("node:test").TestContext} context */
export async function night(context) {
  waybill(["init"]);
  waybill(["rules", "write-once=no"]); // Only a claim shows who is delivering an event.
  waybill(["subscriptions", "add", "books", "--to", "exec:false", "--topic", "held", "--attempts", "1"]);
  put("order", ["R1", "R2", "D1", "D2"]);
  put("order", ["S1", "U1"], kTomorrow);
  const others = { gone: ["G1"], held: ["H1"], slow: ["A3", "B3", "T3"], nowhere: ["N1"], hang: ["L1"] };
  for (const [topic, numbers] of Object.entries(others)) put(topic, numbers);
  const hook = await startHook(context);
  const relay = startRelay(context, hook);
  const server = new Server(kStore);
  await server.start();
  context.after(() => server.stop());
  const page = await open("#/relays", { server, token: kBoth });
  const steps = {
    "an event's page begins with its reasons": () => reasonsOfEvents(page),
    "the first page has problems and waits": () => firstPage(page),
    "each destination has a page": () => destinations(page),
    "a reader gets the reasons in Chinese, without buttons": () => inChineseForAReader(server),
    "dead means events and deliveries together": () => deadMeansDeliveriesToo(page),
    "buttons apply the cures": () => cures(page, hook),
    "events are sent now and again": () => sendNowAndAgain(page, hook),
    "a killed relay's lease and partition are named": () => killedRelay(page, relay),
    "a fault of the table is named": () => faultOfTable(page, server),
  };
  for (const [name, step] of Object.entries(steps)) await context.test(name, step);
  await close(page);
}

/** Answers are changed on their way, since a store that is really so slow would take minutes to fill. */
export async function slowStore() {
  const page = await open("#/relays");
  await page.route("**/stats", async (route) => {
    const response = await route.fetch();
    const old = { counted_at: new Date(Date.now() - 150_000), count_error: "the store is busy" };
    await route.fulfill({ response, json: { ...(await response.json()), ...old } });
  });
  let searches = 0;
  await page.route("**/events?*", async (route) => {
    if (++searches === 1) await setTimeout(3500);
    await route.continue();
  });
  await visit(page, "#/now");
  await see(page, ".problems li", /can't be counted.*the store is busy/);
  await see(page, ".count-age", "counted 2 min ago");
  await visit(page, "#/events");
  await see(page, ".stopped", /As of .*not repeated by itself/);
  // The rest after a search would hold back the next one too, so the page's clock jumps past it.
  await page.evaluate(() => (performance.now = () => Date.now()));
  for (let looks = 0; looks < 2; ++looks) await page.waitForResponse("**/stats");
  assert.equal(searches, 1);
  await picture(page, "slow-search");
  await Promise.all([page.waitForResponse("**/events?*"), press(page, "Refresh")]);
  await page.unrouteAll({ behavior: "ignoreErrors" });
  await close(page);
}
