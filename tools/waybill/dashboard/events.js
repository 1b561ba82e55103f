// The views "Events" and "Dead": a filter, a page of events, and what can be done with them.

import { ask, session } from "./api.js";
import { confirmChange } from "./change.js";
import { h, setText } from "./dom.js";
import { relative, tick } from "./format.js";
import { badge, kStatuses, stateOf } from "./status.js";
import { count, t } from "./texts.js";

const kRows = 50;
const kTexts = ["event_no", "aggregate", "event_type", "topic", "trace_id"];
const kStates = [...kStatuses, "dead", "due", "expired"];
const kAges = ["from_15m", "from_1h", "from_1d", "until_1h", "until_1d", "until_7d", "between"];
const kOrders = ["newest", "oldest"];

const toAddress = (page, values) => `#/${page}?${new URLSearchParams(values)}`;

/** A link to all events that share something with this one. */
export const alike = (values, ...children) => h("a", { href: toAddress("events", values) }, ...children);

function createdIn({ age, from, until }) {
  const time = (text) => (text ? new Date(text).toISOString() : undefined);
  if (age === "between") return { created_from: time(from), created_until: time(until) };
  const [side, length] = (age ?? "").split("_");
  return length ? { [`created_${side}`]: length } : {};
}

/** The API's filter of what the address says; without what is empty. */
function filterOf(values) {
  const { age, from, until, after, order, ...filter } = values;
  // TYPE/ and /ID leave the other half open.
  const half = /^([^/]*)\/$|^\/([^/]*)$/.exec(filter.aggregate ?? "");
  if (half) Object.assign(filter, { aggregate: "", aggregate_type: half[1], aggregate_id: half[2] });
  const all = Object.entries({ ...filter, ...createdIn({ age, from, until }) });
  return Object.fromEntries(all.filter(([, value]) => value));
}

function field(name, input) {
  input.id = `filter-${name}`;
  input.name = name;
  return h("div", { class: `field ${name}` }, h("label", { for: input.id }, t(name)), input);
}

function choice(name, options, value, none) {
  const texts = options.map((option) =>
    h("option", { value: option, selected: option === value }, t(`${name}_${option}`)),
  );
  return field(name, h("select", {}, none && h("option", { value: "" }, t(none)), texts));
}

function filterForm(page, values) {
  // An event's link names type and id apart, as either may hold a slash. They hold until their field is changed.
  const { aggregate_type, aggregate_id } = values;
  const linked = aggregate_type && aggregate_id && `${aggregate_type}/${aggregate_id}`;
  const shown = linked ? { ...values, aggregate: linked } : values;
  const entriesOf = ([name, value]) => {
    if (value !== shown[name]) return [[name, value.trim()]];
    return name === "aggregate" && linked ? Object.entries({ aggregate_type, aggregate_id }) : [[name, value]];
  };
  const text = (name) =>
    field(
      name,
      h("input", {
        type: "search",
        value: shown[name],
        spellcheck: "false",
        autocapitalize: "off",
        autocomplete: "off",
      }),
    );
  const time = (name) => field(name, h("input", { type: "datetime-local", value: values[name] }));
  const go = () => {
    const given = [...new FormData(form)].flatMap(entriesOf).filter(([, value]) => value !== "");
    location.hash = toAddress(page, Object.fromEntries(given));
  };
  const form = h(
    "form",
    {
      class: "filter",
      role: "search",
      onchange: go,
      onsubmit: (event) => {
        event.preventDefault();
        go();
      },
    },
    kTexts.map(text),
    page === "events" && choice("status", kStates, values.status, "any"),
    choice("age", kAges, values.age, "any"),
    values.age === "between" && [time("from"), time("until")],
    choice("order", kOrders, values.order ?? kOrders[0]),
    h("button", { type: "submit" }, t("search")),
  );
  // A phone has other use for the space.
  const open = !matchMedia("(max-width: 760px)").matches || Object.keys(values).length > 0;
  return h("details", { open, class: "filters" }, h("summary", {}, t("filter")), form);
}

const eventLink = (number) =>
  h("a", { class: "code", href: `#/event/${encodeURIComponent(number)}`, "data-key": number }, number);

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
    h("td", {}, badge(stateOf(event))),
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
  const head = Object.entries(kinds).map(([name, kind]) => h("th", { scope: "col", class: kind }, t(name)));
  const choose = (event) => {
    const boxes = event.target === all ? [...body.querySelectorAll("input")] : [event.target];
    for (const box of boxes) {
      box.checked = event.target.checked;
      box.checked ? chosen.add(box.value) : chosen.delete(box.value);
    }
    onchoose();
  };
  // Up and down go from event to event.
  const move = (event) => {
    const step = { ArrowDown: "nextElementSibling", ArrowUp: "previousElementSibling" }[event.key];
    const next = step && event.target.closest("tbody tr")?.[step]?.querySelector("a");
    if (!next) return;
    event.preventDefault();
    next.focus();
  };
  const element = h(
    "table",
    { class: "events", onchange: choose, onkeydown: move },
    h("thead", {}, h("tr", {}, h("td", { class: "choose" }, all), head)),
    body,
  );
  let shown = "";
  const set = (events) => {
    const text = JSON.stringify(events);
    if (text === shown) return tick(body);
    shown = text;
    const focused = body.contains(document.activeElement) && document.activeElement.dataset.key;
    body.replaceChildren(...events.map(row));
    if (focused) body.querySelector(`[data-key="${CSS.escape(focused)}"]`)?.focus();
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
  const target = () => (chosen().size > 0 ? { event_no: [...chosen()] } : { filter });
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
  return { element: h("div", { class: "buttons" }, Object.values(buttons), still), set };
}

export function eventsView(page, values, done) {
  const isDead = page === "dead";
  const filter = filterOf(isDead ? { ...values, status: "dead" } : values);
  const query = { ...filter, newest: values.order !== "oldest", after: values.after, limit: kRows };
  const changed = (text) => {
    rows.clear();
    done(text);
  };
  let any = false;
  const rows = table(() => bar?.set(any));
  const bar = session.role === "operate" ? actions(filter, () => rows.chosen, changed) : undefined;
  const nothing = h("p", { class: "faint", hidden: true }, t(isDead ? "no_dead" : "no_events"));
  const { after, ...first } = values;
  const next = h("a", { hidden: true }, t("next_page"));
  const pages = h(
    "nav",
    { class: "pages", "aria-label": t("pages") },
    after && h("a", { href: toAddress(page, first) }, t("first_page")),
    next,
  );
  return {
    title: t(isDead ? "dead_events" : "events"),
    titleKind: "heard", // the line above shows where one is
    element: h(
      "div",
      {},
      isDead && h("p", { class: "faint" }, t("dead_help")),
      filterForm(page, values),
      bar?.element,
      rows.element,
      nothing,
      pages,
    ),
    async refresh(stats, signal) {
      // On a busy store rows would move away under the hand that chooses.
      if (rows.chosen.size > 0) return tick(rows.element);
      const answer = await ask("events", { query, signal });
      any = answer.events.length > 0;
      nothing.hidden = any;
      rows.element.hidden = !any;
      rows.set(answer.events);
      bar?.set(any);
      next.hidden = answer.next === null;
      next.href = toAddress(page, { ...values, after: answer.next });
    },
  };
}
