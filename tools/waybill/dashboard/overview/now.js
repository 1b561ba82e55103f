// The view "Now": is it keeping up, and if not, where does it hang?

import { ask, session } from "./api.js";
import { dayChart, minuteChart } from "./charts.js";
import { h, setText } from "./dom.js";
import { countAge, figure } from "./figures.js";
import { flow } from "./flow.js";
import { duration, zoned } from "./format.js";
import { askHistory, historyCharts } from "./history.js";
import { reasonList, withCountError } from "./reasons.js";
import { routesTable, waitingFor } from "./routes.js";
import { badge, kStatuses } from "./status.js";
import { subscriptionsTable, troubledFirst } from "./subscriptions.js";
import { liveList, section } from "./table.js";
import { amount, count, t } from "./texts.js";
import { verdictLine } from "./verdict.js";

const kTrend = 60_000; // ms that the backlog's trend is taken over
const kMinutes = 10_000; // ms between two looks at the timeline
const kDays = 60_000;
const kMostSubscriptions = 20;
const kStuck = "no_relay relay_failing down failing stalled paused blocked stale_lease no_route".split(" ");

/** Adds up a number over all subscriptions. */
const ofSubscriptions = ({ subscriptions = [] }, read) =>
  subscriptions.reduce((sum, { figures }) => sum + read(figures), 0);

const waitingDeliveries = (stats) => ofSubscriptions(stats, (one) => one.waiting + one.retrying);

/** The events of a route that fails wait for their next try too, but not without a fault. */
const faultlessWaits = ({ waits = [], problems = [] }) =>
  waits.filter(
    ({ kind, pattern }) =>
      kind !== "not_due" ||
      !problems.some((one) => one.pattern === pattern && ["down", "failing", "suspect", "stalled"].includes(one.kind)),
  );

/** What the backlog did in the last minute. */
class Trend {
  samples = [];

  add(stats) {
    const time = Date.parse(stats.counted_at);
    const backlog = stats.backlog + waitingDeliveries(stats);
    if (this.samples.at(-1)?.time !== time) this.samples.push({ time, backlog });
    while (this.samples.length > 2 && time - this.samples[0].time > kTrend) this.samples.shift();
  }

  /** While something is stuck, the backlog does not run empty, however fast it shrinks. */
  text(isStuck) {
    const first = this.samples[0];
    const last = this.samples.at(-1);
    const seconds = (last.time - first.time) / 1000;
    if (seconds < 4 || last.backlog === 0) return "";
    const perSecond = (last.backlog - first.backlog) / seconds;
    if (perSecond >= 0.05) return t("growing", { n: count(perSecond) });
    if (perSecond <= -0.05 && isStuck) return "";
    if (perSecond <= -0.05) return t("shrinking", { n: count(-perSecond), time: duration(last.backlog / -perSecond) });
    return t("steady");
  }
}

/** Every event ever accepted is in one of these. */
function accounts() {
  const places = [...kStatuses, "archived", "purged", "dropped"];
  const values = Object.fromEntries(places.map((name) => [name, h("dd", {}, "–")]));
  const name = (place) =>
    kStatuses.includes(place) ? h("a", { href: `#/events?status=${place}` }, badge(place)) : t(place);
  const element = h(
    "dl",
    { class: "accounts" },
    places.map((place) => h("div", {}, h("dt", {}, name(place)), values[place])),
  );
  const set = (stats) => {
    for (const place of places) setText(values[place], count(stats.by_status[place] ?? stats[place]));
  };
  return { element, set };
}

/** What brokers could no longer give to `waybill consume`; hidden while there is nothing. */
const sourceLosses = () =>
  liveList("source_losses", (one) => {
    const lost = t(one.messages > 0 ? "messages_lost" : "maybe_lost", { n: one.messages });
    return h("li", {}, `${one.source}: ${lost}. ${zoned(one.last_time)}: ${one.last_reason}`);
  });

/** What a full buffer has dropped of each class of its drop order; hidden while there is nothing. */
const droppedClasses = () =>
  liveList("dropped_by_class", (one) =>
    h("li", {}, `${one.class === "*" ? t("other_topics") : one.class}: ${count(one.events)}`),
  );

/** A delivery to a subscription counts as an event does. */
function setFigures(figures, stats, trend) {
  const remark = trend.text(stats.problems?.some(({ kind }) => kStuck.includes(kind)));
  const waiting = waitingDeliveries(stats);
  const later = (stats.scheduled ?? 0) + ofSubscriptions(stats, (one) => one.scheduled);
  const scheduled = later > 0 && t("scheduled", { n: later });
  const parts = [waiting > 0 && amount(stats.backlog, waiting), remark, scheduled];
  figures.backlog.set(count(stats.backlog + waiting), parts.filter(Boolean).join("; "));
  const ages = [stats.backlog_age_s, ...(stats.subscriptions ?? []).map((one) => one.figures.oldest_age_s)];
  const age = Math.max(...ages.map((one) => one ?? -1));
  const isFed = !stats.problems?.some(({ kind }) => kind.startsWith("source_"));
  const isEmpty = age < 0 && stats.backlog + waiting === 0;
  figures.oldest.set(age < 0 ? "–" : duration(age), isEmpty ? t(isFed ? "nothing_waits" : "nothing_in_store") : "");
  const deliveries = ofSubscriptions(stats, (one) => one.dead);
  const dead = stats.dead + deliveries;
  const whose = deliveries > 0 ? amount(stats.dead, deliveries) : t("dead_wait");
  figures.dead.set(count(dead), dead > 0 ? whose : "", dead > 0 ? "bad" : "");
  const isUnknown = stats.unroutable === null;
  const lost = stats.unroutable > 0;
  const why = isUnknown ? t("no_relay_yet") : lost ? t("no_route") : "";
  figures.unroutable.set(isUnknown ? "?" : count(stats.unroutable), why, lost ? "warning" : "");
}

