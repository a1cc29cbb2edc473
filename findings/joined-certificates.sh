#!/usr/bin/env bash
# @peculiar/x509 3.1.0 writes PEM without a trailing newline. If two such files are concatenated, as
# by `cat a.pem b.pem`, Node.js 20 to 24 finds no certificate in the bundle: `tls` accepts it as
# `ca` without an error, and then trusts neither certificate. `new X509Certificate` does report "bad
# end line". With a newline between the two, both are trusted.
#
# seen: on 2026-12-23 with @peculiar/x509 3.1.0 and Node.js 20.20.2; each line shows the result for
# a server with the first certificate, then for a server with the second:
#   joined: DEPTH_ZERO_SELF_SIGNED_CERT, DEPTH_ZERO_SELF_SIGNED_CERT
#   with a line break between: trusted, trusted
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
npm init -y >/dev/null
npm install --silent --ignore-scripts --no-audit --no-fund @peculiar/x509@3.1.0 reflect-metadata@0.2.2

cat >finding.mjs <<'JS'
import 'reflect-metadata';
import { webcrypto } from 'node:crypto';
import { once } from 'node:events';
import tls from 'node:tls';
import * as x509 from '@peculiar/x509';

x509.cryptoProvider.set(webcrypto);
const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };

async function mint(name) {
  const keys = await webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);
  const names = new x509.SubjectAlternativeNameExtension([{ type: 'dns', value: 'localhost' }]);
  const terms = { name: `CN=${name}`, keys, signingAlgorithm: algorithm, extensions: [names] };
  const certificate = await x509.X509CertificateGenerator.createSelfSigned(terms);
  const key = x509.PemConverter.encode(
    await webcrypto.subtle.exportKey('pkcs8', keys.privateKey),
    'PRIVATE KEY',
  );
  return { cert: certificate.toString('pem'), key };
}

async function answerTo(ca, { cert, key }) {
  const server = tls.createServer({ cert, key }).listen(0, '127.0.0.1');
  server.on('tlsClientError', () => {});
  await once(server, 'listening');
  const { port } = server.address();
  const socket = tls.connect({ host: '127.0.0.1', port, servername: 'localhost', ca });
  const answer = await new Promise((resolve) => {
    socket.once('secureConnect', () => resolve('trusted'));
    socket.once('error', (error) => resolve(error.code));
  });
  socket.destroy();
  server.close();
  return answer;
}

const [first, second] = [await mint('first'), await mint('second')];
for (const [between, name] of [['', 'joined'], ['\n', 'with a line break between']]) {
  const ca = first.cert + between + second.cert;
  console.log(`${name}: ${await answerTo(ca, first)}, ${await answerTo(ca, second)}`);
}
JS

seen=$(node finding.mjs)
expected='joined: DEPTH_ZERO_SELF_SIGNED_CERT, DEPTH_ZERO_SELF_SIGNED_CERT
with a line break between: trusted, trusted'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
