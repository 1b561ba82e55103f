// A webhook receiver made with the packages that others use: parses CloudEvents, verifies Standard Webhooks.
// Prints `{"port":N}`, then one line of JSON for each request that it took. Arguments: secrets (whsec_) and public keys
// (whpk_), all of which must fit.
import { createPublicKey, verify } from "node:crypto";
import { createServer } from "node:http";
import { HTTP } from "cloudevents";
import { Webhook } from "standardwebhooks";

const secrets = process.argv.slice(2);
const say = (object) => process.stdout.write(JSON.stringify(object) + "\n");

// The package knows shared secrets only.
function verifyWithPublicKey(key, body, headers) {
  const x = Buffer.from(key.slice("whpk_".length), "base64").toString("base64url");
  const publicKey = createPublicKey({ key: { kty: "OKP", crv: "Ed25519", x }, format: "jwk" });
  const content = Buffer.from(`${headers["webhook-id"]}.${headers["webhook-timestamp"]}.${body}`);
  const fits = (signature) => verify(null, content, publicKey, Buffer.from(signature.slice("v1a,".length), "base64"));
  const signatures = headers["webhook-signature"].split(" ").filter((signature) => signature.startsWith("v1a,"));
  if (!signatures.some(fits)) throw new Error("No matching signature found");
}

function take(request, body) {
  for (const secret of secrets)
    if (secret.startsWith("whpk_")) verifyWithPublicKey(secret, body, request.headers);
    else new Webhook(secret).verify(body, request.headers);
  const parsed = HTTP.toEvent({ headers: request.headers, body });
  const events = Array.isArray(parsed) ? parsed : [parsed];
  say({
    type: request.headers["content-type"],
    webhookId: request.headers["webhook-id"],
    traceparent: request.headers["traceparent"],
    events: events.map((event) => event.toJSON()),
  });
}

const server = createServer((request, response) => {
  let body = "";
  request.setEncoding("utf8");
  request.on("data", (chunk) => (body += chunk));
  request.on("end", () => {
    try {
      take(request, body);
      response.writeHead(204).end();
    } catch (error) {
      response.writeHead(400).end(String(error.message));
    }
  });
});
server.listen(0, "127.0.0.1", () => say({ port: server.address().port }));
