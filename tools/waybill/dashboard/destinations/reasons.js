// Prints the server's reasons why events wait, each with its cure. Which reasons hold is decided there alone.

import { may } from "./api.js";
import { confirmChange } from "./change.js";
import { h } from "./dom.js";
import { destinationAddress, eventAddress, toAddress } from "./filter.js";
import { lasting, relative } from "./format.js";
import { orderAtOnce, waitingFor } from "./routes.js";
import { resume } from "./subscription_actions.js";
import { liveList } from "./table.js";
import { adviceText, amount, hasText, phrase, t } from "./texts.js";

/**
 * @typedef {{kind: string, fault: boolean, name: string, since: ?string, until?: string, events: number,
 *   deliveries: number, at_least?: boolean, reason: string, detail: string, advice?: string, cure?: string,
 *   event_no?: string, holder?: string, pattern?: string, subscription?: string}} Reason
 * @typedef {import("./routes.js").Done} Done
 * @typedef {{done: Done, event?: string}} Place `event` is the number of the one event that is explained.
 */

/** The server's sentence on these kinds says more than their headlines do, so it is shown too. */
const kDetailed = { all: ["rate", "relay_conflict"], event: ["dead", "stale_lease", "no_route", "in_progress"] };

/** @type {Record<string, string>} */
const kPageOfKind = {
  dead: "#/dead",
  no_relay: "#/relays",
  stalled: "#/relays",
  relay_lost: "#/relays",
  relay_failing: "#/relays",
  relay_conflict: "#/relays",
  source_failing: "#/relays",
  source_lagging: "#/relays",
  source_unread: "#/relays",
};

/** @type {(href: string, text: unknown, key: string) => HTMLElement} */
const link = (href, text, key) => h("a", { href, "data-key": `${key} ${href}` }, text);

/** A blocker that is not dead has a time at which it is tried. */
const isBehindDead = (/** @type {Reason} */ { kind, until }) => kind === "blocked" && !until;

/** Returns the key of the headline's text, which is missing for a kind that this page does not know. */
function headlineOf(/** @type {Reason} */ reason, /** @type {Place} */ { event }) {
  const { subscription } = reason;
  const kind = isBehindDead(reason) ? "behind_dead" : reason.kind;
  if (event === undefined && kind === "dead" && subscription) return "problem_dead_deliveries";
  return [event !== undefined && `reason_${kind}`, `problem_${kind}`].find(hasText);
}

/** @type {(reason: Reason, place: Place) => unknown[]} */
function headline(reason, place) {
  const { kind, name, event_no, holder, pattern, subscription } = reason;
  const key = headlineOf(reason, place);
  if (!key) return [reason.detail];
  const sort = subscription ? "subscription" : "route";
  const destination = (pattern ?? subscription) !== undefined && link(destinationAddress(reason), name, kind);
  const words = phrase(key, {
    name,
    n: reason.events + reason.deliveries,
    rate: reason.reason,
    every: reason.reason,
    what: destination && phrase(`the_${sort}`, { name: destination }),
    event: event_no ? link(eventAddress(event_no), event_no, `${kind} ${name}`) : t("earlier_event"),
    holder: holder && link("#/relays", holder, `${kind} ${name}`),
  });
  if (key.startsWith("reason_"))
    return destination ? [...phrase(`at_${sort}`, { name: destination }), ...words] : words;
  const page = kind === "no_route" ? waitingFor("none") : kPageOfKind[kind];
  return page && !destination ? [link(page, words, `${kind} ${name}`)] : words;
}

/** Says how many wait, and until when. */
function extent(/** @type {Reason} */ one, /** @type {Place} */ { event }) {
  const { kind, events, deliveries, until } = one;
  const isCounted = event === undefined && !["dead", "lost"].includes(kind) && events + deliveries > 0;
  const owed = kind.startsWith("source") ? t("n_messages", { n: events }) : amount(events, deliveries);
  const end = one.holder ? "until_free" : one.reason ? "until_tried" : "until_due";
  return [
    isCounted && [t(one.at_least ? "problem_waiting_more" : "problem_waiting", { amount: owed }), " "],
    until && kind !== "paused" && [...phrase(end, { time: relative(until) }), " "],
  ].flatMap((part) => part || []);
}

/**
 * Buttons stand in place of commands, so only the advice is left beside them. The server puts commands between
 * backticks. A name that has one of its own leaves the text as it is.
 * @type {(reason: Reason, hasButtons: boolean) => unknown[]}
 */
function cureOf(reason, hasButtons) {
  const { kind, cure, event_no = "", pattern = "" } = reason;
  const advice = adviceText(reason.advice ?? "");
  if (!cure) return [];
  if (hasButtons && isBehindDead(reason)) return [t("cure"), t("cure_behind_dead")];
  if (hasButtons) return advice ? [t("cure"), advice] : [];
  if ((event_no + pattern).includes("`")) return [t("cure"), cure];
  const command = /`[^`]*`/.exec(cure)?.[0] ?? "";
  const text = hasText(`cure_${kind}`) ? t(`cure_${kind}`, { cure, advice, command }) : adviceText(cure);
  return [t("cure"), ...text.split("`").map((part, at) => (at % 2 ? h("code", { class: "code" }, part) : part))];
}

