// Commands that look at one event: harmless wherever they are pasted, whatever its number holds.

import { isPrintable } from "./dom.js";

/** @type {(text: string, base: number, width: number) => string[]} */
const digitsOf = (text, base, width) =>
  Array.from(new TextEncoder().encode(text), (byte) => byte.toString(base).padStart(width, "0"));

/**
 * As shell_word() in quoting.cpp: a terminal would obey a control character that is pasted, even between quotes.
 * @param {string} text
 */
function shellWord(text) {
  if (isPrintable(text)) return `'${text.replaceAll("'", `'\\''`)}'`;
  const front = text.replace(/\n+$/, "");
  const spelled = front.replace(/[^\w.-]/gu, (found) => `\\${digitsOf(found, 8, 3).join("\\")}`);
  return `"$(printf -- '${spelled}')"` + "$'\\n'".repeat(text.length - front.length);
}

/**
 * The same text on SQLite, MariaDB and MySQL, whatever sql_mode says of backslashes and whichever character set the
 * client has. SQLite takes the three words for the name of a text type.
 * @param {string} text
 */
const sqlText = (text) =>
  /^[\w .,:/@+=-]*$/.test(text) ? `'${text}'` : `CAST(X'${digitsOf(text, 16, 2).join("")}' AS CHAR CHARSET utf8mb4)`;

/** @type {(number: string, table: string) => string} */
export const asSql = (number, table) => `SELECT * FROM ${table} WHERE event_no = ${sqlText(number)};`;

/**
 * The page is not told where the store is.
 * @param {string} number
 */
export const asCommand = (number) => `waybill show --store "$WAYBILL_STORE" -- ${shellWord(number)}`;

/**
 * `base`: the page's address. The token itself is never copied.
 * @type {(number: string, base: string, needsToken: boolean) => string}
 */
export function asCurl(number, base, needsToken) {
  const address = new URL(`api/v1/event?event_no=${encodeURIComponent(number)}`, base);
  address.username = address.password = "";
  return `curl ${needsToken ? '-H "Authorization: Bearer $WAYBILL_TOKEN" ' : ""}${shellWord(address.href)}`;
}
