// The page of one route or subscription: its state, why its events wait, and what has happened there lately.

import { ApiError, ask, may } from "./api.js";
import { attemptColumns } from "./deliveries.js";
import { h } from "./dom.js";
import { countAge, figure } from "./figures.js";
import { eventAddress, toAddress } from "./filter.js";
import { relative } from "./format.js";
import { reasonList, withCountError } from "./reasons.js";
import { destinationControls, destinationState, lastError } from "./routes.js";
import { subscriptionActions } from "./subscription_actions.js";
import { drawer, liveTable, section } from "./table.js";
import { count, t } from "./texts.js";

/**
 * @typedef {import("./routes.js").Done} Done
 * @typedef {import("./subscriptions.js").Subscription} Subscription
 * @typedef {import("./deliveries.js").Attempt & {event_no: ?string, events: number}} Attempt
 * @typedef {{cause: string, events: number, last: string}} Cause
 * @typedef {import("./routes.js").Route & {reasons: import("./reasons.js").Reason[], rate?: string,
 *   delivered_per_minute: number, causes: Cause[], attempts: Attempt[], counted_at: string,
 *   scheduled: number, limits?: import("./routes.js").Limit[]}} Destination
 * @typedef {{subscriptions: Subscription[], allow_destination?: string[]}} Subscriptions
 * @typedef {{state: import("./routes.js").Route, subscription?: Subscription, allowed: string[]}} Head
 */

/** @type {[string, string, (cause: Cause) => unknown][]} */
const kCauseColumns = [
  ["reason", "wrap", ({ cause }) => cause],
  ["tries", "number", ({ events }) => count(events)],
  ["last", "number", ({ last }) => relative(last)],
];

function eventsOf(/** @type {Attempt} */ { event_no, events, time }) {
  if (event_no === null) return t("n_events", { n: events });
  const link = h("a", { class: "code", href: eventAddress(event_no), "data-key": `${event_no} ${time}` }, event_no);
  return [link, events > 1 && ` ${t("and_more", { n: events - 1 })}`];
}

/** Shows where it leads, its status and its controls. A manager's own controls include pause and resume. */
function head(/** @type {Head} */ { state, subscription, allowed }, /** @type {Done} */ done) {
  const managed = may("manage") && subscription;
  const controls = [
    ...(may("operate") ? destinationControls(state, done, !managed) : []),
    managed && subscriptionActions(managed, allowed, done),
  ];
  return h(
    "div",
    {},
    h("p", { class: "code wrap faint" }, subscription?.to ?? state.route),
    h("div", { class: "state wrap" }, destinationState(state)),
    state.last_error_time && h("p", { class: "wrap" }, `${t("last_error")} `, lastError({ ...state, advice: null })),
    h("div", { class: "buttons" }, controls),
  );
}

/** Returns what head() shows. The figures are left out, so that their changes do not redraw the buttons. */
function headOf(/** @type {Destination} */ destination, /** @type {Subscriptions | undefined} */ all) {
  const unshown = { reasons: 0, causes: 0, attempts: 0, counted_at: 0, delivered_per_minute: 0, backlog: 0 };
  const subscription = all?.subscriptions.find(({ name }) => name === destination.subscription);
  return { state: { ...destination, ...unshown }, subscription, allowed: all?.allow_destination ?? [] };
}

/**
 * Returns the rate that holds now, and a remark. A destination that refuses too much gets less than its setting allows.
 * @type {(destination: Destination) => [string, string]}
 */
function rateOf({ rate, limits = [] }) {
  const learned = limits.filter((one) => one.per_second !== undefined);
  if (learned.length === 0) return [rate ?? t("no_limit"), ""];
  const whole = learned.find((one) => !one.endpoint);
  const text = whole ? t("n_a_second", { n: whole.per_second }) : t("limit_by_address");
  return [text, t(rate ? "limit_below" : "limit_learned", { rate })];
}

/** @param {Record<string, string>} query names the destination */
function tiles(query) {
  const backlog = figure("backlog", toAddress("events", { ...query, status: "waiting" }));
  const delivered = figure("delivered", toAddress("events", { ...query, status: "succeeded" }));
  const limit = figure("of_rate");
  const dead = figure("dead_events", toAddress("dead", query));
  // The store counts dead events for each subscription, but not for each route.
  const shown = [backlog, delivered, limit, ...(query.subscription ? [dead] : [])].map((one) => one.element);
  /** @type {(destination: Destination, deadOnes?: number) => void} */
  const set = (destination, deadOnes = 0) => {
    backlog.set(count(destination.backlog), destination.scheduled ? t("scheduled", { n: destination.scheduled }) : "");
    delivered.set(count(destination.delivered_per_minute), t(query.route ? "per_minute" : "in_a_minute"));
    limit.set(...rateOf(destination));
    dead.set(count(deadOnes), "", deadOnes > 0 ? "bad" : "");
  };
  return { element: h("dl", { class: "figures" }, shown), set };
}

/**
 * @param {"route" | "subscription"} sort
 * @param {string} name the route's pattern or the subscription's name
 * @param {Done} done
 */
export function destinationView(sort, name, done) {
  const query = { [sort]: name };
  const top = h("div", { class: "destination" });
  const drawHead = drawer(top, (/** @type {Head} */ one) => head(one, done));
  const reasons = reasonList("destination_reasons", { done });
  const age = countAge();
  const figures = tiles(query);
  const causes = liveTable("recent-causes", kCauseColumns, t("no_failures"));
  const attempts = liveTable("recent-attempts", [["events", "wrap", eventsOf], ...attemptColumns], t("no_attempts"));
  const more = (/** @type {string} */ page, /** @type {string} */ text) =>
    h("p", {}, h("a", { href: toAddress(page, query) }, t(text)));
  const onlyFailed = sort === "route" && h("p", { class: "faint" }, t("only_failed_attempts"));
  const known = h(
    "div",
    { hidden: true },
    [top, reasons.element, age.element, figures.element],
    section("recent_causes", causes.element, more("failed", "all_failures")),
    section("recent_attempts", onlyFailed, attempts.element, more("events", "its_events")),
  );
  const unknown = h("p", { hidden: true }, t("no_such_destination"));
  return {
    title: t(`${sort}_title`, { name }),
    titleKind: "",
    element: h("div", {}, known, unknown),
    /** @type {(stats: {count_error?: string}, signal: AbortSignal) => Promise<void>} */
    async refresh(stats, signal) {
      /** @type {Destination | undefined} */
      const destination = await ask("destination", { query, signal }).catch((error) => {
        if (!(error instanceof ApiError) || error.status !== 404) throw error;
      });
      const isListed = destination && sort === "subscription";
      const all = isListed ? await ask("subscriptions", { query: { search: name }, signal }) : undefined;
      known.hidden = !destination;
      unknown.hidden = !known.hidden;
      if (!destination) return;
      const shown = headOf(destination, all);
      drawHead([shown]);
      reasons.set(withCountError(stats, destination.reasons));
      age.set(destination);
      figures.set(destination, shown.subscription?.figures?.dead);
      causes.set(destination.causes);
      attempts.set(destination.attempts);
    },
  };
}
