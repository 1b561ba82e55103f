// The dashboard in a real browser, on a real store.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { everyWayOfBeingStuck, writeOnce } from "./stuck.mjs";
import { badMorning } from "./causes.mjs";
import * as elsewhere from "./elsewhere.mjs";
import { cancelTooLate, flowOfEvents, oneAddressDown, oneAddressFailing } from "./flow.mjs";
import * as mishaps from "./mishaps.mjs";
import { night, slowStore } from "./night.mjs";
import * as searching from "./searching.mjs";
import { deadDelivery, manyCustomers, receiverThatStaysDown, subscriptionLife } from "./subscriptions.mjs";
import {
  begin,
  close,
  end,
  event,
  inspect,
  isLostConnection,
  kPhone,
  kTokens,
  open,
  picture,
  put,
  run,
  see,
  server,
  waybill,
} from "./world.mjs";

const backlog = () => JSON.parse(waybill("stats", ["--json"])).backlog;

before(async () => {
  waybill("init");
  waybill("rules", ["dead-head=skip"]); // The tests share the store, and its few aggregates.
  const dead = (number) => event(number, { topic: "bad", max_retry_count: 1, event_type: "REFUND" });
  put([1, 2, 3, 4].map(dead));
  put([event(10, { event_payload: { text: "<img src=x onerror=alert(1)>", deep: { list: [1, { a: null }] } } })]);
  put([event(11)]);
  waybill("relay", ["--to", "bad=exec:false", "--to", "order.*=exec:true", "--drain", "--quiet"], "", 3);
  // Written by hand: numbers that JavaScript would write in another way.
  const big = JSON.stringify(event(12, { event_no: "BIG/1 é", topic: "big", event_payload: "?" }));
  waybill("put", [], big.replace('"?"', '{"n":12345678901234567890,"p":1.50}'));
  put(Array.from({ length: 60 }, (_, at) => event(100 + at)));
  put([event(200)]);
  waybill("rollup");
  await begin();
});

after(end);

test("the files need no token, let nothing in from elsewhere, and are sent once", async () => {
  const page = await fetch(server.address);
  assert.equal(page.status, 200);
  const policy = page.headers.get("Content-Security-Policy");
  assert.match(policy, /default-src 'self'/);
  assert.doesNotMatch(policy, /unsafe|http/);
  const again = await fetch(server.address, { headers: { "If-None-Match": page.headers.get("ETag") } });
  assert.equal(again.status, 304);
  assert.equal((await fetch(`${server.address}/dashboard/none.js`)).status, 404);
});

test("a wrong token is told, a right one opens, a link may bring it", async () => {
  const page = await open("", { token: null });
  await page.getByLabel("Token").fill("a token nobody knows");
  await page.keyboard.press("Enter");
  await see(page, "[role=alert]", "does not know this token");
  await inspect(page, "token");
  await page.getByLabel("Token").fill(kTokens.read);
  await page.keyboard.press("Enter");
  await see(page, ".figure", "Backlog");
  assert.ok(
    page.problems.every((text) => text.includes("401")),
    page.problems.join(),
  );
  await page.context().close();

  const linked = await open(`#token=${encodeURIComponent(kTokens.read)}`, { token: null });
  await see(linked, ".figure", "Backlog");
  assert.equal(new URL(linked.url()).hash, "");
  await close(linked);
});

test("every view is fit for a phone, the dark and Chinese", async () => {
  const kinds = { phone: kPhone, dark: { colorScheme: "dark" }, chinese: { locale: "zh-CN" } };
  const views = { now: "#/now", events: "#/events?aggregate=ORDER/3", dead: "#/dead", event: "#/event/E1" };
  for (const [kind, options] of Object.entries(kinds)) {
    const page = await open("", options);
    for (const [view, hash] of Object.entries(views)) {
      await page.evaluate((text) => (location.hash = text), hash);
      await page
        .locator(view === "event" ? ".facts" : "table tbody tr")
        .first()
        .waitFor();
      await (kind === "dark" ? inspect : picture)(page, `${view}-${kind}`);
    }
    await close(page);
  }
});

