// An operator's bad morning: hundreds of dead events, and a destination that is down. Part of dashboard_test.mjs, whose
// browser and store it shares.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { close, event, folder, inspect, kTokens, open, picture, put, see, waybill } from "./world.mjs";

/** A relay and its webhook, which refuses all events until `answer` is another one. */
async function deliverTo() {
  const hook = {
    delivered: new Set(),
    answer: (path, number) =>
      path === "/pulls"
        ? [500, `request ${randomUUID()} failed at ${new Date().toISOString()}: the database is read-only`]
        : [422, `issue ${number} has no title`],
  };
  const server = createServer((request, response) => {
    const [status, text] = hook.answer(request.url, request.headers["ce-id"]);
    if (status === 204) hook.delivered.add(request.headers["ce-id"]);
    request.resume().on("end", () => response.writeHead(status).end(text));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${server.address().port}`;
  const routes = [`--to=github.pull*=${url}/pulls?reject_on=500`, `--to=github.*=${url}/rest?reject_on=422`];
  const words = ["relay", "--store", "sqlite:events.db", ...routes];
  const relay = spawn(process.env.WAYBILL_COMMAND, words, { cwd: folder, stdio: "ignore" });
  const ended = once(relay, "exit");
  const stop = async () => {
    relay.kill();
    await ended;
    server.close();
  };
  return Object.assign(hook, { pid: relay.pid, stop });
}

const onScreen = (page, selector) =>
  page
    .locator(selector)
    .evaluateAll((rows) =>
      rows.filter((row) => row.getBoundingClientRect().bottom <= innerHeight).map((row) => row.innerText),
    );

async function oneLookTwoClicks(page, hook) {
  await page.getByRole("link", { name: /Dead events\s*420/ }).click();
  await see(page, "h2", "420 events in 2 groups");
  const [pulls, issues] = await onScreen(page, ".groups tbody tr");
  assert.match(pulls, /^HTTP 500: request \* failed at \*: the database is read-only\s+280\s.*github\.pull\*=http/s);
  assert.match(issues, /^HTTP 422: issue \* has no title\s+140\s/);
  assert.ok((await onScreen(page, ".events tbody tr")).length >= 20);
  await picture(page, "causes");
  hook.answer = () => [204];
  await page.getByRole("button", { name: "Retry 280" }).click();
  await page.getByRole("button", { name: "Retry 280 events" }).click();
  await see(page, "h2", "140 events in 1 group");
  await page.evaluate(() => (location.hash = "#/events?status=waiting&topic_like=github."));
  await see(page, "main p", "No event fits.");
  assert.equal(hook.delivered.size, 280);
}

async function searchByKeys(page) {
  await page.getByRole("link", { name: "Dead events" }).click();
  await see(page, "h2", "140 events");
  await page.keyboard.press("/");
  await page.locator('#suggested-topic [value="github.issues"]').waitFor({ state: "attached" });
  await page.keyboard.type("ISSUE gh-3? has\n");
  await see(page, "h2", "4 events in 1 group");
  for (const key of ["Escape", "j", "j", "j", "k", "x", "?"]) await page.keyboard.press(key);
  await see(page, "dialog", "Next row");
  await page.keyboard.press("Escape");
  assert.ok(await page.getByLabel("Choose GH-39", { exact: true }).isChecked());
  const [file] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("button", { name: "Export" }).click(),
  ]);
  assert.equal(readFileSync(await file.path(), "utf8"), waybill("list", ["--json", "--reason-like", "gh-3? has"]));
}

async function changeFilterAndTap(page) {
  await page.evaluate(() => (location.hash = "#/events?status=dead"));
  await see(page, ".events tr", "GH-");
  await page.locator("#filter-search").fill("ISSUE gh-3? has");
  assert.ok(await page.getByRole("button", { name: /^Cancel all/ }).isDisabled());
  await page.getByRole("button", { name: "Find" }).click();
  await page.waitForFunction(() => document.querySelectorAll(".events tbody tr").length === 4);
  await page.getByRole("button", { name: /^Cancel all/ }).click();
  await see(page, "dialog", /search: ISSUE gh-3\? has.*Cancel 4 events/s);
  await page.keyboard.press("Escape");
}

async function steerRoute(page, hook) {
  const press = (name) => page.getByRole("button", { name, exact: true }).click();
  await page.getByRole("link", { name: "Relays" }).click();
  await see(page, ".relays tr", `:${hook.pid}:`);
  await inspect(page, "relays");
  await page.getByRole("link", { name: "Now" }).click();
  hook.answer = () => [429];
  await press("Test… github.*");
  await page.getByLabel("role ingest").fill(kTokens.ingest);
  await press("Send");
  await see(page, "h1", "TEST-");
  await page.goBack();
  await see(page, ".routes tr", "down for");
  await press("Try now github.*");
  await see(page, "#notice", "try github.* now");
  await press("Pause… github.*");
  await page.keyboard.type("new release\n");
  await see(page, ".routes tr", /paused for.*operate-name: new release/);
  await see(page, ".history .legend", "github.pull*");
  await page.locator(".routes").getByRole("link", { name: "1", exact: true }).click();
  await see(page, ".events tr", "TEST-");
  assert.equal(await page.locator(".events tbody tr").count(), 1);
  await page.goBack();
  hook.answer = () => [204];
  await press("Resume github.*");
  await see(page, ".routes tr", /github\.\*.*✓up/);
}

export async function badMorning(context) {
  const made = (_, at) =>
    event(at, {
      event_no: `GH-${at}`,
      aggregate_id: String(1000 + at),
      event_type: `KIND_${at % 10}`,
      topic: at % 3 ? "github.pull_request" : "github.issues",
    });
  waybill("cancel", ["--status", "dead"]);
  put(Array.from({ length: 420 }, made));
  const page = await open("#/relays");
  const hook = await deliverTo();
  try {
    await context.test("why are 420 events dead? one look, two clicks", () => oneLookTwoClicks(page, hook));
    await context.test("keys search, move and choose, and the list is exported", () => searchByKeys(page));
    await context.test("a dialog is never about the filter before, and names its own", () => changeFilterAndTap(page));
    await context.test("a route is tested, paused and resumed, and leads to its events", () => steerRoute(page, hook));
  } finally {
    await hook.stop();
  }
  await close(page);
}
