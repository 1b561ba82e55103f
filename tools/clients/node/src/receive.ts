// Reads the CloudEvents of a request. tests/integration/clients/receiving.md has the steps.
import { createHash } from "node:crypto";
import { RefusedRequestError } from "./errors";
import { parseJson, partsOf } from "./json";
import { originOf, verifiedId, type VerifyOptions } from "./signature";
import { isBase64 } from "./validate";

/** `unverified` accepts any request, for a receiver that authenticates its senders in another way. */
export type ReceiveOptions = (VerifyOptions & { unverified?: false | undefined }) | { unverified: true };

/** The `headers` of a request of `node:http`, Express or Fastify, or the `Headers` of a `Request`. */
export type RequestHeaders = Readonly<Record<string, string | readonly string[] | undefined>> |
  { forEach(visit: (value: string, name: string) => void): void };

/** An event as {@link receive} reads it. An attribute that is absent gives `null`. */
export interface ReceivedEvent {
  /** The event's number. The signature covers it in every mode. */
  no: string;
  /** The name of the store that sent it, within which the number is unique. It is `null` if that is unknown. */
  origin: string | null;
  type: string;
  source: string;
  aggregate: [type: string | null, id: string | null];
  topic: string | null;
  /** The media type of `body`, with its parameters. */
  contentType: string;
  /** The payload's JSON exactly as it came, or the bytes of a binary body. A `Buffer` at run time. */
  body: Uint8Array;
  /** The CloudEvent's attributes as text, such as `time`, `eventversion` and the event's headers. */
  attributes: Record<string, string>;
  /** Parses the body as JSON, with a bigint for each integer that is not safe. */
  json(): unknown;
}

type Texts = Map<string, string>;

/**
 * Verifies a request as Standard Webhooks describes, and returns its CloudEvents: one in binary and structured mode,
 * any number in batch mode. Pass the body exactly as it came.
 * @throws RefusedRequestError for a fault of the request. Any other error is a fault of the arguments.
 */
export function receive(
  headers: RequestHeaders,
  body: Uint8Array | ArrayBuffer | string,
  options: ReceiveOptions,
): ReceivedEvent[] {
  const fields = fieldsOf(headers);
  const bytes = bytesOf(body);
  const verifying = options.unverified === true ? undefined : options;
  const events = eventsOf(fields, bytes, verifying && verifiedId(fields, bytes, verifying));
  const origin = originOf(fields, verifying);
  for (const event of events) event.origin = origin;
  return events;
}

function eventsOf(fields: Texts, bytes: Buffer, signedId: string | undefined): ReceivedEvent[] {
  const mode = mediaType(fields.get("content-type") ?? "");
  if (mode === "application/cloudevents+json") return [fromObject(checkedJson(bytes))];
  if (mode === "application/cloudevents-batch+json") {
    const json = checkedJson(bytes);
    return json.startsWith("[") ? partsOf(json).map(fromObject) : malformed("a batch must be a JSON array");
  }
  if (mode.startsWith("application/cloudevents")) malformed("of the formats of CloudEvents, only JSON is supported");
  return [fromHeaders(fields, bytes, signedId)];
}

function malformed(message: string): never {
  throw new RefusedRequestError("malformed", message);
}

/** Returns the headers by their names in lower case, with a character for each byte, as Node's servers have them. */
function fieldsOf(headers: RequestHeaders): Texts {
  const fields: Texts = new Map();
  const add = (value: unknown, name: string) => {
    const [first] = [value].flat();
    if (typeof first !== "string") return;
    const bytes = /[\u0100-\uffff]/.test(first) ? Buffer.from(first).toString("latin1") : first;
    // trim() would also take the byte 0xA0 from the end of a character.
    fields.set(name.toLowerCase(), bytes.replace(/^[ \t]+|(?<![ \t])[ \t]+$/g, ""));
  };
  if (typeof headers.forEach === "function") headers.forEach(add);
  else for (const [name, value] of Object.entries(headers)) add(value, name);
  return fields;
}

