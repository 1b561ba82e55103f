// What the page asks the server.

import { hearClock } from "./format.js";

const kLongest = 20_000; // ms for an answer
const kLongestChange = 120_000; // ms to change ten thousand events, or to search millions

/** `status` 0: no answer at all. */
export class ApiError extends Error {
  constructor(status, code, message) {
    super(message);
    this.status = status;
    this.code = code;
  }
}

/** Who asks: {name, roles, manages, payloads, store, table, version}; undefined before `openSession`. */
export let session;

/** @param {"operate" | "manage" | "ingest"} role */
export const may = (role) => session.roles.includes(role);

export const token = {
  get: () => sessionStorage.getItem("waybill.token"),
  set(text) {
    sessionStorage.setItem("waybill.token", text);
    session = undefined;
  },
  clear() {
    sessionStorage.removeItem("waybill.token");
    session = undefined;
  },
};

export async function openSession(signal) {
  try {
    session = await ask("session", { signal });
  } catch (error) {
    if (error.status === 403) session = undefined; // The token has lost its last role.
    throw error;
  }
}

/** As it stands when it is no encoding: typed by hand. */
export function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** A link may bring the token, as #token=…: the fragment is not sent to any server. It does not stay in the address. */
export function takeTokenFromAddress() {
  const found = /^#token=(.+)$/.exec(location.hash);
  if (!found) return;
  token.set(decode(found[1]));
  history.replaceState(null, "", location.pathname + location.search);
}

/** JSON rounds numbers above 2^53; these keep their text. */
function exactNumber(key, value, context) {
  const exact = typeof value !== "number" || !context?.source || JSON.stringify(value) === context.source;
  return exact || !JSON.rawJSON ? value : JSON.rawJSON(context.source);
}

/** A header holds bytes, and no control characters. Given anything else, fetch() fails as if the server were away. */
const headerValue = (text) =>
  Array.from(new TextEncoder().encode(text.replace(/\p{Cc}/gu, "?")), (byte) => String.fromCharCode(byte)).join("");

/**
 * Throws ApiError; AbortError when `signal` says so.
 * @param {string} path below api/v1/
 * @param {{query?: object, body?: object | string, method?: string, signal?: AbortSignal, patient?: boolean,
 *   bearer?: ?string}} request
 *   `query`: what is empty stays out. `body`: a text is JSON already.
 */
export async function ask(path, { query = {}, body, method, signal, patient, bearer = token.get() } = {}) {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== "");
  const address = `api/v1/${path}` + (given.length ? "?" + new URLSearchParams(given) : "");
  // A proxy that asks for a password needs the Authorization header for itself.
  const headers = bearer ? { "Waybill-Token": headerValue(bearer) } : {};
  if (body) headers["Content-Type"] = "application/json";
  const late = AbortSignal.timeout(body || patient ? kLongestChange : kLongest);
  let response;
  let text;
  try {
    response = await fetch(address, {
      method: method ?? (body ? "POST" : "GET"),
      headers,
      body: typeof body === "object" ? JSON.stringify(body) : body,
      signal: signal ? AbortSignal.any([signal, late]) : late,
    });
    text = await response.text();
    hearClock(response.headers.get("Date"));
  } catch (error) {
    if (signal?.aborted) throw error;
    throw new ApiError(0, "no_answer", "");
  }
  let answer;
  try {
    // Payloads keep their digits. Figures, such as 30.0, are reckoned with.
    answer = JSON.parse(text, path.startsWith("event") ? exactNumber : undefined);
  } catch {
    // A proxy's page, say.
    throw new ApiError(response.status, "no_json", text.slice(0, 200));
  }
  if (!response.ok) throw new ApiError(response.status, answer.error?.code, answer.error?.message ?? text);
  return answer;
}
