// The flow on the first page, healthy and with five faults, and as a relay serves it. Part of dashboard_test.mjs.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { createServer } from "node:http";
import { createInterface } from "node:readline";
import { close, event, folder, inspect, open, run, see, Server } from "./world.mjs";

const kStore = "sqlite:shop.db";
const kRoutes = ["billing", "mail", "search", "audit"];

const waybill = (words, input) => run(process.env.WAYBILL_COMMAND, [...words, "--store", kStore], {}, input);

let numbers = 0;
function putForEachRoute(count) {
  const events = kRoutes.flatMap((topic) =>
    Array.from({ length: count }, () =>
      event(++numbers, { topic, aggregate_id: String(numbers), event_payload: { order: `A-${numbers}` } }),
    ),
  );
  waybill(["put"], events.map((one) => JSON.stringify(one) + "\n").join(""));
}

const routeForEachName = (receiver) => kRoutes.map((name) => `--to=${name}=${receiver}/${name}?reject_on=422`);

/** Starts a relay whose routes end at one receiver, which answers with `await statuses[route]` or else 204. */
async function startRelay(context, statuses, store = kStore, routesTo = routeForEachName) {
  const receiver = createServer((request, response) =>
    request.resume().on("end", async () => response.writeHead((await statuses[request.url.slice(1)]) ?? 204).end()),
  );
  await once(receiver.listen(0, "127.0.0.1"), "listening");
  const routes = routesTo(`http://127.0.0.1:${receiver.address().port}`);
  const words = ["relay", "--store", store, "--retry", "1h", "--listen", "0", ...routes];
  const relay = spawn(process.env.WAYBILL_COMMAND, words, { cwd: folder, stdio: ["ignore", "ignore", "pipe"] });
  context.after(() => {
    relay.kill("SIGKILL");
    receiver.close();
  });
  for await (const line of createInterface(relay.stderr)) {
    const port = /on port (\d+)/.exec(line)?.[1];
    if (!port) continue;
    relay.stderr.resume();
    return { address: `http://127.0.0.1:${port}` };
  }
  return assert.fail("the relay ended");
}

/** Looks at the page on a desk and on a phone, light and dark. The flow fits one screen, and nothing is cut off. */
async function inspectEverywhere(page, name) {
  for (const [width, height] of [
    [390, 844],
    [1280, 720],
  ])
    for (const colorScheme of ["dark", "light"]) {
      await page.setViewportSize({ width, height });
      await page.emulateMedia({ colorScheme });
      await see(page, ".flow_destinations .stage", /billing.*(a minute|每分钟)/);
      await inspect(page, `${name}-${width}-${colorScheme}`);
      const { bottom, cut } = await page.evaluate(() => ({
        bottom: document.querySelector(".flow").getBoundingClientRect().bottom,
        cut: [...document.querySelectorAll(".flow *, .problems, .problems *")]
          .filter((one) => getComputedStyle(one).overflowY !== "visible")
          .map((one) => one.className),
      }));
      assert.ok(bottom <= height, `the flow ends at ${bottom} of ${height}`);
      assert.deepEqual(cut, []);
    }
}

export async function oneAddressDown(context) {
  const store = "sqlite:addresses.db";
  const command = (words, input) => run(process.env.WAYBILL_COMMAND, [...words, "--store", store], {}, input);
  command(["init"]);
  const relay = await startRelay(context, { mail: 503 }, store, (receiver) => [`--to=${receiver}/{topic}`]);
  command(["put"], ["billing", "mail"].map((topic, at) => JSON.stringify(event(at, { topic })) + "\n").join(""));
  const page = await open("", { server: relay, token: null });
  await see(page, ".flow_destinations .stage.bad", /1 address is down/);
  await inspect(page, "flow-address-down");
  await close(page);
}

/** Serves a new store. `routesTo` also gets a function that runs commands on it. */
async function startShop(context, store, statuses, routesTo) {
  const command = (words, input) => run(process.env.WAYBILL_COMMAND, [...words, "--store", store], {}, input);
  command(["init"]);
  await startRelay(context, statuses, store, (receiver) => routesTo(receiver, command));
  const server = new Server(store);
  await server.start();
  context.after(() => server.stop());
  return { server, put: (events) => command(["put"], events.map((one) => JSON.stringify(one) + "\n").join("")) };
}

