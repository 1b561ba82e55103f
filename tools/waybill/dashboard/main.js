// The page: which view is open, who asks, and the loop that keeps it true.

import { ApiError, ask, decode, openSession, session, takeTokenFromAddress, token } from "./api.js";
import { destinationView } from "./destination.js";
import { h, setText, visible } from "./dom.js";
import { eventView } from "./event.js";
import { eventsView } from "./events.js";
import { clockTime } from "./format.js";
import { drawHeader, setDead } from "./header.js";
import { onKey } from "./keys.js";
import { nowView } from "./now.js";
import { relaysView } from "./relays.js";
import { subscriptionsView } from "./subscriptions.js";
import { t } from "./texts.js";

const kPause = 2000; // ms between two looks
const kNotice = 6000; // ms

const part = (id) => document.getElementById(id);

let view;
let running = new AbortController();
let wake = () => {};
let heard; // when the server last answered

/** Says what was done, and looks at once. */
function tell(text) {
  setText(part("notice"), text);
  setTimeout(() => part("notice").textContent === text && setText(part("notice"), ""), kNotice);
  wake();
}

function viewOfAddress() {
  const [path, query = ""] = location.hash.slice(1).split(/\?(.*)/);
  const [, page, name] = path.split("/");
  if (page === "event") return eventView(decode(name), tell);
  if (["route", "subscription"].includes(page)) return destinationView(page, decode(name), tell);
  const values = Object.fromEntries(new URLSearchParams(query));
  if (["events", "failed", "dead"].includes(page)) return eventsView(page, values, tell);
  if (page === "subscriptions") return subscriptionsView(values, tell);
  return page === "relays" ? relaysView() : nowView(values, tell);
}

function show(next) {
  view?.close?.();
  view = next;
  document.title = visible([view.title, session?.store, "Waybill"].filter(Boolean).join(" · "));
  // What had the focus has it again, if it is still there: a filter's field, a setting.
  const focused = document.activeElement.id;
  drawHeader({ redraw: open, leave });
  part("content").replaceChildren(h("h1", { class: view.titleKind }, view.title), view.element);
  if (focused) part(focused)?.focus();
}

function pause(ms) {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms);
    wake = () => {
      clearTimeout(timer);
      resolve();
    };
  });
}

const shown = () => new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));

/** Asked at every look: the token's roles may have changed, or another server may answer, with files of its own. */
async function greet(signal) {
  const known = session;
  await openSession(signal);
  if (known && known.version !== session.version) location.reload();
  else if (known && JSON.stringify(known) !== JSON.stringify(session)) show(viewOfAddress());
}

async function look(signal) {
  await greet(signal);
  if (!view) show(viewOfAddress());
  const stats = await ask("stats", { signal });
  setDead(stats);
  await view.refresh(stats, signal);
  heard = Date.now();
  setText(part("banner"), "");
}

function tellTrouble(error) {
  if (!(error instanceof ApiError)) console.error(error); // a fault of this page: it goes on, but says so
  const isAway = [0, 502, 504].includes(error.status);
  const since = heard ? t("as_of", { time: clockTime(heard) }) : "";
  setText(part("banner"), isAway ? `${t("away")} ${since}` : t("refused", { message: error.message }));
}

async function keepLooking(signal) {
  while (!signal.aborted) {
    if (document.hidden) await shown();
    try {
      await look(signal);
    } catch (error) {
      if (signal.aborted) return;
      if (error.status === 401 || (error.status === 403 && !session && token.get())) return askForToken(error);
      tellTrouble(error);
    }
    await pause(kPause);
  }
}

function open() {
  running.abort();
  running = new AbortController();
  view?.close?.();
  view = undefined;
  if (session) show(viewOfAddress());
  keepLooking(running.signal);
}

function leave() {
  token.clear();
  part("content").replaceChildren();
  open();
}

/** `refusal`: of the token that was there, or of none. */
function askForToken(refusal) {
  const wasWrong = token.get() !== null;
  const why = refusal.status === 401 ? t("token_wrong") : refusal.message;
  token.clear();
  const input = h("input", { id: "token", type: "password", required: true, autocomplete: "current-password" });
  const enter = (event) => {
    event.preventDefault();
    token.set(input.value.trim());
    open();
  };
  const help = h(
    "p",
    { class: wasWrong ? "bad" : "faint", role: wasWrong && "alert" },
    wasWrong ? why : t("token_help"),
  );
  const button = h("button", { type: "submit", class: "primary" }, t("enter"));
  const label = h("label", { for: "token" }, t("token"));
  setText(part("banner"), "");
  show({
    title: t("token_title"),
    titleKind: "",
    element: h("form", { class: "token", onsubmit: enter }, label, input, button, help),
  });
  input.focus();
}

function ignore(event) {
  event.preventDefault();
  event.stopPropagation();
}

document.querySelector(".skip").addEventListener("click", (event) => {
  event.preventDefault(); // the address says which view is open
  part("content").focus();
});
addEventListener("hashchange", () => {
  takeTokenFromAddress();
  open();
  if (document.activeElement === document.body) part("content").focus();
});
// The first click may have moved the rows or opened a dialog, so the second of a double click would hit another button.
addEventListener("click", (event) => event.detail > 1 && event.target.closest("button") && ignore(event), true);
addEventListener("keydown", onKey);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", open);
takeTokenFromAddress();
open();
