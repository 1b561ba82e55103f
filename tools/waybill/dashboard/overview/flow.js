// The way of events at a glance: from the sources through the store to each destination, with a broken link in red.

import { session } from "./api.js";
import { h } from "./dom.js";
import { destinationAddress } from "./filter.js";
import { lasting, size } from "./format.js";
import { badge } from "./status.js";
import { drawer } from "./table.js";
import { t } from "./texts.js";

/**
 * @typedef {{name: string, href?: string, status?: string, since?: ?string, tone: string, facts: unknown[]}} Stage
 * @typedef {{source: string, status: string, since: ?string, lag: ?number, lag_bytes: ?number,
 *   held_bytes: ?number}} Source
 * @typedef {import("./reasons.js").Reason} Reason
 * @typedef {import("./routes.js").Route & {label?: string}} Route
 * @typedef {{name: string, status: string, paused: ?import("./routes.js").Pause,
 *   figures: import("./subscriptions.js").Figures}} Subscription
 * @typedef {{backlog: number, routes: Route[], sources?: Source[], subscriptions?: Subscription[],
 *   problems?: Reason[], count_error?: string, rules?: Record<string, string>}} Stats
 * @typedef {{accepted?: number, delivered: Map<string, number>}} Rates Those of the last full minute.
 */

const kMostStages = 5; // of one column, so that the flow fits a screen
const kTones = ["bad", "warning", ""];

/** A dead event and a pause need a person, but neither breaks the way for the others. */
function toneOf(/** @type {Reason[]} */ problems) {
  if (problems.some(({ kind }) => !["paused", "dead", "lost"].includes(kind))) return "bad";
  return problems.length > 0 ? "warning" : "";
}

const has = (/** @type {unknown} */ value) => typeof value === "number";

/** @type {(source: Source, problems: Reason[]) => Stage} */
function sourceStage({ source, status, since, lag, lag_bytes, held_bytes }, problems) {
  const isLagging = status === "lagging";
  const facts = [
    isLagging && has(lag) && t("unread_amount", { amount: t("n_messages", { n: lag }) }),
    isLagging && has(lag_bytes) && t("unread_amount", { amount: size(lag_bytes) }),
    has(held_bytes) && t("log_held", { size: size(held_bytes) }),
  ];
  const tone = toneOf(problems.filter(({ kind, name }) => kind.startsWith("source_") && name === source));
  return { name: source, href: "#/relays", status, since, tone, facts };
}

/** @type {(stats: Stats, rates: Rates) => Stage} */
function storeStage({ backlog, problems = [], count_error, rules = {} }, { accepted }) {
  const own = problems.filter(({ kind }) => ["no_relay", "relay_failing", "no_route", "table"].includes(kind));
  const status = count_error ? "down" : (own.find(({ kind }) => kind === "no_relay")?.kind ?? "up");
  const facts = [
    has(accepted) && t("rate_in", { n: accepted }),
    t("backlog_of", { n: backlog }),
    rules.preset && t("preset_of", { name: rules.preset }),
    ...own.filter(({ kind }) => kind !== "no_relay").map(({ kind, name }) => t(`problem_${kind}`, { name })),
  ];
  return { name: session.store, status, tone: count_error ? "bad" : toneOf(own), facts };
}

/**
 * @type {(status: string, percent: number | null | undefined, problems: Reason[]) => {tone: string, facts: unknown[]}}
 */
const outcomes = (status, percent, problems) => ({
  tone: status === "no_relay" ? "warning" : toneOf(problems),
  facts: [
    has(percent) && ["up", "failing"].includes(status) && t("succeeding", { n: percent }),
    problems.some(({ kind }) => ["blocked", "stale_lease", "overdue", "suspect"].includes(kind)) && t("held_up"),
  ],
});

