// The views "Events", "Failures" and "Dead events": a filter, a page of events, and what can be done with them.

import { ask, may } from "./api.js";
import { confirmChange } from "./change.js";
import { h, setText } from "./dom.js";
import { exportButton } from "./export.js";
import { eventAddress, filterForm, filterOf, toAddress, without } from "./filter.js";
import { relative, tick } from "./format.js";
import { groupsOf } from "./groups.js";
import { repeatedSearch } from "./repeat.js";
import { badge, shownState } from "./status.js";
import { drawer, replaceRows } from "./table.js";
import { count, phrase, t } from "./texts.js";

const kRows = 50;
const kRest = 4; // A search is repeated after so many times as long as it took.
const kLists = {
  events: { title: "events", none: "no_events" },
  failed: { title: "failures", none: "no_failed", status: "failed" },
  dead: { title: "dead_events", none: "no_dead", status: "dead" },
};

const eventLink = (number) =>
  h("a", { class: "code", href: eventAddress(number), "data-key": number, title: number }, number);

/** A cell that leaves room for the others. */
const cut = (text) => h("td", { class: "wide cut", title: text }, text);

function handoverText(handover) {
  if (!handover || handover.state === "delivered") return "";
  const states = ["dead", "waiting", "expired", "cancelled", "delivered"].filter((state) => handover[state] > 0);
  const counts = states.map((state) => `${count(handover[state])} ${t(state === "delivered" ? "arrived" : state)}`);
  return counts.length > 0 ? t("its_deliveries", { counts: counts.join(", ") }) : t("nobody_has_it");
}

function row(event) {
  const box = h("input", {
    type: "checkbox",
    value: event.event_no,
    "aria-label": t("choose", { name: event.event_no }),
  });
  const tries = `${event.retry_count}/${event.max_retry_count}`;
  const whose = event.dead_for && t("dead_for", { names: event.dead_for.join(", ") });
  const reason = [whose, handoverText(event.handover), event.fail_reason].filter(Boolean).join(": ");
  return h(
    "tr",
    {},
    h("td", { class: "choose" }, box),
    h(
      "th",
      { scope: "row" },
      eventLink(event.event_no),
      h("div", { class: "narrow faint" }, reason || event.event_type),
    ),
    cut(event.event_type),
    cut(`${event.aggregate_type}/${event.aggregate_id}`),
    cut(event.topic ?? ""),
    h("td", { class: "of-status" }, badge(shownState(event))),
    h("td", { class: "number wide" }, tries),
    h("td", { class: "number" }, relative(event.create_time)),
    cut(reason),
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

/** Returns the changes that make sense for a list. Events are sent to their routes, so not from a subscription's. */
function verbsOf({ status = "", subscription }) {
  const sends = !subscription && ["", "pending", "waiting"].includes(status);
  const repeats = !subscription && ["", "succeeded", "cancelled"].includes(status);
  return ["retry", "cancel", sends && "send", repeats && "again"].filter(Boolean);
}

/** Returns what a button changes: the chosen events, else all that the filter finds. */
function targetOf(filter, chosen, events) {
  const { status, subscription, deliveries = "include" } = filter;
  const dead = status === "dead" && !subscription && { status, deliveries };
  if (chosen.size === 0) return { filter: { ...filter, ...dead } };
  // An event that is listed for its dead delivery may be waiting for its route, and must not be cancelled for that.
  const isMixed = dead && events.some((event) => event.dead_for && chosen.has(event.event_no));
  if (isMixed) return { event_no: [...chosen], filter: dead };
  return { event_no: [...chosen], subscription, deliveries: dead ? "exclude" : undefined };
}

function actions(filter, { chosen, listed, isEdited }, done) {
  const isWhole = Object.keys(filter).length === 0; // all there are: not by one click
  const confirm = (verb) => confirmChange(verb, targetOf(filter, chosen(), listed()), done);
  const button = (verb) => [verb, h("button", { type: "button", onclick: () => confirm(verb) })];
  const buttons = Object.fromEntries(verbsOf(filter).map(button));
  const remark = h("span", { class: "faint" });
  const set = () => {
    const n = chosen().size;
    // "All that fit" must never mean another filter than the one in the form.
    const isStale = isEdited();
    setText(remark, n > 0 ? t("stands_still") : isStale ? t("not_applied") : "");
    for (const [verb, element] of Object.entries(buttons)) {
      setText(element, n > 0 ? t(`${verb}_chosen`, { n }) : t(`${verb}_all`));
      element.disabled = n === 0 && (isWhole || isStale || listed().length === 0);
      element.title = n === 0 && isWhole ? t("choose_first") : "";
    }
  };
  set();
  return { elements: [...Object.values(buttons), remark], set };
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

/** Says where else to look, after a search has found nothing. */
function hints(page, values, { archived }) {
  const { aggregate } = values;
  const line = (key, href, name) => h("p", { class: "faint wrap" }, phrase(key, { link: h("a", { href }, name) }));
  const number = values.event_no ?? values.event_no_like ?? values.search;
  const byId = `/${aggregate}`;
  return [
    aggregate && !aggregate.includes("/") && line("hint_id", toAddress(page, { ...values, aggregate: byId }), byId),
    archived > 0 && page === "events" && line(number ? "hint_archived" : "hint_archive", eventAddress(number), number),
  ].filter(Boolean);
}

export function eventsView(page, values, done) {
  const { title, none, status } = kLists[page];
  const first = without(values, "after", "before");
  const filterFor = (shown) => shown && filterOf(status ? { ...shown, status } : shown);
  const filter = filterFor(values);
  const form = filterForm(page, first, status, () => bar?.set());
  const changed = (text) => {
    rows.clear();
    search.forget();
    groups?.forget();
    done(text);
  };
  let found; // The last page that was read.
  const search = repeatedSearch(kRest, () => done(""));
  const groups = status && groupsOf({ page, values: first, filter, done: changed, wake: () => done("") });
  const rows = table(() => bar?.set());
  const listed = () => found?.events ?? [];
  const list = { chosen: () => rows.chosen, listed, isEdited: form.isEdited };
  const bar = may("operate") ? actions(filter, list, changed) : undefined;
  const exporter = exportButton(() => filterFor(form.apply()), done);
  const elsewhere = h("div", { class: "hints" });
  const drawHints = drawer(elsewhere, (stats) => h("div", {}, hints(page, first, stats)));
  const nothing = h("p", { class: "faint" }, t("searching"));
  const pages = pager(page, first, values);
  const help = page === "dead" && h("span", { class: "faint wide aside" }, t("dead_help"));
  return {
    title: t(title),
    titleKind: "heard", // the line above shows where one is
    element: h(
      "div",
      { class: `list-${page}` },
      form.element,
      groups?.element,
      h("div", { class: "buttons bar" }, bar?.elements, exporter, help),
      search.element,
      rows.element,
      nothing,
      elsewhere,
      pages.element,
    ),
    async refresh(stats, signal) {
      // On a busy store rows would move away under the hand that chooses.
      if (rows.chosen.size > 0) return tick(rows.element);
      const explain = () =>
        setText(nothing, t(found.more ? "not_at_end" : groups?.hasDeliveries() ? "only_deliveries" : none));
      await search.run(async () => {
        found = await pages.read(filter, signal);
        explain();
      });
      if (!found) return;
      rows.element.hidden = found.events.length === 0;
      nothing.hidden = found.more ? found.events.length === kRows : !rows.element.hidden;
      drawHints(rows.element.hidden ? [{ archived: stats.archived }] : []);
      rows.set(found.events);
      bar?.set();
      await groups?.refresh(signal);
      explain();
    },
  };
}
