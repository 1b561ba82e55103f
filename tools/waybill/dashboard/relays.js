// The view "Relays": who is at work, and who holds events.

import { ask, session } from "./api.js";
import { h } from "./dom.js";
import { alike } from "./filter.js";
import { duration, relative } from "./format.js";
import { badge } from "./status.js";
import { liveTable, section } from "./table.js";
import { count, t } from "./texts.js";

/**
 * @typedef {{owner: string, version: string, state: string, started: string, seen: string, lease_s: number,
 *   workers: number, leases: number, routes: {pattern: string}[]}} Relay
 * @typedef {{owner: string, events: number, expired: number, since: ?string, until: ?string}} Lease
 */

/** @type {[string, string, (relay: Relay) => unknown][]} */
const kRelayColumns = [
  ["relay", "code wrap", (one) => one.owner],
  ["status", "", (one) => badge(one.state)],
  [
    "release",
    "",
    ({ version }) => (version === session.version ? version : t("other_release", { version, own: session.version })),
  ],
  ["routes", "wrap", (one) => one.routes.flatMap(({ pattern }) => [", ", alike({ route: pattern }, pattern)]).slice(1)],
  ["workers", "number", (one) => count(one.workers)],
  ["held", "number", (one) => count(one.leases)],
  ["lease", "number", (one) => duration(one.lease_s)],
  ["started", "number", (one) => relative(one.started)],
  ["seen", "number", (one) => relative(one.seen)],
];

/** @type {[string, string, (lease: Lease) => unknown][]} */
const kLeaseColumns = [
  ["locked_by", "code wrap", (one) => one.owner || "–"],
  ["events", "number", (one) => alike({ status: "in_progress" }, count(one.events))],
  ["run_out", "number", (one) => (one.expired > 0 ? alike({ status: "expired" }, count(one.expired)) : "0")],
  ["claimed", "number", (one) => (one.since ? relative(one.since) : "–")],
  ["lease_ends", "number", (one) => (one.until ? relative(one.until) : "–")],
];

export function relaysView() {
  const relays = liveTable("relays", kRelayColumns, t("no_relays"));
  const leases = liveTable("leases", kLeaseColumns, t("no_leases"));
  const more = h("p", { class: "faint", hidden: true }, t("more_leases"));
  return {
    title: t("relays"),
    titleKind: "heard",
    element: h("div", {}, section("at_work", relays.element), section("leases", leases.element, more)),
    /** @type {(stats: unknown, signal: AbortSignal) => Promise<void>} */
    async refresh(stats, signal) {
      const answer = await ask("relays", { signal });
      relays.set(answer.relays);
      leases.set(answer.leases);
      more.hidden = !answer.more_leases;
    },
  };
}