/** @type {(route: Route, problems: Reason[], rates: Rates) => Stage} */
function routeStage(route, problems, { delivered }) {
  const { pattern, status, backlog, success_percent, endpoints_paused } = route;
  const own = problems.filter((one) => one.pattern === pattern);
  const { tone, facts } = outcomes(status, success_percent, own);
  const rate = delivered.has(pattern) && t("rate_out", { n: delivered.get(pattern) });
  const addresses = endpoints_paused && t("endpoints_down", { n: endpoints_paused });
  return {
    name: route.label ?? route.route,
    href: destinationAddress(route),
    status,
    since: route.paused?.since ?? route.since ?? route.failing_since,
    tone,
    facts: [addresses, rate, t("backlog_of", { n: backlog }), ...facts],
  };
}

/** @type {(subscription: Subscription, own: Reason[]) => Stage} */
function subscriptionStage({ name, status, paused, figures }, own) {
  const { tone, facts } = outcomes(status, figures.success_percent, own);
  const backlog = t("backlog_of", { n: figures.waiting + figures.retrying });
  return {
    name,
    href: destinationAddress({ subscription: name }),
    status,
    since: paused?.since ?? figures.down_since ?? figures.failing_since,
    tone,
    facts: [t("delivered_so_far", { n: figures.delivered }), backlog, ...facts],
  };
}

/** @type {(stage: Stage) => HTMLElement} */
const card = ({ name, href, status, since, tone, facts }) =>
  h(
    "li",
    { class: `stage ${tone}` },
    h(
      "div",
      {},
      h("b", {}, href ? h("a", { href, "data-key": `flow ${name}` }, name) : name),
      status && h("span", {}, badge(status), since && [" ", lasting(since)]),
    ),
    h("div", { class: "faint" }, facts.filter(Boolean).join(" · ")),
  );

/** Shows the broken stages first, and counts those for which there is no room. */
function column(/** @type {string} */ name) {
  const list = h("ul", {});
  const draw = drawer(list, card);
  const set = (/** @type {Stage[]} */ stages) => {
    const sorted = [...stages].sort((a, b) => kTones.indexOf(a.tone) - kTones.indexOf(b.tone));
    const rest = sorted.length > kMostStages ? sorted.splice(kMostStages - 1) : [];
    const broken = rest.filter(({ tone }) => tone === "bad").length;
    const facts = [broken > 0 && t("n_broken", { n: broken })];
    draw(
      rest.length > 0 ? [...sorted, { name: t("and_more", { n: rest.length }), tone: rest[0].tone, facts }] : sorted,
    );
  };
  return { element: h("div", { class: name }, h("h2", {}, t(name)), list), set };
}

export function flow() {
  const [sources, store, destinations] = ["flow_sources", "flow_store", "flow_destinations"].map(column);
  const element = h(
    "section",
    { class: "flow", "aria-label": t("flow") },
    sources.element,
    store.element,
    destinations.element,
  );
  /** @type {(stats: Stats, rates: Rates) => void} */
  const set = (stats, rates) => {
    const { problems = [], routes, subscriptions = [] } = stats;
    const feeding = (stats.sources ?? []).map((one) => sourceStage(one, problems));
    sources.set(feeding.length > 0 ? feeding : [{ name: t("application"), tone: "", facts: [t("writes_directly")] }]);
    store.set([storeStage(stats, rates)]);
    /** @type {Map<string | undefined, Reason[]>} */
    const problemsOf = new Map();
    for (const one of problems) problemsOf.set(one.subscription, [...(problemsOf.get(one.subscription) ?? []), one]);
    // The route `subscriptions:` only hands events to the subscriptions, which have stages of their own.
    const fed = [
      ...routes
        .filter(({ route }) => !route.endsWith("=subscriptions:"))
        .map((one) => routeStage(one, problems, rates)),
      ...subscriptions.map((one) => subscriptionStage(one, problemsOf.get(one.name) ?? [])),
    ];
    destinations.set(fed.length > 0 ? fed : [{ name: t("no_relay_yet"), tone: "warning", facts: [] }]);
  };
  return { element, set };
}
