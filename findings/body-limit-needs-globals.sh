#!/usr/bin/env bash
# With hono 4.13.19 and @hono/node-server 2.1.8, the `bodyLimit` middleware fails on every chunked
# request body, however small, if `overrideGlobalObjects: false` is set. That option leaves the
# global Request and Response of the process unchanged. A body with a content-length passes, and so
# does a chunked body without the middleware.
#
# seen: on 2026-12-24 with Node.js 20.20.2 (Node.js 24.16.0 reports the error with different text):
#   limited, with a length: 200 5 bytes
#   limited, in chunks: 500 TypeError
#   not limited, in chunks: 200 5 bytes
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
npm init -y >/dev/null
npm install --silent --ignore-scripts --no-audit --no-fund hono@4.13.19 @hono/node-server@2.1.8

cat >finding.mjs <<'JS'
import { request } from 'node:http';
import { serve } from '@hono/node-server';
import { Hono } from 'hono';
import { bodyLimit } from 'hono/body-limit';

const app = new Hono();
const answer = async (c) => c.text(`${(await c.req.text()).length} bytes`);
app.post('/limited', bodyLimit({ maxSize: 1000 }), answer);
app.post('/free', answer);
app.onError((error, c) => c.text(error.name, 500));

const terms = { fetch: app.fetch, port: 0, hostname: '127.0.0.1', overrideGlobalObjects: false };
const server = serve(terms, async ({ port }) => {
  const ask = (path, headers) =>
    new Promise((resolve) => {
      const sent = request({ port, path, method: 'POST', headers }, async (response) => {
        let text = '';
        for await (const part of response) text += part;
        resolve(`${response.statusCode} ${text}`);
      });
      sent.write('hello');
      sent.end();
    });
  console.log(`limited, with a length: ${await ask('/limited', { 'content-length': 5 })}`);
  console.log(`limited, in chunks: ${await ask('/limited', {})}`);
  console.log(`not limited, in chunks: ${await ask('/free', {})}`);
  server.close();
});
JS
seen=$(node finding.mjs)
echo "$seen"
expected='limited, with a length: 200 5 bytes
limited, in chunks: 500 TypeError
not limited, in chunks: 200 5 bytes'
[ "$seen" = "$expected" ] || { echo 'this has changed' >&2; exit 1; }
