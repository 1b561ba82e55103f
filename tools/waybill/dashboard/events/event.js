// One event: why it waits, where it is, how it came there, what it carries.

import { ApiError, ask, may, session, token } from "./api.js";
import { confirmChange } from "./change.js";
import { resend } from "./compose.js";
import { asCommand, asCurl, asSql } from "./copies.js";
import { deliveriesSection } from "./deliveries.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { alike } from "./filter.js";
import { relative, serverTime, span, tick, zoned } from "./format.js";
import { jsonTree } from "./json_tree.js";
import { changesFor, reasonList } from "./reasons.js";
import { badge, canCancel, canRetry, isFinished, shownState, stateOf } from "./status.js";
import { section } from "./table.js";
import { t } from "./texts.js";

const kWorstFirst = ["dead", "retrying", "waiting", "behind", "expired", "cancelled"];

/** Once its route is done with an event, its state is that of its worst delivery. */
function wholeState(event) {
  const has = (state) => event.deliveries?.some((one) => one.state === state);
  return (stateOf(event) === "succeeded" && kWorstFirst.find(has)) || shownState(event);
}

/** Says what has become of an event that its route is done with. Why another one waits, its reasons say. */
function outcome(event) {
  const state = stateOf(event);
  const missing = (event.deliveries ?? []).filter((one) => one.state !== "delivered");
  if (state === "succeeded" && missing.length > 0)
    return t("next_undelivered", { names: missing.map((one) => `${one.subscription} (${t(one.state)})`).join(", ") });
  if (event.handover && !event.deliveries) return t(event.handover.state === "none" ? "next_nobody" : "next_archived");
  if (event.cancelled_too_late) return t("next_too_late");
  if (!isFinished(event)) return "";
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
  const isShared = event.deliveries || event.handover;
  add(isShared ? "route_done" : "was_delivered", event.published_time);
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

/** Returns the changes to the event itself that its reasons have a button for. */
const curesOf = (number, reasons = []) =>
  reasons.filter((one) => one.event_no === number && !one.subscription).flatMap(changesFor);

function tools(event, cures, done) {
  const change = (verb, can) =>
    can &&
    !cures.includes(verb) &&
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
    may("operate") && [
      change("retry", canRetry(event)),
      change("cancel", canCancel(event)),
      change("again", isFinished(event) && event.handover?.state !== "none"),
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

function content(event, cures, done) {
  const story = [
    event.fail_reason && section("reason", h("pre", {}, event.fail_reason)),
    section("life", lifeLine(event)),
    section("payload", payloadView(event.event_payload)),
    event.event_headers && section("headers", jsonTree(event.event_headers)),
  ];
  return [
    tools(event, cures, done),
    event.deliveries ? deliveriesSection(event, done) : "",
    h("div", { class: "columns" }, h("div", {}, story), section("facts", facts(event))),
  ];
}

export function eventView(number, done) {
  let shown = "";
  const state = h("p", { class: "outlook" });
  const why = reasonList("event_reasons", { done, event: number });
  const rest = h("div");
  const element = h("div", {}, state, why.element, rest);
  return {
    title: number,
    titleKind: "code",
    element,
    async refresh(stats, signal) {
      let answer;
      try {
        answer = await ask("event", { query: { event_no: number }, signal });
      } catch (error) {
        if (!(error instanceof ApiError) || error.status !== 404) throw error;
        shown = "";
        why.set();
        rest.replaceChildren();
        return state.replaceChildren(t("no_such_event"));
      }
      // Reasons change more often than the event, and drawing that anew folds its payload.
      const { reasons, ...event } = answer;
      why.set(reasons);
      const cures = curesOf(event.event_no, reasons);
      const text = JSON.stringify([event, cures]);
      if (text === shown) return tick(rest);
      shown = text;
      state.replaceChildren(badge(wholeState(event)), h("span", {}, outcome(event)));
      rest.replaceChildren(...content(event, cures, done));
    },
  };
}
