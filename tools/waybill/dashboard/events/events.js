// The views "Events", "Failures" and "Dead events": a filter, a page of events, and what can be done with them.

import { ask, session } from "./api.js";
import { confirmChange } from "./change.js";
import { h, setText } from "./dom.js";
import { exportButton } from "./export.js";
import { filterForm, filterOf, toAddress, without } from "./filter.js";
import { relative, tick } from "./format.js";
import { groupsOf } from "./groups.js";
import { badge, stateOf } from "./status.js";
import { replaceRows } from "./table.js";
import { t } from "./texts.js";

const kRows = 50;
const kLists = {
  events: { title: "events", none: "no_events" },
  failed: { title: "failures", none: "no_failed", status: "failed" },
  dead: { title: "dead_events", none: "no_dead", status: "dead" },
};

const eventLink = (number) =>
  h("a", { class: "code", href: `#/event/${encodeURIComponent(number)}`, "data-key": number, title: number }, number);

/** A cell that leaves room for the others. */
const cut = (text) => h("td", { class: "wide cut", title: text }, text);

function row(event) {
  const box = h("input", {
    type: "checkbox",
    value: event.event_no,
    "aria-label": t("choose", { name: event.event_no }),
  });
  const tries = `${event.retry_count}/${event.max_retry_count}`;
  return h(
    "tr",
    {},
    h("td", { class: "choose" }, box),
    h(
      "th",
      { scope: "row" },
      eventLink(event.event_no),
      h("div", { class: "narrow faint" }, event.fail_reason ?? event.event_type),
    ),
    cut(event.event_type),
    cut(`${event.aggregate_type}/${event.aggregate_id}`),
    cut(event.topic ?? ""),
    h("td", { class: "of-status" }, badge(stateOf(event))),
    h("td", { class: "number wide" }, tries),
    h("td", { class: "number" }, relative(event.create_time)),
    cut(event.fail_reason ?? ""),
  );
}

function table(onchoose) {
  const chosen = new Set();
  const body = h("tbody");
  const all = h("input", { type: "checkbox", "aria-label": t("choose_all") });
  const kinds = {
    event_no: "",
    event_type: "wide",
    aggregate: "wide",
    topic: "wide",
    status: "",
    tries: "number wide",
    age: "number",
    reason: "wide",
  };
  const head = Object.entries(kinds).map(([name, kind]) =>
    h("th", { scope: "col", class: `${kind} of-${name}` }, t(name)),
  );
  const choose = (event) => {
    const boxes = event.target === all ? [...body.querySelectorAll("input")] : [event.target];
    for (const box of boxes) {
      box.checked = event.target.checked;
      box.checked ? chosen.add(box.value) : chosen.delete(box.value);
    }
    onchoose();
  };
  const element = h(
    "table",
    { class: "events", onchange: choose },
    h("thead", {}, h("tr", {}, h("td", { class: "choose" }, all), head)),
    body,
  );
  let shown = "";
  const set = (events) => {
    const text = JSON.stringify(events);
    if (text === shown) return tick(body);
    shown = text;
    replaceRows(body, events.map(row));
  };
  const clear = () => {
    chosen.clear();
    all.checked = false;
    shown = "";
  };
  return { element, chosen, set, clear };
}

/** Retry and cancel: of the chosen events, else of all that the filter finds. */
function actions(filter, chosen, done) {
  const isWhole = Object.keys(filter).length === 0; // all there are: not by one click
  const target = () =>
    chosen().size > 0 ? { event_no: [...chosen()], subscription: filter.subscription } : { filter };
  const button = (verb) => h("button", { type: "button", onclick: () => confirmChange(verb, target(), done) });
  const buttons = { retry: button("retry"), cancel: button("cancel") };
  const still = h("span", { class: "faint" }, t("stands_still"));
  const set = (any) => {
    const n = chosen().size;
    still.hidden = n === 0;
    for (const [verb, element] of Object.entries(buttons)) {
      setText(element, n > 0 ? t(`${verb}_chosen`, { n }) : t(`${verb}_all`));
      element.disabled = n === 0 && (isWhole || !any);
      element.title = n === 0 && isWhole ? t("choose_first") : "";
    }
  };
  set(false);
  return { elements: [...Object.values(buttons), still], set };
}

/** Reads the page that the address names, and links to its neighbours. `before` is read against the list's order. */
function pager(page, first, { after, before }) {
  const [start, previous, next] = ["first", "previous", "next"].map((name) =>
    h("a", { hidden: true }, t(`${name}_page`)),
  );
  const lead = (link, isThere, place) =>
    Object.assign(link, { hidden: !isThere, href: toAddress(page, { ...first, ...place }) });
  async function read(filter, signal) {
    const query = { ...filter, newest: (first.order !== "oldest") === !before, after: before ?? after, limit: kRows };
    const answer = await ask("events", { query, signal, patient: true });
    const events = before ? answer.events.reverse() : answer.events;
    const back = before ? answer.next : after && events[0]?.id;
    const on = before ? events.at(-1)?.id : answer.next;
    lead(start, after || before, {});
    lead(previous, back, { before: back });
    lead(next, on, { after: on });
    return { events, more: answer.next !== null };
  }
  return { element: h("nav", { class: "pages", "aria-label": t("pages") }, start, previous, next), read };
}

export function eventsView(page, values, done) {
  const { title, none, status } = kLists[page];
  const first = without(values, "after", "before");
  const filter = filterOf(status ? { ...values, status } : values);
  const changed = (text) => {
    rows.clear();
    groups?.forget();
    done(text);
  };
  let any = false;
  const groups = status && groupsOf({ page, values: first, filter, done: changed });
  const rows = table(() => bar?.set(any));
  const bar = session.role === "operate" ? actions(filter, () => rows.chosen, changed) : undefined;
  const nothing = h("p", { class: "faint" }, t("searching"));
  const pages = pager(page, first, values);
  const help = page === "dead" && h("span", { class: "faint wide aside" }, t("dead_help"));
  return {
    title: t(title),
    searches: true,
    titleKind: "heard", // the line above shows where one is
    element: h(
      "div",
      { class: `list-${page}` },
      filterForm(page, first, status),
      groups?.element,
      h("div", { class: "buttons bar" }, bar?.elements, exportButton(filter, done), help),
      rows.element,
      nothing,
      pages.element,
    ),
    async refresh(stats, signal) {
      // On a busy store rows would move away under the hand that chooses.
      if (rows.chosen.size > 0) return tick(rows.element);
      const { events, more } = await pages.read(filter, signal);
      any = events.length > 0;
      const explain = () =>
        setText(nothing, t(more ? "none_so_far" : groups?.hasDeliveries() ? "only_deliveries" : none));
      explain();
      nothing.hidden = any;
      rows.element.hidden = !any;
      rows.set(events);
      bar?.set(any);
      await groups?.refresh(signal);
      explain();
    },
  };
}