function bytesOf(body: Uint8Array | ArrayBuffer | string): Buffer {
  if (typeof body === "string") return Buffer.from(body);
  if (ArrayBuffer.isView(body)) return Buffer.from(body.buffer, body.byteOffset, body.byteLength);
  if (Object.prototype.toString.call(body) === "[object ArrayBuffer]") return Buffer.from(body);
  throw new TypeError("receive() needs the body's bytes as they came, not what a framework has parsed");
}

const mediaType = (contentType: string) => contentType.replace(/;.*/s, "").trim().toLowerCase();
const fitsInbox = (no: string) => no.length <= 128 && [...no].length <= 64;

function fromHeaders(fields: Texts, body: Buffer, signedId: string | undefined): ReceivedEvent {
  const attributes: Texts = new Map();
  for (const [name, value] of fields) if (name.startsWith("ce-")) attributes.set(name.slice(3), decoded(value));
  const contentType = fields.get("content-type") || attributes.get("datacontenttype") ||
    (jsonOf(body) === undefined ? "application/octet-stream" : "application/json");
  const event = receivedEvent(attributes, contentType, body);
  if (signedId === undefined) return event;
  // The signature does not cover ce-id, so a request that is sent again could carry any.
  event.no = decoded(signedId);
  if (!fitsInbox(event.no)) malformed("webhook-id is too long for an event number; a batch needs its own Content-Type");
  return event;
}

const UTF8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

function attempt<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** Undoes the escapes of CloudEvents' HTTP binding, which several of its SDKs do not apply. */
function decoded(value: string): string {
  const whole = attempt(() => UTF8.decode(Buffer.from(value, "latin1"))) ?? value;
  const unquoted = /^".*"$/s.test(whole) ? whole.slice(1, -1).replace(/\\(.)/gs, "$1") : whole;
  return attempt(() => decodeURIComponent(unquoted)) ?? whole;
}

function jsonOf(bytes: Buffer): string | undefined {
  return attempt(() => {
    const json = UTF8.decode(bytes);
    JSON.parse(json);
    return json.trim();
  });
}

const checkedJson = (bytes: Buffer) => jsonOf(bytes) ?? malformed("the body is not JSON in UTF-8");

const textOf = (json: string) => (json.startsWith('"') ? (JSON.parse(json) as string) : json);

function fromObject(json: string): ReceivedEvent {
  if (!json.startsWith("{")) malformed("a CloudEvent must be a JSON object");
  const members: Texts = new Map();
  const parts = partsOf(json);
  for (let at = 0; at < parts.length; at += 2) members.set(textOf(parts[at] as string), parts[at + 1] as string);
  const attributes: Texts = new Map();
  for (const [name, value] of members) {
    if (name !== "data" && name !== "data_base64" && value !== "null") attributes.set(name, textOf(value));
  }
  const data = members.get("data");
  const base64 = members.get("data_base64") ?? "null";
  const stated = attributes.get("datacontenttype");
  if (base64 !== "null") {
    if (!base64.startsWith('"') || !isBase64(textOf(base64)) || (data ?? "null") !== "null") {
      malformed("data_base64 is not base64, or has data beside it");
    }
    return receivedEvent(attributes, stated || "application/octet-stream", Buffer.from(textOf(base64), "base64"));
  }
  const contentType = stated || "application/json";
  const isJson = /[/+]json$/.test(mediaType(contentType));
  return receivedEvent(attributes, contentType, Buffer.from(isJson ? data ?? "" : textOf(data ?? "")));
}

function receivedEvent(attributes: Texts, contentType: string, body: Buffer): ReceivedEvent {
  if (attributes.get("specversion") !== "1.0") malformed("the attribute specversion must be 1.0");
  const required = (name: string) =>
    attributes.get(name) || malformed(`the attribute ${name} is required and must not be empty`);
  const [id, source, type] = [required("id"), required("source"), required("type")];
  const no = attributes.get("waybillno") || id;
  attributes.delete("datacontenttype");
  return {
    no: fitsInbox(no) ? no : createHash("sha256").update(no).digest("hex"),
    origin: null,
    type,
    source: attributes.get("eventsource") || source,
    aggregate: [attributes.get("aggregatetype") ?? null, attributes.get("aggregateid") ?? null],
    topic: attributes.get("topic") ?? null,
    contentType,
    body,
    attributes: Object.fromEntries(attributes),
    json: () => parseJson(body.toString()),
  };
}
