// One event: where it is, how it came there, what it carries.

import { ApiError, ask, session, token } from "./api.js";
import { confirmChange } from "./change.js";
import { resend } from "./compose.js";
import { asCommand, asCurl, asSql } from "./copies.js";
import { deliveriesSection } from "./deliveries.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { alike } from "./filter.js";
import { relative, serverTime, span, tick, zoned } from "./format.js";
import { jsonTree } from "./json_tree.js";
import { badge, canCancel, canRetry, kStatuses, stateOf } from "./status.js";
import { section } from "./table.js";
import { t } from "./texts.js";

const kWaits = ["pending", "failed", "waiting", "behind", "retrying"];
const kWorstFirst = ["dead", "retrying", "waiting", "behind", "expired", "cancelled"];

/** Once its route is done with an event, its state is that of its worst delivery. */
function wholeState(event) {
  const has = (state) => event.deliveries?.some((one) => one.state === state);
  return (stateOf(event) === "succeeded" && kWorstFirst.find(has)) || stateOf(event);
}

/** Says what happens next, and that nothing may happen without a relay. */
function outlook(event) {
  const states = (event.deliveries ?? []).map(({ state }) => state);
  if (!event.recorded_delivery) states.push(stateOf(event));
  const isStuck = !event.relay_listed && states.some((state) => kWaits.includes(state));
  return nextStep(event) + (isStuck ? ` ${t("no_relay_listed")}` : "");
}

function nextStep(event) {
  const state = stateOf(event);
  const missing = (event.deliveries ?? []).filter((one) => one.state !== "delivered");
  if (state === "succeeded" && missing.length > 0)
    return t("next_undelivered", { names: missing.map((one) => `${one.subscription} (${t(one.state)})`).join(", ") });
  if (event.recorded_delivery) return t("next_unwritten", { time: zoned(event.recorded_delivery) });
  const past = (time) => time === null || Date.parse(time) <= serverTime();
  const n = event.retry_count;
  if (state === "in_progress")
    return t(past(event.lock_until) ? "next_lease_over" : "next_in_progress", { who: event.locked_by });
  if (state === "pending") return t(past(event.next_retry_time) ? "next_pending" : "next_scheduled");
  if (state === "failed") return t("next_failed", { n });
  if (state === "dead") return t(n >= event.max_retry_count ? "next_dead" : "next_refused", { n });
  return t(state === "succeeded" && event.deliveries ? "next_subscribed" : `next_${state}`);
}

/** What is known of it, in order of time: {name, time, remark}. */
function steps(event) {
  const state = stateOf(event);
  const known = [{ name: t("was_accepted"), time: event.create_time }];
  for (const { outcome, time, route, reason } of event.attempts)
    known.push({ name: t(`attempt_${outcome}`), time, remark: [route, reason].filter(Boolean).join(": ") });
  const add = (name, time, applies = true) => time && applies && known.push({ name: t(name), time });
  // The last attempt may be among those above: they have the time of their end.
  add("was_tried", event.last_publish_time, !event.attempts.some((one) => one.time >= event.last_publish_time));
  add(event.deliveries ? "route_done" : "was_delivered", event.published_time ?? event.recorded_delivery);
  add("was_cancelled", event.update_time, state === "cancelled");
  add("lease_ends", event.lock_until, state === "in_progress");
  add("next_try", event.next_retry_time, state === "failed" || state === "pending");
  return known;
}

function lifeLine(event) {
  const begun = Date.parse(event.create_time);
  const item = ({ name, time, remark }) =>
    h(
      "li",
      { class: Date.parse(time) > serverTime() ? "coming" : "" },
      h("b", {}, name),
      h("span", { class: "when" }, zoned(time)),
      h("span", { class: "faint" }, relative(time)),
      h("span", { class: "faint number" }, time === event.create_time ? "" : `+${span(Date.parse(time) - begun)}`),
      remark && h("span", { class: "remark" }, remark),
    );
  return h("ol", { class: "life" }, steps(event).map(item));
}

const kLinked = ["event_type", "topic", "publish_channel", "trace_id"];
const kPlain = ["routing_key", "event_source", "event_version", "remark", "locked_by", "version", "id"];

