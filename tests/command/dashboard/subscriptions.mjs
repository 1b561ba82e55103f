// A subscription's whole life on the dashboard.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { close, event, folder, inspect, kTokens, open, picture, put, run, see, Server, waybill } from "./world.mjs";

const click = (page, name) => page.getByRole("button", { name, exact: true }).click();

/** The secret that the open dialog shows; closes it. */
async function takeSecret(page) {
  const secret = await page.getByLabel("Secret", { exact: true }).inputValue();
  assert.match(secret, /^whsec_/);
  await click(page, "Back");
  return secret;
}

async function addOne(page, to) {
  await click(page, "Add a subscription…");
  await page.getByLabel("Name").fill("billing");
  await page.getByLabel("Destination URL").fill(to);
  await page.getByLabel("Topics").fill("bill.*, <b>");
  await page.getByText("Authentication and headers").click();
  await page.getByLabel("Headers, one a line").fill("X-Key: hush, too");
  await page.getByLabel("Bearer token").fill("hush");
  await page.getByText("More settings").click();
  await page.getByLabel("Template").fill("{{event_typ}}");
  await click(page, "Save");
  await see(page, "dialog [role=alert]", "line 1, column 1");
  await inspect(page, "subscription-form");
  page.problems.length = 0; // the browser tells of the 400
  await page.getByLabel("Template").fill("");
  await click(page, "Save");
  return takeSecret(page);
}

async function lookAsOthers() {
  const page = await open("#/subscriptions", { token: kTokens.operate, viewport: { width: 390, height: 800 } });
  await see(page, ".subscriptions tr", "bill.*, <b>");
  assert.deepEqual(await page.locator("main button").allTextContents(), ["Find"]);
  await page.evaluate(() => (location.hash = "#/event/E900"));
  await see(page, ".reasons li", "The subscription billing is paused");
  await picture(page, "deliveries-phone");
  await click(page, "Cancel… billing");
  await click(page, "Cancel 1 event");
  await see(page, ".deliveries tr", "cancelled");
  await page.setViewportSize({ width: 1280, height: 900 });
  await inspect(page, "deliveries");
  await close(page);
}

/** @param {import("node:test").TestContext} context */
export async function subscriptionLife(context) {
  const got = [];
  const receiver = createServer(({ headers }, response) => {
    got.push([headers["x-key"], headers["x-more"], headers.authorization]);
    response.end("<i>thanks</i>");
  });
  context.after(() => receiver.close());
  await new Promise((resolve) => receiver.listen(0, "127.0.0.1", resolve));
  put([event(900, { topic: "bill.sent" })]);
  const page = await open("#/subscriptions", { token: kTokens.manage });
  const first = await addOne(page, `http://127.0.0.1:${receiver.address().port}/hook?key=hush`);

  await click(page, "Change… billing");
  await page.getByLabel("Types", { exact: true }).fill("ORDER_*");
  assert.equal(await page.getByLabel("Headers, one a line").inputValue(), "X-Key: ***");
  await page.getByLabel("Headers, one a line").fill("X-Key: ***\nX-More: {event_type}");
  await click(page, "Save");
  await see(page, ".subscriptions tr", "ORDER_*");
  await click(page, "Test… billing");
  await click(page, "Send");
  await see(page, "dialog pre", "<i>thanks</i>");
  assert.deepEqual(got, [["hush, too", "WAYBILL_TEST", "Bearer hush"]]);
  await inspect(page, "subscription-test");
  await click(page, "Back");
  await click(page, "New secret… billing");
  await click(page, "Make it");
  assert.notEqual(await takeSecret(page), first);
  await click(page, "Pause… billing");
  await click(page, "Pause");
  await click(page, "Replay… billing");
  await see(page, "dialog", "1 event will be sent");
  await click(page, "Replay");
  await see(page, ".subscriptions tr", /paused.*oldest/);
  assert.doesNotMatch(await page.content(), /whsec_|hush/);
  await inspect(page, "subscriptions");
  await page.setViewportSize({ width: 390, height: 800 });
  await picture(page, "subscriptions-phone");

  await lookAsOthers();
  await click(page, "Resume billing");
  await see(page, "#notice", "billing is resumed.");
  await click(page, "Remove… billing");
  await click(page, "Remove");
  await see(page, "main p", "There are none.");
  assert.equal(waybill("subscriptions", ["list", "--json"]), "");
  await close(page);
}

