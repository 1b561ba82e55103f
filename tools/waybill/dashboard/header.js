// The line above every view: where to go, language, theme.

import { session, token } from "./api.js";
import { h, setText } from "./dom.js";
import { localZone, zone } from "./format.js";
import { showHelp } from "./keys.js";
import { count, kLanguages, language, setLanguage, t } from "./texts.js";

const kPages = {
  now: "now",
  events: "events",
  failed: "failures",
  dead: "dead_events",
  subscriptions: "subscriptions",
  relays: "relays",
};
const kThemes = ["system", "light", "dark"];
const kParents = { event: "events", route: "now", subscription: "subscriptions" };

const counts = { dead: h("span", { class: "count" }) };

export function setDead({ dead, subscriptions = [] }) {
  const n = subscriptions.reduce((sum, one) => sum + one.figures.dead, dead);
  setText(counts.dead, n > 0 ? count(n) : "");
}

function choice(id, options, chosen, onchoose) {
  const texts = options.map(([value, text]) => h("option", { value, selected: value === chosen }, text));
  return h("select", { id, "aria-label": t(id), onchange: (event) => onchoose(event.target.value) }, texts);
}

function settings({ redraw, leave }) {
  const setTheme = (theme) => {
    localStorage.setItem("waybill.theme", theme);
    window.waybillTheme.set(theme);
    redraw(); // charts have their colours from the style sheet when they are made
  };
  const speak = (name) => {
    setLanguage(name);
    redraw();
  };
  const setZone = (name) => {
    zone.set(name);
    redraw();
  };
  const zones = [
    ["local", t("zone_local", { zone: localZone(Date.now()) })],
    ["UTC", "UTC"],
  ];
  const themes = kThemes.map((theme) => [theme, t(`theme_${theme}`)]);
  return h(
    "div",
    { class: "settings" },
    choice("zone", zones, zone.get(), setZone),
    choice("theme", themes, window.waybillTheme.get(), setTheme),
    choice("language", Object.entries(kLanguages), language, speak),
    h("button", { type: "button", class: "quiet", "aria-label": t("help"), title: t("help"), onclick: showHelp }, "?"),
    token.get() && h("button", { type: "button", class: "quiet", title: session?.name, onclick: leave }, t("leave")),
  );
}

export function drawHeader(options) {
  const opened = location.hash.slice(2).split(/[/?]/)[0] || "now";
  const page = kParents[opened] ?? opened;
  const link = ([name, text]) =>
    h("a", { href: `#/${name}`, "aria-current": name === page && "page" }, t(text), counts[name]);
  const pages = Object.entries(kPages).filter(([name]) => name !== "subscriptions" || session?.manages !== null);
  document.querySelector(".skip").textContent = t("skip");
  const name = h("b", {}, "Waybill ", session && h("span", { class: "store" }, session.store));
  document
    .querySelector("header")
    .replaceChildren(name, h("nav", { "aria-label": t("views") }, pages.map(link)), settings(options));
}