function facts(event) {
  const item = (name, value) => h("div", {}, h("dt", {}, t(name)), h("dd", { class: "code" }, value));
  const { aggregate_type, aggregate_id } = event;
  const given = (name) => event[name] !== null && event[name] !== undefined && event[name] !== "";
  return h(
    "dl",
    { class: "facts" },
    item("aggregate", alike({ aggregate_type, aggregate_id }, `${aggregate_type}/${aggregate_id}`)),
    kLinked.filter(given).map((name) => item(name, alike({ [name]: event[name] }, event[name]))),
    item("tries", `${event.retry_count}/${event.max_retry_count}`),
    kPlain.filter(given).map((name) => item(name, String(event[name]))),
  );
}

const kCopies = {
  number: (event) => event.event_no,
  payload: (event) =>
    typeof event.event_payload === "string" ? event.event_payload : JSON.stringify(event.event_payload, null, 2),
  command: (event) => asCommand(event.event_no),
  curl: (event) => asCurl(event.event_no, document.baseURI, Boolean(token.get())),
  sql: (event) => asSql(event.event_no, session.table),
};

/** Pages without HTTPS have no clipboard, but for this machine's own. */
async function copy(text, done) {
  try {
    await navigator.clipboard.writeText(text);
    done(t("copied"));
  } catch {
    const area = h("textarea", { readonly: true, rows: 4, "aria-label": t("copy_by_hand") });
    area.value = text;
    openDialog(t("copy_title"), [h("p", {}, t("copy_by_hand")), area]);
    area.select();
  }
}

function tools(event, done) {
  const change = (verb, can) =>
    can &&
    h(
      "button",
      { type: "button", onclick: () => confirmChange(verb, { event_no: [event.event_no] }, done) },
      t(`${verb}_one`),
    );
  const lacks = { payload: event.event_payload === undefined, sql: session.table === null };
  const copies = Object.entries(kCopies).filter(([name]) => !lacks[name]);
  return h(
    "div",
    { class: "buttons" },
    session.role === "operate" && [
      change("retry", canRetry(event)),
      change("cancel", canCancel(event)),
      !lacks.payload && h("button", { type: "button", onclick: () => resend(event) }, t("resend")),
    ],
    copies.map(([name, text]) =>
      h("button", { type: "button", class: "quiet", onclick: () => copy(text(event), done) }, t(`copy_${name}`)),
    ),
  );
}

/** A body that is not JSON is stored as an object of two members. */
function payloadView(payload) {
  if (payload === undefined) return h("p", { class: "faint" }, t("payload_hidden"));
  const { "waybill:datacontenttype": type, data_base64: base64, ...rest } = Object(payload);
  if (typeof type !== "string" || typeof base64 !== "string" || Object.keys(rest).length > 0) return jsonTree(payload);
  const n = Math.floor((base64.replace(/[=\r\n]/g, "").length * 3) / 4);
  return h("div", {}, h("p", {}, t("binary_body", { n, type })), jsonTree(base64));
}

function content(event, done) {
  const story = [
    event.fail_reason && section("reason", h("pre", {}, event.fail_reason)),
    section("life", lifeLine(event)),
    section("payload", payloadView(event.event_payload)),
    event.event_headers && section("headers", jsonTree(event.event_headers)),
  ];
  return [
    h("p", { class: "outlook" }, badge(wholeState(event)), h("span", {}, outlook(event))),
    tools(event, done),
    event.deliveries ? deliveriesSection(event, done) : "",
    h("div", { class: "columns" }, h("div", {}, story), section("facts", facts(event))),
  ];
}

export function eventView(number, done) {
  const element = h("div");
  let shown = "";
  let isFinal = false;
  return {
    title: number,
    titleKind: "code",
    element,
    async refresh(stats, signal) {
      if (isFinal) return tick(element); // the payload may be large
      let event;
      try {
        event = await ask("event", { query: { event_no: number }, signal });
      } catch (error) {
        if (!(error instanceof ApiError) || error.status !== 404) throw error;
        shown = "";
        return element.replaceChildren(h("p", {}, t("no_such_event")));
      }
      // A replay opens finished deliveries again.
      isFinal = !event.deliveries && ["succeeded", "cancelled"].includes(stateOf(event));
      const text = JSON.stringify([event, stateOf(event), outlook(event)]);
      if (text === shown) return tick(element);
      shown = text;
      element.replaceChildren(...content(event, done));
    },
  };
}
