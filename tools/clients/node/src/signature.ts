// Verifies a request as Standard Webhooks describes. tests/integration/clients/receiving.md has the steps.
import { createHmac, createPublicKey, timingSafeEqual, verify } from "node:crypto";
import { RefusedRequestError } from "./errors";
import { isBase64 } from "./validate";

export interface VerifyOptions {
  /** Shared secrets (`whsec_…`) and public keys (`whpk_…`); one match is enough. Empty ones are ignored. */
  secrets: string | readonly string[];
  /** How far the time of the signature may be from the clock. The default is 5 minutes. */
  toleranceMs?: number | undefined;
  /** The clock, in milliseconds since 1970. The default is `Date.now`. */
  now?: (() => number) | undefined;
}

const SHORTEST_SECRET = 24;
const ED25519_KEY_BYTES = 32;
/** Each signature that is tried costs a pass over the body. */
const MOST_ED25519_SIGNATURES = 8;

interface Key {
  isPublic: boolean;
  bytes: Buffer;
}

function keysOf(secrets: VerifyOptions["secrets"] | undefined): Key[] {
  const texts = [secrets ?? []].flat().flatMap((text) => String(text ?? "").split("\n")).map((text) => text.trim());
  const keys = texts.filter(Boolean).map((text, place) => {
    const [, kind, encoded = ""] = /^(whsec|whpk)_(.*)$/.exec(text) ?? [];
    const key = { isPublic: kind === "whpk", bytes: Buffer.from(encoded, "base64") };
    const fits = key.isPublic ? key.bytes.length === ED25519_KEY_BYTES : key.bytes.length >= SHORTEST_SECRET;
    if (fits && isBase64(encoded)) return key;
    const wanted = `whsec_ and the base64 of at least ${SHORTEST_SECRET} bytes, or whpk_ and an Ed25519 public key`;
    throw new TypeError(`secret ${place + 1} must be ${wanted}`);
  });
  if (keys.length === 0) throw new TypeError("receive() needs `secrets`, or else `unverified: true`");
  return keys;
}

function hasSigned({ isPublic, bytes }: Key, content: Buffer, header: string): boolean {
  const prefix = isPublic ? "v1a," : "v1,";
  const signatures = header.split(/\s+/).filter((entry) => entry.startsWith(prefix))
    .map((entry) => entry.slice(prefix.length)).filter(isBase64).map((text) => Buffer.from(text, "base64"));
  if (isPublic) {
    const key = createPublicKey({ format: "jwk", key: { kty: "OKP", crv: "Ed25519", x: bytes.toString("base64url") } });
    return signatures.slice(0, MOST_ED25519_SIGNATURES).some((signature) => verify(null, content, key, signature));
  }
  const wanted = createHmac("sha256", bytes).update(content).digest();
  return signatures.some((signature) => signature.length === wanted.length && timingSafeEqual(signature, wanted));
}

/**
 * Returns the sender's origin if it can be believed. With options, the request must have been verified. Covering that
 * signature keeps an origin from being moved to another request.
 */
export function originOf(headers: Map<string, string>, options: VerifyOptions | undefined): string | null {
  const origin = headers.get("waybill-origin") ?? "";
  if (!/^[A-Za-z\d._:/@-]{1,64}$/.test(origin)) return null;
  if (!options) return origin;
  const content = Buffer.from(`${origin} ${headers.get("webhook-signature")}`, "latin1");
  const signatures = headers.get("waybill-origin-signature") ?? "";
  return keysOf(options.secrets).some((key) => hasSigned(key, content, signatures)) ? origin : null;
}

/** Returns the `webhook-id` of a request that is signed and recent. The headers have a character for each byte. */
export function verifiedId(headers: Map<string, string>, body: Uint8Array, options: VerifyOptions): string {
  const { toleranceMs = 5 * 60_000, now = Date.now } = options;
  const keys = keysOf(options.secrets);
  if (!(toleranceMs >= 0)) throw new RangeError("toleranceMs must be a number that is not negative");
  const [id, timestamp, signatures] = ["id", "timestamp", "signature"].map((name) => headers.get(`webhook-${name}`));
  if (!id || !timestamp || !signatures) {
    throw new RefusedRequestError("unsigned", "the request lacks webhook-id, webhook-timestamp or webhook-signature");
  }
  const content = Buffer.concat([Buffer.from(`${id}.${timestamp}.`, "latin1"), body]);
  if (!keys.some((key) => hasSigned(key, content, signatures))) {
    const advice = "check the secrets, and pass the body as it came";
    throw new RefusedRequestError("bad_signature", `no signature matches; ${advice}`);
  }
  if (!/^\d{1,12}$/.test(timestamp) || !(Math.abs(now() - Number(timestamp) * 1000) <= toleranceMs)) {
    throw new RefusedRequestError("bad_time", `webhook-timestamp is not within ${toleranceMs / 1000} s of the clock`);
  }
  return id;
}
