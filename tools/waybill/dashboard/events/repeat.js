// A search may read every row of the store, so an open page repeats it only while it is quick.

import { h, setText } from "./dom.js";
import { clockTime } from "./format.js";
import { t } from "./texts.js";

const kQuick = 300; // ms that a search may take every time
// Searches in a row may take so many ms more than that in all, so that one slow answer does not stop the page.
const kAllowance = 3000;

/**
 * `element` appears once the repeating has stopped, with the time of the last answer and a button that asks again.
 * @param {number} rest the next search waits for so many times as long as the last one took
 * @param {() => void} wake makes the page look now
 */
export function repeatedSearch(rest, wake) {
  let excess = 0;
  let due = 0;
  let isWanted = true;
  let asOf = "";
  const forget = () => (isWanted = true);
  const onclick = () => {
    forget();
    setText(text, t("searching"));
    wake();
  };
  const text = h("span", { class: "faint" });
  const button = h("button", { type: "button", onclick }, t("refresh"));
  const element = h("div", { class: "buttons stopped", hidden: true }, button, text);
  return {
    element,
    /** Has the next run() search, whatever that costs. */
    forget,
    /** Calls `search` if it is due. One that fails has had its cost too. */
    async run(/** @type {() => Promise<void>} */ search) {
      const begun = performance.now();
      if (!isWanted && (excess > kAllowance || begun < due)) return;
      isWanted = false;
      try {
        await search();
        asOf = t("as_of", { time: clockTime(Date.now()) });
      } finally {
        const took = performance.now() - begun;
        due = begun + rest * took;
        excess = took < kQuick ? 0 : excess + took - kQuick;
        element.hidden = excess <= kAllowance;
        setText(text, `${asOf} ${t("not_repeated")}`);
      }
    },
  };
}
