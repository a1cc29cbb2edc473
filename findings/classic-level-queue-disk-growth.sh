#!/usr/bin/env bash
# With classic-level 3.0.0 (LevelDB 1.20), the files of a queue of constant length keep growing. Each
# batch appends rows with ascending keys, deletes as many of the oldest, and updates one metadata
# row. Automatic compaction does not reclaim the deleted rows; `compactRange` does.
#
# seen: on 2026-12-31 with Node.js 20.20.2, after 512 MiB have passed through a queue of 32 MiB:
#   tables exceed 4 times the rows: true
#   after compactRange: 32 MiB
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
npm init -y >/dev/null
npm install --silent --ignore-scripts --no-audit --no-fund classic-level@3.0.0

cat >finding.mjs <<'JS'
import { setTimeout as sleep } from 'node:timers/promises';
import { ClassicLevel } from 'classic-level';

const [ROWS_PER_MIB, LIVE_MIB] = [16, 32];
const db = new ClassicLevel('queue', { compression: false });
await db.open();
const value = 'x'.repeat(2 ** 20 / ROWS_PER_MIB);
const key = (batch, row) => `queue/${String(batch).padStart(4, '0')}/${row.toString(16)}`;
for (let i = 0; i < 512; i++) {
  const batch = db.batch().put('meta', `${i}`);
  for (let row = 0; row < ROWS_PER_MIB; row++) {
    batch.put(key(i, row), value);
    if (i >= LIVE_MIB) batch.del(key(i - LIVE_MIB, row));
  }
  await batch.write();
  await sleep(20);
}
await sleep(3_000);
const getMib = async () => Math.round((await db.approximateSize('a', 'z')) / 2 ** 20);
console.log(`tables exceed 4 times the rows: ${(await getMib()) > 4 * LIVE_MIB}`);
await db.compactRange('a', 'z');
console.log(`after compactRange: ${await getMib()} MiB`);
await db.close();
JS
seen=$(node finding.mjs)
echo "$seen"
expected='tables exceed 4 times the rows: true
after compactRange: 32 MiB'
[ "$seen" = "$expected" ] || { echo 'this has changed' >&2; exit 1; }