/**
 * Returns the changes to the reason's event that its cure names. What has not failed is sent, not retried.
 * @param {Reason} reason
 */
export function changesFor({ kind, event_no, reason, until }) {
  if (!event_no) return [];
  if (kind === "not_due") return [reason ? "retry" : "send"];
  return ["dead", "blocked"].includes(kind) ? [!reason && until ? "send" : "retry", "cancel"] : [];
}

/** @type {(reason: Reason, place: Place) => unknown[]} */
function buttons(reason, { done, event }) {
  const { kind, name, event_no, subscription } = reason;
  /** @type {(text: string, onclick: () => unknown) => HTMLElement} */
  const button = (text, onclick) => {
    const label = name ? `${text} (${name})` : text;
    return h("button", { type: "button", onclick, "aria-label": label, "data-key": `${kind} ${label}` }, text);
  };
  const whose = { subscription: subscription ?? "", route: reason.pattern ?? "" };
  /** @type {(page: string) => unknown[]} */
  const byCause = (page) => [link(toAddress(page, whose), t(`${page}_by_cause`), kind)];
  if (kind === "dead" && !event_no) return byCause("dead");
  if (kind === "failing" || kind === "suspect") return byCause("failed");
  if (kind === "overdue" && event_no)
    return [link(eventAddress(event_no), t("why_it_waits", { name: event_no }), `${kind} ${name}`)];
  if (kind === "paused" && subscription && may("manage"))
    return [button(t("resume"), () => resume({ name: subscription }, done))];
  if (!may("operate")) return [];
  if (kind === "paused") return [button(t("resume"), () => orderAtOnce("resume", reason, done))];
  if (kind === "down") return [button(t("try"), () => orderAtOnce("try", reason, done))];
  return changesFor(reason).map((verb) => {
    const where = verb === "send" ? {} : subscription ? { subscription } : { deliveries: "exclude" };
    const own = subscription && verb !== "send" ? `${verb}_delivery` : `${verb}_one`;
    const text = event_no === event ? t(own) : t(`${verb}_other`, { name: event_no });
    return button(text, () => confirmChange(verb, { event_no: [event_no], ...where }, done));
  });
}

/** @type {(reason: Reason, place: Place) => HTMLElement} */
function line(one, place) {
  const { kind, fault, since, reason, detail } = one;
  /** @type {(look: string, parts: unknown[]) => unknown} */
  const row = (look, parts) => parts.length > 0 && h("div", { class: look }, parts);
  const actions = buttons(one, place);
  const words = h(
    "div",
    {},
    h("b", {}, headline(one, place)),
    since && !one.holder && [" ", kind === "lost" ? relative(since) : lasting(since)],
    reason !== "" && !["rate", "resting"].includes(kind) && `: ${reason}`,
    row("faint", extent(one, place)),
    detail !== "" && headlineOf(one, place) && h("div", { class: "faint", lang: "en" }, detail),
    row("faint", cureOf(one, actions.length > 0)),
  );
  const tone = !fault ? "calm" : kind === "paused" ? "warning" : "bad";
  return h("li", { class: tone }, words, row("buttons", actions));
}

/**
 * Makes a section that has the faults first, and is hidden while there is no reason.
 * @param {string} name
 * @param {Place} place
 */
export function reasonList(name, place) {
  const list = liveList(name, (/** @type {Reason} */ one) => line(one, place));
  list.element.classList.add("reasons");
  const detailed = kDetailed[place.event === undefined ? "all" : "event"];
  // A wait without an end has only its sentence to tell why. Other sentences are dropped, because one that holds an
  // age would have the list drawn anew every time.
  const needsDetail = (/** @type {Reason} */ one) =>
    detailed.includes(one.kind) || (one.kind === "not_due" && !one.until) || !headlineOf(one, place);
  const set = (/** @type {Reason[]} */ reasons = []) =>
    list.set(
      reasons
        .map((one) => (needsDetail(one) ? one : { ...one, detail: "" }))
        .sort((a, b) => Number(b.fault) - Number(a.fault)),
    );
  return { element: list.element, set };
}

/**
 * Returns the reasons, after one for a count that has failed.
 * @type {(stats: {count_error?: string}, reasons?: Reason[]) => Reason[]}
 */
export function withCountError({ count_error: reason }, reasons = []) {
  if (!reason) return reasons;
  const none = { name: "", since: null, events: 0, deliveries: 0, detail: "" };
  return [{ ...none, kind: "count_error", fault: true, reason }, ...reasons];
}
