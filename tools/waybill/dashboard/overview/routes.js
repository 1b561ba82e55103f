// The routes: how each is doing, the way to its events, and pause, resume and try now.

import { ask, session } from "./api.js";
import { sendTest } from "./compose.js";
import { openDialog, troubleOf } from "./dialog.js";
import { h } from "./dom.js";
import { toAddress } from "./filter.js";
import { lasting, relative } from "./format.js";
import { badge } from "./status.js";
import { liveTable } from "./table.js";
import { count, t } from "./texts.js";

/**
 * @typedef {{since: string, by: string, reason: string, down_since?: string}} Pause
 * @typedef {{route: string, pattern: string, backlog: number, status: string, destination: string, since: ?string,
 *   next_try: ?string, last_error: ?string, last_error_time: ?string, advice: ?string, endpoints_paused?: number,
 *   paused: ?Pause}} Route
 * @typedef {(text: string) => void} Done
 */

/** @type {(route: string) => string} */
export const waitingFor = (route) => toAddress("events", { route, status: "waiting" });

/** @type {(href: string, text: string) => HTMLElement} */
const link = (href, text) => h("a", { href, "data-key": href }, text);

const note = (/** @type {unknown[]} */ ...children) => h("div", { class: "faint" }, children);

/**
 * Shows the status of a route or a subscription. A pause with `down_since` is Waybill's own, and ends by itself.
 * @param {{status: string, paused: ?Pause, since: ?string, next_try?: ?string, endpoints_paused?: number}} destination
 */
export function destinationState({ status, paused, since, next_try, endpoints_paused }) {
  if (paused) {
    const why = paused.down_since
      ? [h("div", {}, badge("down"), " ", lasting(paused.down_since)), note(t("paused_while_down"))]
      : [note([paused.by, paused.reason].filter(Boolean).join(": "))];
    return [badge("paused"), " ", lasting(paused.since), ...why];
  }
  return [
    badge(status),
    " ",
    since && lasting(since),
    next_try && note(t("next_try"), " ", relative(next_try)),
    endpoints_paused && note(t("endpoints_down", { n: endpoints_paused })),
  ];
}

function lastError(/** @type {Route} */ { last_error, last_error_time, advice }) {
  if (!last_error_time) return h("span", { class: "faint" }, t("none"));
  return [relative(last_error_time), ": ", last_error, advice && note(advice)];
}

/** @type {(route: Route, done: Done) => unknown[]} */
function controls({ pattern, paused, destination, endpoints_paused }, done) {
  /** @type {(verb: string, reason?: string) => Promise<void>} */
  const order = async (verb, reason) => {
    await ask(`routes/${verb}`, { body: { route: pattern, reason } });
    done(t(`${verb}_done`, { name: pattern }));
  };
  const atOnce = (/** @type {string} */ verb) => () => order(verb).catch((error) => done(troubleOf(error)));
  const pause = () => {
    const reason = h("input", { maxlength: 200, autocomplete: "off" });
    const content = [h("p", { id: "question" }, t("pause_help")), h("label", {}, t("reason_why"), reason)];
    const go = h("button", { class: "primary" }, t("pause_go"));
    openDialog(t("pause_title", { name: pattern }), content, go, () =>
      order("pause", reason.value.trim() || undefined),
    );
  };
  /** @type {(verb: string, onclick: () => unknown, place?: string) => HTMLElement} */
  const button = (verb, onclick, place = verb) =>
    h(
      "button",
      { type: "button", onclick, "data-key": `${place} ${pattern}`, "aria-label": `${t(verb)} ${pattern}` },
      t(verb),
    );
  return [
    (paused ? paused.down_since : destination === "down" || endpoints_paused) && button("try", atOnce("try")),
    paused ? button("resume", atOnce("resume"), "pause") : button("pause", pause),
    button("test", () => sendTest(pattern)),
  ];
}

/** @param {Done} done */
export function routesTable(done) {
  /** @type {[string, string, (route: Route) => unknown][]} */
  const columns = [
    ["route", "code wrap", ({ route, pattern }) => link(toAddress("events", { route: pattern }), route)],
    ["backlog", "number", ({ backlog, pattern }) => link(waitingFor(pattern), count(backlog))],
    ["failures", "", ({ pattern }) => link(toAddress("failed", { route: pattern }), t("show"))],
    ["destination", "state", destinationState],
    ["last_error", "wrap", lastError],
  ];
  if (session.role === "operate") columns.push(["actions", "actions", (route) => controls(route, done)]);
  return liveTable("routes", columns, t("no_routes"));
}