function setRates(figures, minute, stats) {
  for (const name of ["accepted", "delivered"])
    figures[name].set(minute ? count(minute[name]) : "–", t(minute ? "per_minute" : "no_minute_yet"));
  if (!stats.subscriptions) return;
  // The route `subscriptions:` finishes events without delivering them, so its rate would mislead.
  const n = ofSubscriptions(stats, (one) => one.delivered);
  if (!minute || stats.routes.every(({ route }) => route.endsWith("=subscriptions:")))
    figures.delivered.set(count(n), t("delivered_in_all"));
  else figures.delivered.set(count(minute.delivered), t("also_delivered", { n }));
}

/** Of the time before a server counted, the relays know what they delivered. */
function lastHour(points, { times, routes }) {
  const known = new Map(points.map((point) => [Date.parse(point.time), point]));
  return times.map((time, at) => {
    const point = known.get(Date.parse(time)) ?? { time };
    const delivered = routes.reduce((sum, route) => sum + route.delivered[at], 0);
    return delivered > 0 && !(Date.parse(time) > Date.parse(points[0]?.time)) ? { ...point, delivered } : point;
  });
}

/** The charts, each looked at as often as it can change. `useMinutes` is told what the last hour has. */
function timeCharts(range, useMinutes) {
  const byRoute = historyCharts(range);
  const minutes = minuteChart();
  const days = dayChart();
  const noDays = h("p", { class: "faint", hidden: true }, t("no_days"));
  const hasDays = session.table !== null; // a table of the user's own has no daily counts
  const due = { minute: 0, day: 0 };
  async function look(by, pause, signal, use) {
    if (Date.now() < due[by]) return;
    await use((await ask("timeline", { query: { by }, signal })).points);
    due[by] = Date.now() + pause;
  }
  return {
    elements: [
      byRoute.element,
      h(
        "div",
        { class: "charts" },
        section("last_hour", minutes.element),
        hasDays && section("by_day", days.element, noDays),
      ),
    ],
    async refresh(signal) {
      await look("minute", kMinutes, signal, async (points) => {
        const history = await askHistory(signal);
        useMinutes(points, history);
        minutes.set(lastHour(points, history));
        await byRoute.refresh(history, signal);
      });
      if (!hasDays) return;
      await look("day", kDays, signal, (points) => {
        days.element.hidden = points.length === 0;
        noDays.hidden = !days.element.hidden;
        days.set(points);
      });
    },
    close: () => [byRoute, minutes, days].forEach((one) => one.close()),
  };
}

/** Makes the subscriptions' table and a remark on the charts. Both are hidden in a store without subscriptions. */
function subscriptionParts() {
  const table = subscriptionsTable();
  const more = h("a", { href: "#/subscriptions" });
  const element = section("subscriptions", table.element, h("p", {}, more));
  const remark = h("p", { class: "faint" }, t("handed_over"));
  const set = (all = []) => {
    table.set(troubledFirst(all).slice(0, kMostSubscriptions));
    more.hidden = all.length <= kMostSubscriptions;
    setText(more, t("all_subscriptions", { n: all.length }));
    element.hidden = remark.hidden = all.length === 0;
  };
  set();
  return { element, remark, set };
}

export function nowView({ range }, done) {
  const figures = {
    backlog: figure("backlog", "#/events?status=waiting"),
    oldest: figure("oldest"),
    accepted: figure("accepted"),
    delivered: figure("delivered"),
    dead: figure("dead_events", "#/dead"),
    unroutable: figure("unroutable", waitingFor("none")),
  };
  const routes = routesTable(done);
  const losses = sourceLosses();
  const places = accounts();
  const drops = droppedClasses();
  const problems = reasonList("problems", { done });
  const waits = reasonList("waits", { done });
  const age = countAge();
  const subscriptions = subscriptionParts();
  let minute; // It is the last full one; the last point's minute is not over.
  let delivered = new Map();
  const charts = timeCharts(range, (points, history) => {
    minute = points.at(-2);
    delivered = new Map(history.routes.map((route) => [route.pattern, route.delivered.at(-2)]));
  });
  const verdict = verdictLine();
  const way = flow();
  const trend = new Trend();
  const tiles = Object.values(figures).map((one) => one.element);
  const element = h(
    "div",
    {},
    verdict.element,
    way.element,
    problems.element,
    age.element,
    h("dl", { class: "figures" }, tiles),
    waits.element,
    section("routes", routes.element),
    subscriptions.element,
    losses.element,
    charts.elements,
    subscriptions.remark,
    section("all_events", places.element),
    drops.element,
  );
  return {
    title: t("now"),
    titleKind: "heard", // the line above shows where one is
    element,
    async refresh(stats, signal) {
      const drawFlow = () => way.set(stats, { accepted: minute?.accepted, delivered });
      drawFlow();
      verdict.set(stats);
      trend.add(stats);
      setFigures(figures, stats, trend);
      problems.set(withCountError(stats, stats.problems));
      waits.set(faultlessWaits(stats));
      age.set(stats);
      routes.set(stats.routes);
      subscriptions.set(stats.subscriptions);
      losses.set(stats.source_losses);
      places.set(stats);
      drops.set(stats.dropped_by_class);
      await charts.refresh(signal);
      setRates(figures, minute, stats);
      drawFlow();
    },
    close: charts.close,
  };
}
