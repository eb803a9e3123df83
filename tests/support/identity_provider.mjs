// Runs the npm package oidc-provider over HTTPS. Any password is accepted, and the user's name lists the groups.
// POST /test changes its behavior: see `IdentityProvider.set` in identity_provider.py.

import { generateKeyPairSync, randomUUID, sign } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import { json } from "node:stream/consumers";

const [library, port, directory, redirectUris] = process.argv.slice(2);
const { default: Provider } = await import(library);
const rows = new Map();
let behavior = {};
let key;
let handle;

/** Retains grants and sessions when the provider is recreated with another key. */
function adapter(kind) {
  const findBy = (field) => async (value) => [...rows.values()].find((row) => row.kind === kind && row[field] === value);
  return {
    upsert: async (id, row) => void rows.set(`${kind}:${id}`, row),
    find: async (id) => rows.get(`${kind}:${id}`),
    findByUid: findBy("uid"),
    findByUserCode: findBy("userCode"),
    consume: async (id) => void (rows.get(`${kind}:${id}`).consumed = Date.now() / 1000),
    destroy: async (id) => void rows.delete(`${kind}:${id}`),
    revokeByGrantId: async (id) => rows.forEach((row, name) => row.grantId === id && rows.delete(name)),
  };
}

/** Changes an ID token's claims, and signs it again with the real key. */
function alter(token) {
  const [header, payload] = token.split(".");
  const claims = { ...JSON.parse(Buffer.from(payload, "base64url")), ...behavior.claims };
  const signed = `${header}.${Buffer.from(JSON.stringify(claims)).toString("base64url")}`;
  return `${signed}.${sign("sha256", Buffer.from(signed), key).toString("base64url")}`;
}

function start() {
  key = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey;
  const provider = new Provider(`https://localhost:${port}`, {
    adapter: (kind) => adapter(kind),
    jwks: { keys: [{ ...key.export({ format: "jwk" }), kid: randomUUID() }] },
    cookies: { keys: ["test"] },
    clients: [
      { client_id: "console", client_secret: "s+cret/%41", redirect_uris: redirectUris.split(",") },
      {
        client_id: "cli",
        token_endpoint_auth_method: "none",
        grant_types: ["urn:ietf:params:oauth:grant-type:device_code", "refresh_token"],
        response_types: [],
      },
    ],
    pkce: { required: () => true },
    features: { deviceFlow: { enabled: true }, revocation: { enabled: true } },
    claims: { email: ["email", "email_verified"], profile: ["groups"] },
    conformIdTokenClaims: false,
    findAccount: (_, accountId) => {
      const [name, ...groups] = accountId.split(" ");
      return { accountId, claims: () => ({ sub: accountId, email: `${name}@example.com`, email_verified: true, groups }) };
    },
  });
  provider.use(async (context, next) => {
    await next();
    if (context.body?.id_token && behavior.claims) context.body.id_token = alter(context.body.id_token);
    if (context.body?.jwks_uri) Object.assign(context.body, behavior.discovery);
  });
  handle = provider.callback();
}

start();
const tls = { cert: readFileSync(`${directory}/tls.crt`), key: readFileSync(`${directory}/tls.key`) };
createServer(tls, async (request, response) => {
  if (request.url === "/test") {
    behavior = await json(request);
    if (behavior.rotate) start();
    if (behavior.revoke) rows.clear();
    response.end();
  } else if (behavior.down) {
    request.socket.destroy();
  } else if (behavior.redirect && request.url === "/token") {
    response.writeHead(307, { location: behavior.redirect }).end();
  } else {
    handle(request, response);
  }
}).listen(Number(port), "127.0.0.1");
