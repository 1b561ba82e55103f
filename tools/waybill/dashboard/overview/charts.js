// The charts. Chart.js is a classic script and gives `Chart`.

import { h } from "./dom.js";
import { clockTime, moment, zoned } from "./format.js";
import { count, short, t } from "./texts.js";

const kSeries = ["accepted", "delivered", "failed"];

/** Colours are the style sheet's: the legend has them, and the chart takes them from there. */
const legendItem = ({ kind, name, figure }) =>
  h(
    "li",
    { class: `series ${kind}` },
    h("span", { class: "line", "aria-hidden": "true" }),
    name,
    " ",
    h("b", {}, figure),
  );

// Latencies of one chart reach from milliseconds to hours: its axis is logarithmic, with these seconds on it.
const kLengths = [0.001, 0.01, 0.1, 1, 10, 60, 600, 3600, 86400];

const lengthAxis = (axis, say) => ({
  type: "logarithmic",
  suggestedMin: 0.01,
  suggestedMax: 1,
  grid: axis.grid,
  ticks: { ...axis.ticks, maxTicksLimit: kLengths.length, callback: say },
  afterBuildTicks(scale) {
    scale.ticks = kLengths.filter((value) => value >= scale.min && value <= scale.max).map((value) => ({ value }));
  },
});

function options(element, tooltip, sayLength) {
  const style = getComputedStyle(element);
  const faint = {
    color: getComputedStyle(element.querySelector(".axis")).color,
    font: { family: style.fontFamily, size: 11 },
  };
  const line = getComputedStyle(element.querySelector(".axis")).borderTopColor;
  const y = {
    beginAtZero: true,
    suggestedMax: 4,
    grid: { color: line, drawBorder: false },
    ticks: { ...faint, precision: 0, maxTicksLimit: 5, callback: short },
  };
  const callbacks = {
    title: ([item]) => tooltip(item.dataIndex),
    label: ({ dataset, raw }) => `${dataset.label}: ${typeof raw === "number" ? (sayLength ?? count)(raw) : "–"}`,
  };
  return {
    animation: false,
    maintainAspectRatio: false,
    interaction: { mode: "index", intersect: false },
    plugins: { legend: { display: false }, tooltip: { callbacks } },
    scales: {
      x: { grid: { display: false }, ticks: { ...faint, maxRotation: 0, autoSkipPadding: 24 } },
      y: sayLength ? lengthAxis(y, sayLength) : y,
    },
  };
}

/**
 * `look(kind, colour)`: how a series is drawn; `label(time)` stands below, `tooltip(time)` above the numbers.
 * `set(times, series)` takes {kind, name, data, figure} for each.
 */
function chart({ type, look, label, tooltip, sayLength, lead }) {
  const legend = h("ul", { class: "legend" });
  const canvas = h("canvas", { "aria-hidden": "true" }); // the legend says the figures
  const element = h("div", {}, legend, h("div", { class: "plot" }, h("span", { class: "axis" }), canvas));
  let drawn;
  let shown = [];
  const set = (times, series) => {
    shown = times;
    const items = series.map(legendItem);
    legend.replaceChildren(...(lead ? [h("li", { class: "faint" }, lead)] : []), ...items);
    drawn ??= new Chart(canvas, { type, options: options(element, (at) => tooltip(shown[at]), sayLength) });
    drawn.data.labels = times.map(label);
    drawn.data.datasets = series.map(({ kind, name, data }, at) => ({
      label: name,
      data,
      ...look(kind, getComputedStyle(items[at].firstChild).color),
    }));
    drawn.update();
  };
  return { element, set, close: () => drawn?.destroy() };
}

/** Of the timeline's points. `failed`: what that series is called. */
function flowChart({ failed, ...how }) {
  const drawn = chart(how);
  const seriesOf = (points, kind) => {
    const data = points.map((point) => point[kind] ?? null);
    return { kind, name: kind === "failed" ? failed : t(kind), data, figure: count(data.reduce((a, b) => a + b, 0)) };
  };
  const set = (points) =>
    drawn.set(
      points.map((point) => point.time),
      kSeries.map((kind) => seriesOf(points, kind)),
    );
  return { ...drawn, set };
}

const kDash = { accepted: [5, 3], delivered: [], failed: [1, 3] };

/** A minute between two unknown ones: no line leads there. */
const isAlone = ({ dataset: { data }, dataIndex: at }) => (typeof (data[at - 1] ?? data[at + 1]) === "number" ? 0 : 2);

const isLast = (at, { data }) => at === data.labels.length - 1;

const kRouteDashes = [[], [5, 3], [2, 2], [], [5, 3], [2, 2]]; // as views.css has them
export const kMostLines = kRouteDashes.length;
const kDay = 86_400_000; // ms

/** A line for each route. With `sayLength(seconds)` it is about lengths of time, else about counts. */
export function routeChart(sayLength) {
  const kinds = kRouteDashes.map((_, at) => `route-${at}`);
  const drawn = chart({
    type: "line",
    lead: t("peak"),
    look: (kind, colour) => ({
      borderColor: colour,
      backgroundColor: colour,
      borderWidth: 1.75,
      borderDash: kRouteDashes[kinds.indexOf(kind)],
      pointRadius: isAlone,
    }),
    label: (time, _, times) => moment(time).slice(Date.parse(times.at(-1)) - Date.parse(times[0]) > kDay ? 5 : 11, 16),
    tooltip: zoned,
    sayLength,
  });
  const set = (times, lines) =>
    drawn.set(
      times,
      lines.map((line, at) => ({ ...line, kind: kinds[at] })),
    );
  return { ...drawn, set };
}

export const minuteChart = () =>
  flowChart({
    type: "line",
    failed: t("newly_failed"),
    look: (name, colour) => ({
      borderColor: colour,
      backgroundColor: colour,
      borderWidth: name === "failed" ? 2.5 : 1.5,
      borderDash: kDash[name],
      borderCapStyle: name === "failed" ? "round" : "butt",
      // The minute that runs is a dot: a line to it would look like a collapse.
      pointRadius: (point) => (isLast(point.dataIndex, point.chart) ? 2 : isAlone(point)),
      segment: { borderColor: (part) => (isLast(part.p1DataIndex, part.chart) ? "transparent" : undefined) },
    }),
    label: (time) => clockTime(time).slice(0, 5),
    tooltip: zoned,
  });

// Days are the server's, which are UTC.
export const dayChart = () =>
  flowChart({
    type: "bar",
    failed: t("still_failed"),
    look: (name, colour) => ({
      borderColor: colour,
      backgroundColor: name === "accepted" ? "transparent" : colour,
      borderWidth: 1,
      categoryPercentage: 0.8,
      barPercentage: 0.9,
      maxBarThickness: 16,
    }),
    label: (time) => time.slice(5, 10),
    tooltip: (time) => time.slice(0, 10),
  });
