/**
 * Creates a state directory with several LevelDB tables. For each seed it corrupts one file of a
 * copy, opens the copy as a starting member would, and reads all of it. It prints what was
 * corrupted and then the result: `damage`, `mismatch`, `whole`, `older`, or any error that startup
 * does not expect.
 */
import { createHash } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Random } from '../../../src/lib/environment.js';
import { createLevelDatabases } from '../../../src/storage/level-state-database.js';
import { type Row, StateDamage, type StateDatabase } from '../../../src/storage/state-database.js';
import { metaAt } from '../contract/state-database.js';
import { type Mutation, mutate } from '../storage/mutations.js';
import { createRandom } from '../storage/wal-support.js';

/**
 * The first three checkpoints are flushed to tables; the last stays in LevelDB's write-ahead log.
 */
const CHECKPOINTS = 4;
const ROWS_EACH = 150;
/** Size of the key space, small enough that the tables overlap. */
const KEYS = 400;
const NAME = 'state-1';

async function make(folder: string): Promise<void> {
  const random = createRandom(1);
  const state = await createLevelDatabases(folder).open(NAME, 'create');
  const all = new Map<string, Row>();
  for (let index = 1; index <= CHECKPOINTS; index++) {
    const puts = new Map<string, Row>();
    while (puts.size < ROWS_EACH) {
      const row = drawRow(random);
      puts.set(String(row[0]), row);
    }
    for (const [key, row] of puts) all.set(key, row);
    const rows = [...all.values()].sort(([a], [b]) => Buffer.compare(a, b));
    const meta = metaAt(index, digestOf(rows));
    await state.write([{ puts: [...puts.values()], deletes: [] }], { durable: true, meta });
    if (index < CHECKPOINTS) await state.settle();
  }
  await state.close();
}

function drawRow(random: Random): Row {
  const key = Buffer.from(`/services/number-${random.below(KEYS)}`);
  return [key, Buffer.from(`10.0.0.${random.below(256)}:8080 `.repeat(1 + random.below(8)))];
}

function digestOf(rows: readonly Row[]): string {
  const hash = createHash('sha256');
  for (const [key, value] of rows)
    hash.update(`${key.length} ${value.length} `).update(key).update(value);
  return hash.digest('hex');
}

/**
 * Corrupts one file: in half the cases by a bit flip that only a checksum can detect, otherwise by
 * any mutation of any file.
 */
function damage(path: string, random: Random): string {
  const files = readdirSync(path).sort();
  const sorted = files.filter((name) => /^MANIFEST|\.ldb$/.test(name));
  const isAim = random.below(2) === 0;
  const name = isAim ? draw(sorted, random) : draw(files, random);
  const bytes = readFileSync(join(path, name));
  const { name: what, bytes: after } = isAim ? flipNearEnd(bytes, random) : mutate(bytes, random);
  if (after === undefined) rmSync(join(path, name));
  else writeFileSync(join(path, name), after);
  return `${name}: ${what}`;
}

/** Flips one bit in the table footer, in the index before it, or anywhere in the file. */
function flipNearEnd(bytes: Uint8Array, random: Random): Mutation {
  const reach = Math.min(bytes.length, draw([48, 600, bytes.length], random));
  const at = bytes.length - 1 - random.below(reach);
  const bit = random.below(8);
  bytes[at]! ^= 1 << bit;
  return { name: `bit ${bit} at ${at} of ${bytes.length}`, bytes };
}

function draw<T>(from: readonly T[], random: Random): T {
  return from[random.below(from.length)]!;
}

async function outcome(folder: string): Promise<string> {
  let state: StateDatabase | undefined;
  try {
    state = await createLevelDatabases(folder).open(NAME, 'existing');
    const { meta, close } = await state.view();
    await close();
    const rows: Row[] = [];
    for await (const slice of state.rows()) rows.push(...slice);
    if (meta === undefined || digestOf(rows) !== meta.digest) return 'mismatch';
    return meta.snapshot.index === CHECKPOINTS ? 'whole' : 'older';
  } catch (error) {
    return error instanceof StateDamage ? 'damage' : String(error);
  } finally {
    await state?.close();
  }
}

const [parent, ...seeds] = process.argv.slice(2) as [string, string, string];
const [from, to] = seeds.map(Number) as [number, number];
const template = join(parent, 'whole');
const folder = join(parent, 'damaged');
await make(template);
console.log(`files ${readdirSync(join(template, NAME)).join(' ')}`);
for (let seed = from; seed < to; seed++) {
  cpSync(template, folder, { recursive: true });
  console.log(`seed ${seed}, ${damage(join(folder, NAME), createRandom(seed))}`);
  console.log(await outcome(folder));
  rmSync(folder, { recursive: true });
}
console.log(`megabytes ${Math.round(process.resourceUsage().maxRSS / 1024)}`);