export async function oneAddressFailing(context) {
  const statuses = { mail: 500 };
  const { server, put } = await startShop(context, "sqlite:failing.db", statuses, (to) => [`--to=${to}/{topic}`]);
  const page = await open("", { server });
  await see(page, ".verdict", "Delivery: OK.");
  put(["billing", "mail", "mail", "mail"].map((topic, at) => event(at, { topic })));
  await see(page, ".verdict", "Delivery: warning. See the faults below.");
  await see(page, "td.state", /failing.*topic=mail/);
  put([event(4, { topic: "mail", create_time: new Date(Date.now() - 2_400_000) })]);
  await see(page, ".verdict", "Delivery: critical. An event has waited too long.");
  await inspect(page, "address-failing");
  assert.equal(await page.locator(".waits li").count(), 0);
  await page.getByRole("button", { name: /^Try/ }).click();
  await see(page, "body", "The relays are asked to try * now.");
  statuses.mail = 204;
  await see(page, ".verdict", "Delivery: OK.");
  await close(page);
}

/** The event has no route, so it stays pending while the subscription's receiver keeps its request open. */
export async function cancelTooLate(context) {
  const requests = new EventEmitter();
  const statuses = { crm: { then: () => requests.emit("begun") } };
  const { server, put } = await startShop(context, "sqlite:late.db", statuses, (to, command) => {
    command(["subscriptions", "add", "crm", "--to", `${to}/crm?timeout=5m`]);
    return [`--to=other=${to}/`, `--allow-destination=${to}/*`];
  });
  put([event(1)]);
  await once(requests, "begun");
  const page = await open("#/event/E1", { server });
  await page.getByRole("button", { name: "Cancel event…" }).click();
  await page.getByRole("button", { name: /^Cancel 1 event/ }).click();
  await page.getByText("Too late for E1, which may arrive.", { exact: true }).waitFor();
  await see(page, "main", "It was cancelled too late");
  await inspect(page, "cancel-too-late");
  await close(page);
}

export async function flowOfEvents(context) {
  waybill(["init"]);
  const statuses = {};
  const relay = await startRelay(context, statuses);
  const server = new Server(kStore);
  await server.start();
  context.after(() => server.stop());
  putForEachRoute(5);
  const pages = { en: await open("", { server }), zh: await open("", { server, locale: "zh-CN" }) };
  const page = pages.en;
  await see(page, "header", kStore);
  await see(page, ".stage", /preset production/);
  for (const name of kRoutes) await see(page, ".stage", new RegExp(`${name}.*up.*backlog 0 · 100% succeed`));
  assert.equal(await page.locator(".stage.bad, .stage.warning").count(), 0);
  for (const [language, one] of Object.entries(pages)) await inspectEverywhere(one, `flow-healthy-${language}`);

  Object.assign(statuses, { billing: 500, mail: 503, search: 422 });
  waybill(["pause", "audit", "--reason", "moving house"]);
  putForEachRoute(4);
  const stopped = JSON.stringify({ "postgres:waybill_shop": { stopped: new Date(Date.now() - 3_600_000) } });
  const remember = `INSERT INTO waybill_note (name, value) VALUES ('sources', '${stopped}')`;
  run("sqlite3", ["-cmd", ".timeout 20000", "shop.db", remember]);
  await see(page, ".flow_sources .stage.bad", /postgres:waybill_shop.*not read for 1 h/);
  await see(page, ".stage.bad", /billing.*failing.*backlog 4/);
  await see(page, ".stage.bad", /mail.*down/);
  await see(page, ".stage.warning", /audit.*paused/);
  await see(page, ".problems li", "4 events are dead");
  await see(pages.zh, ".problems li", "4 个事件已成为死信");
  // Only the source's cure has no button.
  assert.deepEqual(await page.locator(".problems li:has(code) b").allTextContents(), [
    "Nobody reads the source postgres:waybill_shop",
  ]);
  for (const [language, one] of Object.entries(pages)) await inspectEverywhere(one, `flow-faults-${language}`);
  await close(pages.zh);

  await page.evaluate(() => (location.hash = "#/events"));
  await page.getByLabel("Payload contains").fill('a-17"');
  await page.keyboard.press("Enter");
  await page.waitForFunction(() => document.querySelectorAll("table tbody tr").length === 1);
  await see(page, "table tbody tr", "E17");
  await close(page);

  const own = await open("", { server: relay, token: null, timezoneId: "Asia/Shanghai" });
  await see(own, ".stage.bad", /billing.*failing/);
  assert.equal(await own.locator("main button").count(), 0);
  await own.evaluate(() => (location.hash = "#/event/E1"));
  await see(own, ".when", /UTC\+8$/);
  await own.getByLabel("Time zone").selectOption("UTC");
  await see(own, ".when", /UTC$/);
  await close(own);
}
