// Elements. Text goes in as text nodes only: what events carry is never read as HTML.

/** What is invisible or turns the direction of writing: the characters of printable_line() in quoting.cpp. */
const kUnprintable = /[\0-\x1f\x7f-\x9f\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u206f\ufeff]/g;

export const isPrintable = (text) => text.search(kUnprintable) < 0;

/** With a sign for each of those, but for the white space that a page has a use for. */
export const visible = (text) => text.replace(kUnprintable, (found) => ("\t\r\n".includes(found) ? found : "\ufffd"));

/** `properties`: attributes; `onclick` and the like are listeners; false, null and undefined leave one out. */
export function h(tag, properties = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(properties)) {
    if (value === false || value === null || value === undefined) continue;
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else element.setAttribute(name, value === true ? "" : name === "title" ? visible(value) : value);
  }
  const given = children.flat().filter((child) => child !== null && child !== undefined && child !== false);
  element.append(...given.map((child) => (typeof child === "string" ? visible(child) : child)));
  return element;
}

/** Writes only what changed: a screen reader speaks, and a selection is lost, with each write. */
export function setText(element, text) {
  const shown = visible(String(text));
  if (element.textContent !== shown) element.textContent = shown;
}