/** @param {import("node:test").TestContext} context */
export async function receiverThatStaysDown(context) {
  let status = 429;
  const receiver = createServer((request, response) => response.writeHead(status).end(`<i>said ${status}</i>`));
  context.after(() => receiver.close());
  await new Promise((resolve) => receiver.listen(0, "127.0.0.1", resolve));
  const to = `http://127.0.0.1:${receiver.address().port}/hook`;
  const policy = ["--breaker", "200ms", "--pause-after", "1s"];
  waybill("subscriptions", ["add", "audit", "--to", to, "--topic", "audit.*", ...policy]);
  put([event(901, { topic: "audit.due" })]);
  const words = ["relay", "--store", "sqlite:events.db", "--to", "audit.*=subscriptions:", "--allow-destination", to];
  const relay = spawn(process.env.WAYBILL_COMMAND, words, { cwd: folder, stdio: "ignore" });
  const ended = once(relay, "exit");
  context.after(() => relay.kill() && ended);

  const page = await open("#/subscriptions", { token: kTokens.manage });
  await see(page, ".subscriptions tr", /paused.*down.*resumes by itself.*HTTP 429/);
  await inspect(page, "subscription-stays-down");
  status = 200;
  await see(page, ".subscriptions tr", /audit.*✓up/);
  await page.evaluate(() => (location.hash = "#/event/E901"));
  await see(page, ".delivery-attempts tbody tr:first-child", /delivered.*HTTP 200: <i>said 200<\/i>/);
  await see(page, ".delivery-attempts tbody tr:last-child", /down.*HTTP 429/);
  await inspect(page, "delivery-attempts");
  await page.setViewportSize({ width: 390, height: 800 });
  await picture(page, "delivery-attempts-phone");
  await close(page);
}

export async function deadDelivery() {
  waybill("subscriptions", ["add", "books", "--to", "exec:false", "--topic", "books.*", "--attempts", "1"]);
  put([event(902, { topic: "books.due", aggregate_id: "902" })]);
  waybill("relay", ["--drain", "--to", "books.*=subscriptions:", "--allow-destination", "exec:false"], "", 3);
  const page = await open("#/event/E902");
  await see(page, ".outlook", /dead.*has not reached books \(dead\)/);
  await inspect(page, "delivery-dead");
  await page.evaluate(() => (location.hash = "#/dead?topic=books.due"));
  await see(page, ".groups tr", "subscription:books");
  await see(page, ".events tr", /E902.*dead for books/);
  await inspect(page, "delivery-groups");
  await page.locator(".groups a").click();
  await see(page, ".events tr", "E902");
  await click(page, "Retry 1");
  await see(page, "dialog", "Only for the subscription books");
  await click(page, "Retry 1 event");
  await see(page, "#notice", "1 event");
  await page.evaluate(() => (location.hash = "#/event/E902"));
  await see(page, ".outlook", "waiting");
  await see(page, ".reasons li", "Subscription books: No relay is seen");
  await picture(page, "delivery-no-relay");
  await close(page);
  waybill("subscriptions", ["remove", "books"]);
}

/** @param {import("node:test").TestContext} context */
export async function manyCustomers(context) {
  const server = new Server("sqlite:customers.db");
  const say = (words, input) => run(process.env.WAYBILL_COMMAND, words, { WAYBILL_STORE: server.store }, input);
  say(["init"]);
  for (let n = 10; n < 62; ++n) say(["subscriptions", "add", `c${n}`, "--to", "stdout:", "--topic", `c${n}`]);
  say(["pause", "c60"]);
  const events = [event(1, { topic: "c60" }), event(2, { topic: "unwanted" })];
  events.push(event(3, { topic: "reading", create_time: "2020-01-01T00:00:00Z" }));
  say(["put"], events.map((one) => JSON.stringify(one) + "\n").join(""));
  say(["relay", "--drain", "--to", "reading=stdout:", "--to", "subscriptions:", "--max-age", "1h"]);
  await server.start();
  context.after(() => server.stop());

  const page = await open("#/", { server });
  await see(page, ".routes tr", "1 expired");
  await see(page, ".subscriptions tbody tr:first-child", "c60");
  await picture(page, "customers-now");
  await page.getByRole("link", { name: "All 52 subscriptions" }).click();
  await see(page, ".pages", "1 to 50 of 52");
  await see(page, ".subscriptions tbody tr:first-child", "c60");
  await page.getByRole("link", { name: "Next page" }).click();
  await see(page, ".subscriptions tbody tr:first-child", "c59");
  await inspect(page, "customers-second-page");
  await page.getByRole("searchbox").fill("C42");
  await page.keyboard.press("Enter");
  await see(page, ".subscriptions tbody tr:only-child", "c42");

  await page.evaluate(() => (location.hash = "#/events"));
  await see(page, ".events tr", /E2.*no delivery/);
  await see(page, ".events tr", /E1.*deliveries: 1 waiting/);
  await picture(page, "customers-events");
  await page.evaluate(() => (location.hash = "#/event/E2"));
  await see(page, ".outlook", /no delivery.*none wanted it/);
  await picture(page, "customers-unwanted");
  await page.evaluate(() => (location.hash = "#/event/E1"));
  await see(page, ".outlook", "c60 (waiting)");
  await click(page, "Cancel event…");
  await click(page, "Cancel 1 delivery");
  await see(page, ".outlook", "c60 (cancelled)");
  await close(page);
}
