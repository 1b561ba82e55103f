// The filter of a list under a person's hands: what is typed, what a link means, and what an empty list says.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { close, event, inspect, kPhone, open, ownStore, picture, see } from "./world.mjs";

const numbers = (page) => page.locator(".events tbody a").allTextContents();
const hasRows = (page, n) => page.waitForFunction((n) => document.querySelectorAll(".events tbody tr").length === n, n);

export async function exportWhatIsTyped(context) {
  const { server, put } = await ownStore(context);
  put([event(1), event(2, { event_type: "REFUND" })]);
  const page = await open("#/events", { server });
  await hasRows(page, 2);
  await page.getByLabel("Search", { exact: true }).fill("refund");
  const [file] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("button", { name: "Export" }).click(),
  ]);
  const lines = readFileSync(await file.path(), "utf8").match(/.+/g);
  assert.deepEqual(
    lines.map((line) => JSON.parse(line).event_no),
    ["E2"],
  );
  await hasRows(page, 1);
  await close(page);
}

export async function timeRange(context) {
  const { server, put } = await ownStore(context);
  put(["02", "10"].map((hour) => event(hour, { create_time: `2020-03-04T${hour}:30:00Z` })));
  const page = await open("#/events?age=between", { server, timezoneId: "Asia/Shanghai" });
  await page.getByLabel("From", { exact: true }).fill("2020-03-04T10:00");
  await page.getByLabel("Until").fill("2020-03-09T11:00");
  await page.keyboard.press("Enter");
  await page.waitForURL(/until=/);
  await hasRows(page, 2);
  // Each of these keys leaves a whole date in the field.
  await page.getByLabel("Until").click({ position: { x: 14, y: 14 } });
  await page.keyboard.type("0304", { delay: 50 });
  assert.equal(await page.getByLabel("Until").inputValue(), "2020-03-04T11:00");
  await page.keyboard.press("Enter");
  await hasRows(page, 1);
  assert.deepEqual(await numbers(page), ["E02"]);
  await inspect(page, "time-range");

  const elsewhere = await open(new URL(page.url()).hash, { server, timezoneId: "UTC", ...kPhone });
  await hasRows(elsewhere, 1);
  assert.deepEqual(await numbers(elsewhere), ["E02"]);
  assert.equal(await elsewhere.getByLabel("From", { exact: true }).inputValue(), "2020-03-04T02:00");
  await picture(elsewhere, "time-range-phone");
  await close(elsewhere);
  await close(page);
}

export async function filterStaysOpen(context) {
  const { server, put } = await ownStore(context);
  put([event(1), event(2, { topic: "refund" })]);
  const page = await open("#/events?topic=refund", { server, ...kPhone });
  await hasRows(page, 1);
  await page.getByLabel("Topic").fill("");
  await page.getByLabel("Type", { exact: true }).tap();
  await see(page, ".bar", "Press Find");
  await picture(page, "filter-edited-phone");
  await page.getByRole("button", { name: "Find" }).tap();
  await hasRows(page, 2);
  assert.ok(await page.getByLabel("Topic").isVisible());

  await page.getByRole("link", { name: "Failures" }).tap();
  await page.locator(".list-failed summary").tap();
  await page.getByRole("button", { name: "More filters" }).tap();
  await page.getByLabel("Topic").fill("refund");
  await page.keyboard.press("Enter");
  await page.locator('#filter-topic[value="refund"]').waitFor();
  assert.ok(await page.getByLabel("Trace id").isVisible());
  await close(page);
}

export async function hintsOfEmptyList(context) {
  const { server, put, waybill } = await ownStore(context);
  put([event(1)]);
  waybill(["relay", "--drain", "--to", "exec:true"]);
  waybill(["archive", "--older-than", "0s"]);
  put([event(2, { aggregate_id: "4711" })]);
  const page = await open("#/events?aggregate=4711", { server, ...kPhone });
  await see(page, ".hints", /For an id, search for.*leave out the archive/);
  await inspect(page, "hints-phone");
  await page.getByRole("link", { name: "/4711" }).tap();
  await see(page, ".events tr", "E2");
  await page.evaluate(() => (location.hash = "#/events?search=E1"));
  await page.locator(".hints").getByRole("link", { name: "E1" }).tap();
  await see(page, ".outlook", "It was delivered");
  await close(page);
}

export async function payloadSearchGoesOn(context) {
  const { server, put } = await ownStore(context);
  const large = (_, at) => event(at, { event_payload: [at % 139 === 0 ? "Ada" : "Bob", "x".repeat(500_000)] });
  put(Array.from({ length: 140 }, large));
  const page = await open("#/events?in_payload=ada", { server });
  await see(page, "main p", "The search is not at its end");
  assert.deepEqual(await numbers(page), ["E139"]);
  await picture(page, "search-not-at-end");
  await page.getByRole("link", { name: "Next page" }).click();
  await see(page, ".events tr", "E0");
  assert.ok(await page.getByText("The search is not at its end").isHidden());
  await close(page);
}
