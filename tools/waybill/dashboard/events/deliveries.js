// On an event's page: what became of it for each subscription, and the attempts so far.

import { may } from "./api.js";
import { confirmChange } from "./change.js";
import { h } from "./dom.js";
import { destinationAddress } from "./filter.js";
import { relative, span } from "./format.js";
import { badge, isOpen } from "./status.js";
import { liveTable, section } from "./table.js";
import { count, t } from "./texts.js";

/**
 * @typedef {{time: string, outcome: string, took_ms: number, answer: ?string}} Attempt
 * @typedef {{subscription: string, state: string, attempts: number, last_try: ?string, next_try: ?string,
 *   reason: ?string, paused: boolean, down: ?string, history: Attempt[]}} Delivery
 * @typedef {import("./subscriptions.js").Done} Done
 */

/** The text `delivered` is a heading; that of the state is `arrived`. */
const stateOf = (/** @type {Delivery} */ { state }) => (state === "delivered" ? "arrived" : state);

const lastAttempt = (/** @type {Delivery} */ { last_try, reason }) =>
  last_try || reason ? [last_try && relative(last_try), last_try && reason && ": ", reason] : "–";

/** @type {Record<string, string>} */
const kBadgeOfOutcome = { delivered: "arrived", failed: "not_taken", unavailable: "down" };

/** @type {[string, string, (attempt: Attempt) => unknown][]} */
export const attemptColumns = [
  ["attempt_time", "", ({ time }) => relative(time)],
  ["attempt_outcome", "", ({ outcome }) => badge(kBadgeOfOutcome[outcome] ?? outcome)],
  ["attempt_took", "number", ({ took_ms }) => span(took_ms)],
  ["attempt_answer", "code wrap", ({ answer }) => answer || "–"],
];

/** Those of each subscription, the newest first. */
function attemptsTable(/** @type {Delivery[]} */ deliveries) {
  /** @type {[string, string, (attempt: Attempt & {subscription: string}) => unknown][]} */
  const columns = [["subscription", "wrap", ({ subscription }) => subscription], ...attemptColumns];
  const table = liveTable("delivery-attempts", columns);
  table.set(
    deliveries.flatMap(({ subscription, history }) => history.map((one) => ({ subscription, ...one })).reverse()),
  );
  return table.element;
}

/** @type {(event: {event_no: string, deliveries: Delivery[]}, done: Done) => HTMLElement} */
export function deliveriesSection({ event_no, deliveries }, done) {
  /** @type {(verb: string, delivery: Delivery) => HTMLElement} */
  const button = (verb, { subscription }) => {
    const onclick = () => confirmChange(verb, { event_no: [event_no], subscription }, done);
    const text = t(`${verb}_delivery`);
    return h("button", { type: "button", onclick, "aria-label": `${text} ${subscription}` }, text);
  };
  const controls = (/** @type {Delivery} */ one) => [
    ["retrying", "dead"].includes(one.state) && button("retry", one),
    isOpen(one) && button("cancel", one),
  ];
  /** @type {[string, string, (delivery: Delivery) => unknown][]} */
  const columns = [
    ["subscription", "wrap", (one) => h("a", { href: destinationAddress(one) }, one.subscription)],
    ["status", "", (one) => badge(stateOf(one))],
    ["tries", "number", ({ attempts }) => (attempts > 0 ? count(attempts) : "–")],
    ["was_tried", "wrap", lastAttempt],
  ];
  if (may("operate")) columns.push(["actions", "actions", controls]);
  const table = liveTable("deliveries", columns);
  table.set(deliveries);
  const isTried = deliveries.some(({ history }) => history.length > 0);
  const attempts = isTried && section("delivery_attempts", attemptsTable(deliveries));
  return h("div", {}, section("subscriptions", table.element), attempts);
}
