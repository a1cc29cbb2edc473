#!/usr/bin/env bash
# With classic-level 3.0.0, a closed iterator keeps a native copy of the rows that it read last until
# it is garbage-collected, and V8 does not count that memory. Paging through a snapshot with one
# iterator per page can therefore hold all of it. An empty read before `close` frees the copy.
#
# seen: on 2027-01-01 with Node.js 20.20.2, for 100 closed iterators that have each read 1 MiB:
#   close: retains more than 80 MiB: true
#   empty read, then close: retains more than 80 MiB: false
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
npm init -y >/dev/null
npm install --silent --ignore-scripts --no-audit --no-fund classic-level@3.0.0

cat >finding.mjs <<'JS'
import { ClassicLevel } from 'classic-level';

const mode = process.argv[2];
const db = new ClassicLevel('pages', { valueEncoding: 'view' });
await db.put('a', Buffer.alloc(2 ** 20, 1));
const before = process.memoryUsage.rss();
globalThis.closed = [];
for (let i = 0; i < 100; i++) {
  const iterator = db.iterator();
  await iterator.nextv(1);
  if (mode !== 'close') await iterator.nextv(1);
  await iterator.close();
  closed.push(iterator);
  gc();
}
console.log(`${mode}: retains more than 80 MiB: ${process.memoryUsage.rss() - before > 80 * 2 ** 20}`);
await db.close();
JS
seen=$(for mode in close 'empty read, then close'; do node --expose-gc finding.mjs "$mode"; done)
echo "$seen"
expected='close: retains more than 80 MiB: true
empty read, then close: retains more than 80 MiB: false'
[ "$seen" = "$expected" ] || { echo 'this has changed' >&2; exit 1; }