test("language and colours are chosen in the page and kept", async () => {
  const page = await open("#/dead");
  await page.getByLabel("Colours").selectOption("dark");
  await page.getByLabel("Language").selectOption("zh");
  await see(page, "nav", "死信事件");
  await page.reload();
  await see(page, "nav", "死信事件");
  assert.equal(await page.evaluate(() => getComputedStyle(document.documentElement).colorScheme), "dark");
  await close(page);
});

test("events are found by number, aggregate, status and age, page by page", async () => {
  const page = await open("#/events");
  const rows = page.locator(".events tbody tr");
  await see(page, ".events tr", "E200");
  assert.equal(await rows.count(), 50);
  await page.getByRole("link", { name: "Next page" }).click();
  await see(page, ".events tr", "REFUND");
  await page.getByRole("link", { name: "Previous page" }).click();
  await see(page, ".events tbody tr:first-child", "E200");
  assert.equal(await rows.count(), 50);
  await page.getByRole("link", { name: "First page" }).click();
  await see(page, ".events tr", "E200");
  await page.getByLabel("Aggregate").fill("ORDER/3");
  await page.getByLabel("Status").selectOption("succeeded");
  await see(page, ".events tr", "E10");
  assert.equal(await rows.count(), 1);
  await page.getByLabel("Age", { exact: true }).selectOption("older than an hour");
  await see(page, "main p", "No event fits.");
  await close(page);
});

test("an event's page shows what it carries, as text and to the last digit", async () => {
  const page = await open("#/events?event_no=E10");
  await page.getByRole("link", { name: "E10", exact: true }).click();
  await see(page, ".json", '"<img src=x onerror=alert(1)>"');
  await see(page, ".life", "Delivered");
  await inspect(page, "event");
  await page.evaluate(() => (location.hash = "#/event/E1"));
  await see(page, ".life li", "bad=exec:false: false ended with status 1");
  await page.evaluate((hash) => (location.hash = hash), `#/event/${encodeURIComponent("BIG/1 é")}`);
  await see(page, ".json", "12345678901234567890");
  await see(page, ".json", "1.50");
  await page.evaluate(() => (location.hash = "#/event/nobody"));
  await see(page, "main p", "no event with this number");
  assert.ok(
    page.problems.every((text) => text.includes("404")),
    page.problems.join(),
  );
  await page.context().close();
});

test("what the page copies works elsewhere", async () => {
  const permissions = ["clipboard-read", "clipboard-write"];
  const page = await open(`#/event/${encodeURIComponent("BIG/1 é")}`, { permissions });
  const copied = async (name, start) => {
    await page.getByRole("button", { name }).click();
    await page.waitForFunction(async (text) => (await navigator.clipboard.readText()).startsWith(text), start);
    return page.evaluate(() => navigator.clipboard.readText());
  };
  const asked = run("sh", ["-c", await copied("Copy as curl", "curl")], { WAYBILL_TOKEN: kTokens.read });
  assert.equal(JSON.parse(asked).event_no, "BIG/1 é");
  assert.match(run("sqlite3", ["events.db", await copied("Copy as SQL", "SELECT")]), /BIG\/1 é.*12345678901234567890/);
  assert.match(await copied("Copy payload", "{"), /1\.50/);
  await close(page);
});

test("who may only read has no buttons to change anything, who may only put is told so", async () => {
  const page = await open("#/event/E1", { token: kTokens.read });
  await see(page, ".outlook", "dead");
  assert.equal(await page.getByRole("button", { name: /Retry|Cancel/ }).count(), 0);
  await close(page);

  const producer = await open("", { token: kTokens.ingest });
  await see(producer, "[role=alert]", "this token may not do that");
  await producer.context().close();
});

test("Now tells the backlog, the dead, the routes, and goes on by itself", async () => {
  const page = await open("");
  await see(page, ".figure", `Backlog${backlog()}`);
  await see(page, ".figure.bad", "Dead events4");
  await see(page, ".routes tr", "order.*=exec:true");
  await see(page, ".legend", "Accepted");
  put([event(201)]);
  await see(page, ".figure", `Backlog${backlog()}`);
  await inspect(page, "now");
  await close(page);
});

