#!/usr/bin/env bash
# Importing undici replaces the dispatcher of Node.js's own `fetch`, unless that has been used before.
# That `fetch` appends the length of the body to the caller's Content-Length, and the new dispatcher
# rejects the result. A gateway that forwards the header fails once any dependency imports undici.
#
# seen: on 2027-01-04 with undici 7.30.2 and Node.js 20.20:
#   without the import: 200
#   with the import: invalid content-length header
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
npm install --silent --ignore-scripts --prefix . undici@7.30.2

cat >finding.cjs <<'JS'
if (process.argv[2] === 'with') require('undici');
const server = require('node:http').createServer((_, response) => response.end());
server.listen(0, '127.0.0.1', async () => {
  const init = { method: 'POST', body: 'abc', headers: { 'content-length': '3' } };
  const result = await fetch(`http://127.0.0.1:${server.address().port}`, init).then(
    ({ status }) => status,
    ({ cause }) => cause.message,
  );
  console.log(`${process.argv[2]} the import: ${result}`);
  process.exit();
});
JS

seen=$(node finding.cjs without; node finding.cjs with)
expected='without the import: 200
with the import: invalid content-length header'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
