// Backlog and latency by route, as the store has kept them.

import { ask } from "./api.js";
import { kMostLines, routeChart } from "./charts.js";
import { h } from "./dom.js";
import { span } from "./format.js";
import { section } from "./table.js";
import { count, t } from "./texts.js";

/**
 * @typedef {{pattern: string} & Record<"backlog" | "latency_p99_s" | "delivered", (number | null)[]>} RouteHistory
 * @typedef {{step_s: number, times: string[], routes: RouteHistory[]}} History
 */

/** @type {Record<string, {step: string, count: number}>} */
const kRanges = {
  "15m": { step: "minute", count: 15 },
  "1h": { step: "minute", count: 60 },
  "6h": { step: "minute", count: 360 },
  "48h": { step: "hour", count: 48 },
};

const peakOf = (/** @type {(number | null)[]} */ data) => Math.max(0, ...data.map(Number));

/**
 * Returns the lines of the routes with the highest peaks, in the routes' order.
 * @type {(history: History, what: "backlog" | "latency_p99_s", say: (n: number) => string) => object[]}
 */
function linesOf({ routes }, what, say) {
  const highest = [...routes].sort((a, b) => peakOf(b[what]) - peakOf(a[what])).slice(0, kMostLines);
  return routes
    .filter((route) => highest.includes(route))
    .map(({ pattern, [what]: data }) => ({
      name: pattern,
      data,
      figure: data.some((n) => n !== null) ? say(peakOf(data)) : "–",
    }));
}

/** @type {(signal: AbortSignal, range?: string) => Promise<History>} */
export const askHistory = (signal, range = "1h") => ask("routes/history", { query: kRanges[range], signal });

/** @param {string} wanted one of kRanges */
export function historyCharts(wanted) {
  const range = Object.hasOwn(kRanges, wanted) ? wanted : "1h";
  const took = (/** @type {number} */ seconds) => span(seconds * 1000);
  const backlog = routeChart();
  const latency = routeChart(took);
  const ranges = Object.keys(kRanges).map((name) =>
    h(
      "a",
      { id: `range-${name}`, href: `#/now?range=${name}`, "aria-current": name === range && "true" },
      t(`range_${name}`),
    ),
  );
  const element = h(
    "div",
    { class: "charts history" },
    h("nav", { class: "ranges", "aria-label": t("range") }, ranges),
    section("backlog_by_route", backlog.element),
    section("latency_by_route", latency.element),
  );
  return {
    element,
    /** @type {(lastHour: History, signal: AbortSignal) => Promise<void>} */
    async refresh(lastHour, signal) {
      const history = range === "1h" ? lastHour : await askHistory(signal, range);
      element.hidden = history.routes.length === 0;
      backlog.set(history.times, linesOf(history, "backlog", count));
      latency.set(history.times, linesOf(history, "latency_p99_s", took));
    },
    close() {
      backlog.close();
      latency.close();
    },
  };
}