test("dead events are retried and cancelled, and the page says how many before", async () => {
  const page = await open("#/dead");
  await page.getByLabel("Choose E1", { exact: true }).check();
  await page.getByLabel("Choose E2", { exact: true }).check();
  await page.getByRole("button", { name: "Retry 2 chosen" }).click();
  await see(page, "dialog", "2 events will be due now");
  await see(page, "dialog", "E1, E2");
  await inspect(page, "retry");
  await page.getByRole("button", { name: "Back" }).click();
  assert.match(waybill("show", ["E1"]), /dead/);
  await page.getByRole("button", { name: "Retry 2 chosen" }).click();
  await page.getByRole("button", { name: "Retry 2 events" }).click();
  await see(page, "#notice", "2 events will be tried again.");
  await page.getByRole("link", { name: "E1", exact: true }).waitFor({ state: "detached" });
  assert.match(waybill("show", ["E1"]), /pending/);
  await page.getByRole("button", { name: "Cancel all that fit" }).click();
  await page.getByLabel("Reason (optional)").fill("nobody waits for it");
  await page.getByRole("button", { name: "Cancel 2 events" }).click();
  await see(page, "main p", "No dead event fits.");
  assert.match(waybill("show", ["E3"]), /nobody waits for it/);
  await close(page);
});

test("the keyboard is enough", async () => {
  const page = await open("#/events");
  const focused = () => page.evaluate(() => document.activeElement.textContent);
  await page.getByRole("link", { name: "E201" }).focus();
  await page.keyboard.press("ArrowDown");
  assert.equal(await focused(), "E200");
  await page.waitForResponse(/events\?/); // looks at the list again, and the focus stays
  assert.equal(await focused(), "E200");
  await page.keyboard.press("Enter");
  await page.getByRole("button", { name: "Cancel event" }).press("Enter");
  await see(page, "dialog", "1 event will never be delivered");
  await page.keyboard.press("Escape");
  await page.locator("dialog").waitFor({ state: "detached" });
  assert.match(waybill("show", ["E200"]), /pending/);
  await close(page);
});

test("awkward numbers and aggregates open, and no mark turns text round", async () => {
  const odd = (event_no, aggregate_type, aggregate_id) => event(0, { event_no, aggregate_type, aggregate_id });
  put([odd("..", "a/b", "c"), odd("\u202egnp.exe", "a/b", "c"), odd(".", "a", "b/c")]);
  const page = await open("#/events");
  await page.getByRole("link", { name: "..", exact: true }).click();
  await see(page, "button", "Copy as command");
  await picture(page, "awkward");
  await page.getByRole("link", { name: "a/b/c" }).click();
  await see(page, ".events tr", "gnp.exe");
  assert.deepEqual(await page.locator(".events tbody a").allTextContents(), ["\ufffdgnp.exe", ".."]);
  await close(page);
});

test("an edited copy keeps every digit, and a mistake in it is told", async () => {
  const page = await open(`#/event/${encodeURIComponent("BIG/1 é")}`);
  await page.getByRole("button", { name: "Send a copy" }).click();
  await page.getByLabel("role ingest").fill(kTokens.ingest);
  const draft = await page.locator("textarea").inputValue();
  const send = async (text) => {
    await page.locator("textarea").fill(text);
    await page.getByRole("button", { name: "Send", exact: true }).click();
  };
  await send(draft.replace("ORDER_PAID", ""));
  await see(page, "dialog [role=alert]", "event_type");
  await send(draft.replace("1.50", "2.50"));
  await see(page, ".json", /12345678901234567890.*2\.50/);
  await page.context().close();
});

test("Now says each way of being stuck, with routes only and with subscriptions only", everyWayOfBeingStuck);

test("the first page shows the flow of events and its broken links on one screen", flowOfEvents);
test("a route in the flow says how many of its addresses are down", oneAddressDown);

test("the verdict follows an address that fails, which is named and can be tried at once", oneAddressFailing);

test("a cancel that comes too late says so, and so does the event's page", cancelTooLate);

test("each reason for waiting is told with its cure, and the night's jobs are done", night);
test("old counts tell their age, and a slow search is not repeated", slowStore);

