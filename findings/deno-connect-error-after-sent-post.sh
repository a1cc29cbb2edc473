#!/usr/bin/env bash
# When a reused connection breaks, Deno's `fetch` sends the request again, even a POST. If the server
# has stopped by then, the error says that the connection was refused. A load balancer that takes this
# as proof that nothing was sent runs the POST on a second server. Node.js reports the broken connection.
#
# seen: on 2027-01-04 with Deno 2.9.6 and Node.js 20.20:
#   deno: the server received the POST, and the caller saw a refused connection
#   node: the server received the POST, and the caller saw a broken connection
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
npm install --silent --ignore-scripts --prefix . @deno/linux-x64-glibc@2.9.6
deno=node_modules/@deno/linux-x64-glibc/deno
chmod +x "$deno"

cat >caller.mjs <<'JS'
const post = (path) => fetch(process.env.URL + path, { method: 'POST', body: 'a' }).then((it) => it.text());
for (let i = 0; i < 3; i++) await post('/warm-up');
const error = await post('/pay').catch((error) => error);
console.log(/refused/i.test(`${error} ${error.cause}`) ? 'refused' : 'broken');
JS
cat >finding.mjs <<'JS'
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { promisify } from 'node:util';

for (const [name, file, ...flags] of [['deno', process.argv[2], 'run', '-A'], ['node', process.execPath]]) {
  let outcome = 'did not receive';
  const server = createServer((request, response) => {
    if (request.url !== '/pay') return response.end();
    outcome = 'received';
    server.close().closeAllConnections();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const env = { HOME: process.cwd(), URL: `http://127.0.0.1:${server.address().port}` };
  const { stdout } = await promisify(execFile)(file, [...flags, 'caller.mjs'], { env });
  console.log(`${name}: the server ${outcome} the POST, and the caller saw a ${stdout.trim()} connection`);
}
JS

seen=$(node finding.mjs "$deno")
expected='deno: the server received the POST, and the caller saw a refused connection
node: the server received the POST, and the caller saw a broken connection'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
