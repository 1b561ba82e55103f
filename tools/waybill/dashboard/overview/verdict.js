// The server's verdict on whether events arrive, which is that of `waybill check`.

import { h } from "./dom.js";
import { drawer } from "./table.js";
import { hasText, t } from "./texts.js";

/** @typedef {{delivery: string, causes: string[], obstacle?: string, hasFaults: boolean}} Verdict */

/** @type {Record<string, string>} */
const kMarks = { ok: "✓", warning: "!", critical: "✕", unknown: "?" };

/** Names the causes that the list of problems does not have, and points to that list for the others. */
function line(/** @type {Verdict} */ { delivery, causes, obstacle, hasFaults }) {
  const remarks = [
    obstacle && t("verdict_obstacle", { reason: obstacle }),
    ...causes.filter((name) => hasText(`verdict_of_${name}`)).map((name) => t(`verdict_of_${name}`)),
    hasFaults && t(delivery === "ok" ? "verdict_despite" : "verdict_see_below"),
  ];
  const title = h("b", {}, h("span", { "aria-hidden": "true" }, kMarks[delivery], " "), t(`verdict_${delivery}`));
  return h("p", { class: `verdict-${delivery}` }, title, " ", remarks.filter(Boolean).join(" "));
}

export function verdictLine() {
  const element = h("div", { class: "verdict", "aria-live": "polite" });
  const draw = drawer(element, line);
  // The summary is left out, because the ages in it would have the line drawn and read aloud anew every time.
  const set = (/** @type {{verdict: Verdict, problems?: unknown[]}} */ { verdict, problems = [] }) => {
    const { delivery, causes, obstacle } = verdict;
    draw([{ delivery, causes, obstacle, hasFaults: problems.length > 0 }]);
  };
  return { element, set };
}
