/**
 * An OpenID provider for tests, with the certified server of the package oidc-provider.
 *
 *     node openid_provider.mjs CERTIFICATE KEY [SECONDS]
 *
 * It prints its issuer URL. Users can sign in with each name and password. The user `ann` has the address
 * ann@example.com and the group `team`. The clock is SECONDS behind.
 *
 * The client `console` accepts redirects to each port of 127.0.0.1. The client `brief` has a secret, and its ID tokens
 * expire after 8 seconds.
 */

import { readFileSync } from "node:fs";
import { createServer } from "node:https";

const [certificate, key, behindS = "0"] = process.argv.slice(2);
const realNow = Date.now;
Date.now = () => realNow() - Number(behindS) * 1000;
const { default: Provider } = await import("oidc-provider");

const client = (client_id) => ({
  client_id,
  token_endpoint_auth_method: "none",
  application_type: "native",
  grant_types: ["authorization_code", "refresh_token"],
  redirect_uris: ["http://127.0.0.1/console/callback"],
});
const brief = { ...client("brief"), token_endpoint_auth_method: "client_secret_basic", client_secret: "a secret: 1%" };

const server = createServer({ cert: readFileSync(certificate), key: readFileSync(key) });
server.listen(0, "127.0.0.1", () => {
  const issuer = `https://127.0.0.1:${server.address().port}`;
  const provider = new Provider(issuer, {
    clients: [client("console"), client("other"), brief],
    claims: { openid: ["sub"], email: ["email", "email_verified"], groups: ["groups"] },
    // The apiserver reads the claims of the ID token, and does not ask the provider.
    conformIdTokenClaims: false,
    findAccount: (_, name) => ({
      accountId: name,
      claims: () => ({ sub: name, email: `${name}@example.com`, email_verified: true, groups: ["team"] }),
    }),
    features: { revocation: { enabled: true } },
    ttl: { IdToken: (_, token, { clientId }) => (clientId === "brief" ? 8 : 3600) },
  });
  const answer = provider.callback();
  server.on("request", (request, response) => {
    response.setHeader("Date", new Date(Date.now()).toUTCString());
    answer(request, response);
  });
  console.log(issuer);
});