test("conflicting relays are named", writeOnce);

test("causes are found and cured", badMorning);

test("a subscription is added, tested, paused, replayed and removed", subscriptionLife);
test("a receiver that stays down is shown as paused, and its event has the attempts", receiverThatStaysDown);
test("a dead delivery shows on its event's page and among the groups, and is retried there", deadDelivery);
test("subscriptions are searched and paged, and an event that nobody got is not called delivered", manyCustomers);

test("Export takes the search that has just been typed", searching.exportWhatIsTyped);
test("a date can be typed over, and its link means the same in another zone", searching.timeRange);
test("a filter stays open while it is edited on a phone", searching.filterStaysOpen);
test("an empty list leads to an archived event, and to an aggregate by its id", searching.hintsOfEmptyList);
test("a search of payloads that is not at its end says so, and goes on", searching.payloadSearchGoesOn);

test("a double click resumes one subscription", mishaps.doubleClick);
test("a finished event's page follows when it is sent again elsewhere", mishaps.sentAgainElsewhere);
test("a route that gets 429 shows its limit and its refusals", mishaps.overloadedRoute);
test("an event behind a dead one says so, and what to do", mishaps.behindDeadEvent);
test("without a relay, a subscription's page counts its own backlog", mishaps.ownBacklogWithoutRelay);
test("a token in any script gets an answer, and buttons go with their role", mishaps.tokensAndRoles);
test("a new secret survives the loss of its answer", mishaps.lostSecret);
test("the banner is in sight on a page that is scrolled down", mishaps.bannerInSight);
test("the server's advice is given in Chinese", mishaps.adviceInChinese);

test("a frozen relay and its route are shown as stalled", elsewhere.frozenRelay);
test("the main flows work on MySQL", elsewhere.onMysql);
test("the main flows work on PostgreSQL", elsewhere.onPostgres);
test("the main flows work over HTTPS", elsewhere.overHttps);

test("a server that goes away is told calmly and found again; another version brings its own page", async () => {
  const page = await open("");
  const old = await open("");
  await see(page, ".figure", "Backlog");
  await see(old, ".figure", "Backlog");
  await server.stop();
  await see(page, "#banner", "The server does not answer");
  await see(old, "#banner", "The server does not answer");
  await old.route("**/session", async (route) => {
    const response = await route.fetch().catch(() => undefined);
    if (response) await route.fulfill({ response, json: { ...(await response.json()), version: "next" } });
    else await route.abort("connectionrefused");
  });
  await inspect(page, "away");
  put([event(300)]);
  const loaded = old.waitForEvent("load");
  await server.start();
  await loaded;
  await page.locator("#banner:empty").waitFor({ state: "attached" });
  await see(page, ".figure", `Backlog${backlog()}`);
  assert.ok(
    page.problems.every(isLostConnection),
    page.problems.join(),
  );
  await page.context().close();
  await old.context().close();
});

test("a body that is not JSON, a source's lost messages and drops by class are told in words", async () => {
  const bytes = { "waybill:datacontenttype": "application/x-protobuf", data_base64: "CJYBAA==" };
  put([event(950, { event_payload: bytes })]);
  const loss = { messages: 10, last_time: "2026-11-30T17:38:00Z", last_reason: "retention removed them from <b>" };
  const note = JSON.stringify({ "kafka://broker/orders": loss });
  const insert = `INSERT INTO waybill_note VALUES ('waybill.source_losses', '${note}')`;
  const drops = "INSERT INTO waybill_counter VALUES ('dropped', 12), ('dropped:debug.*', 9), ('dropped:*', 3)";
  run("sqlite3", ["-cmd", ".timeout 20000", "events.db", insert, drops]);
  const page = await open("#/event/E950");
  await see(page, "section p", "4 bytes of application/x-protobuf");
  await picture(page, "binary-body");
  await page.evaluate(() => (location.hash = "#/now"));
  await see(page, "section li", /^kafka:.*: 10 messages lost\. .*from <b>$/);
  await see(page, "section li", "debug.*: 9");
  await see(page, "section li", "other topics: 3");
  await inspect(page, "source-losses");
  await close(page);
});
