// The routes: how each is doing, the way to its events, and pause, resume and try now.

import { ask, may } from "./api.js";
import { sendTest } from "./compose.js";
import { openDialog, troubleOf } from "./dialog.js";
import { h } from "./dom.js";
import { destinationAddress, toAddress } from "./filter.js";
import { lasting, relative } from "./format.js";
import { badge } from "./status.js";
import { liveTable } from "./table.js";
import { adviceText, count, t } from "./texts.js";

/**
 * @typedef {{since: string, by: string, reason: string, down_since?: string}} Pause
 * @typedef {{endpoint?: string, per_second?: number, concurrency?: number, reason: string}} Limit
 * @typedef {{route: string, pattern: string, backlog: number, status: string, destination: string, since: ?string,
 *   next_try: ?string, last_error: ?string, last_error_time: ?string, advice: ?string, endpoints_paused?: number,
 *   failing_since?: string, success_percent?: number, paused: ?Pause, subscription?: string,
 *   expired?: number}} Route A subscription has its name in place of a route and a pattern.
 * @typedef {{pattern?: string, subscription?: string}} Named
 * @typedef {(text: string) => void} Done
 */

/** @type {(route: string) => string} */
export const waitingFor = (route) => toAddress("events", { route, status: "waiting" });

/** @type {(href: string, text: string) => HTMLElement} */
const link = (href, text) => h("a", { href, "data-key": href }, text);

const note = (/** @type {unknown[]} */ ...children) => h("div", { class: "faint" }, children);

const limitNote = (/** @type {Limit} */ { endpoint, per_second, concurrency, reason }) =>
  note(endpoint && `${endpoint}: `, t(`limit_${reason}`, { n: per_second ?? concurrency }));

/**
 * Shows the status of a route or a subscription. A pause with `down_since` is Waybill's own, and ends by itself.
 * @param {{status: string, paused: ?Pause, since: ?string, next_try?: ?string, endpoints_paused?: number,
 *   failing_since?: ?string, failing_endpoint?: ?string, success_percent?: ?number, limits?: Limit[]}} destination
 */
export function destinationState(destination) {
  const { status, paused, since, next_try, endpoints_paused, failing_since, success_percent } = destination;
  if (paused) {
    const why = paused.down_since
      ? [h("div", {}, badge("down"), " ", lasting(paused.down_since)), note(t("paused_while_down"))]
      : [note([paused.by, paused.reason].filter(Boolean).join(": "))];
    return [badge("paused"), " ", lasting(paused.since), ...why];
  }
  return [
    badge(status),
    " ",
    since ? lasting(since) : status === "failing" && failing_since && lasting(failing_since),
    status === "failing" && destination.failing_endpoint && note(destination.failing_endpoint),
    !since && typeof success_percent === "number" && note(t("success_percent", { n: success_percent })),
    next_try && note(t("next_try"), " ", relative(next_try)),
    !!endpoints_paused && note(t("endpoints_down", { n: endpoints_paused })),
    ...(destination.limits ?? []).map(limitNote),
  ];
}

export function lastError(/** @type {Route} */ { last_error, last_error_time, advice }) {
  if (!last_error_time) return h("span", { class: "faint" }, t("none"));
  return [relative(last_error_time), ": ", last_error, advice && note(adviceText(advice))];
}

/** @type {(verb: string, destination: Named, reason?: string) => Promise<string>} */
async function order(verb, { pattern, subscription }, reason) {
  await ask(`routes/${verb}`, { body: { route: subscription ? `subscription:${subscription}` : pattern, reason } });
  return t(`${verb}_done`, { name: subscription ?? pattern });
}

/** @type {(verb: "try" | "resume", destination: Named, done: Done) => Promise<void>} */
export const orderAtOnce = (verb, destination, done) => order(verb, destination).catch(troubleOf).then(done);

/**
 * Returns an operator's buttons for a route or a subscription.
 * @type {(route: Route, done: Done, withPause?: boolean) => unknown[]}
 */
export function destinationControls(route, done, withPause = true) {
  const { pattern, subscription, paused, destination, endpoints_paused, status } = route;
  const isProbed = destination === "down" || status === "failing" || status === "stalled" || !!endpoints_paused;
  const name = subscription ?? pattern;
  const atOnce = (/** @type {"try" | "resume"} */ verb) => () => orderAtOnce(verb, route, done);
  const pause = () => {
    const reason = h("input", { maxlength: 200, autocomplete: "off" });
    const content = [h("p", { id: "question" }, t("pause_help")), h("label", {}, t("reason_why"), reason)];
    const go = h("button", { class: "primary" }, t("pause_go"));
    openDialog(t("pause_title", { name }), content, go, () =>
      order("pause", route, reason.value.trim() || undefined).then(done),
    );
  };
  /** @type {(verb: string, onclick: () => unknown, place?: string) => HTMLElement} */
  const button = (verb, onclick, place = verb) =>
    h(
      "button",
      { type: "button", onclick, "data-key": `${place} ${name}`, "aria-label": `${t(verb)} ${name}` },
      t(verb),
    );
  return [
    (paused ? paused.down_since : isProbed) && button("try", atOnce("try")),
    withPause && (paused ? button("resume", atOnce("resume"), "pause") : button("pause", pause)),
    !subscription && button("test", () => sendTest(pattern)),
  ];
}

const backlogOf = (/** @type {Route} */ { backlog, pattern, expired }) => [
  link(waitingFor(pattern), count(backlog)),
  !!expired && note(t("n_expired", { n: expired })),
];

/** @param {Done} done */
export function routesTable(done) {
  /** @type {[string, string, (route: Route) => unknown][]} */
  const columns = [
    ["route", "code wrap", (one) => link(destinationAddress(one), one.route)],
    ["backlog", "number", backlogOf],
    ["failures", "", ({ pattern }) => link(toAddress("failed", { route: pattern }), t("show"))],
    ["destination", "state", destinationState],
    ["last_error", "wrap", lastError],
  ];
  if (may("operate")) columns.push(["actions", "actions", (route) => destinationControls(route, done)]);
  return liveTable("routes", columns, t("no_routes"));
}
