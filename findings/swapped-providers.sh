#!/usr/bin/env bash
# @grpc/grpc-js 1.14.7 declares
# `experimental.createCertificateProviderServerCredentials(caCertificateProvider,
# identityCertificateProvider, requireClientCertificate)`, but its implementation expects the
# identity provider first. With the providers in the declared order, the server binds its port
# without an error and never completes a handshake.
#
# seen: on 2026-12-23 with @grpc/grpc-js 1.14.7 and Node.js 20.20.2:
#   CA first, as declared: no connection
#   identity first: connected
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
npm init -y >/dev/null
npm install --silent --ignore-scripts --no-audit --no-fund @grpc/grpc-js@1.14.7
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=localhost \
  -addext subjectAltName=DNS:localhost -keyout key.pem -out cert.pem 2>/dev/null

cat >finding.cjs <<'JS'
const { readFileSync } = require('node:fs');
const grpc = require('@grpc/grpc-js');
const { createCertificateProviderServerCredentials: create, FileWatcherCertificateProvider: Provider } =
  grpc.experimental;

const identity = () =>
  new Provider({ certificateFile: 'cert.pem', privateKeyFile: 'key.pem', refreshIntervalMs: 1000 });
const authority = () => new Provider({ caCertificateFile: 'cert.pem', refreshIntervalMs: 1000 });
const [cert, key] = [readFileSync('cert.pem'), readFileSync('key.pem')];

async function answerOf(credentials) {
  const server = new grpc.Server();
  const port = await new Promise((resolve, reject) =>
    server.bindAsync('127.0.0.1:0', credentials, (error, bound) =>
      error ? reject(error) : resolve(bound),
    ),
  );
  const client = new grpc.Client(`127.0.0.1:${port}`, grpc.credentials.createSsl(cert, key, cert), {
    'grpc.ssl_target_name_override': 'localhost',
  });
  const error = await new Promise((resolve) => client.waitForReady(Date.now() + 5000, resolve));
  client.close();
  server.forceShutdown();
  return error ? 'no connection' : 'connected';
}

(async () => {
  console.log(`CA first, as declared: ${await answerOf(create(authority(), identity(), true))}`);
  console.log(`identity first: ${await answerOf(create(identity(), authority(), true))}`);
  process.exit();
})();
JS

seen=$(node finding.cjs)
expected='CA first, as declared: no connection
identity first: connected'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
