/**
 * Creates a state directory with several LevelDB tables. For each seed it corrupts one file of a
 * copy, opens the copy as a starting member would, and reads all of it. It prints what was
 * corrupted and then the result: `damage`, `mismatch`, `whole`, `older`, or any error that startup
 * does not expect.
 */
import { createHash } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Random } from '../../../src/common/lib/environment.js';
import { createLevelDatabases } from '../../../src/server/storage/level-state-database.js';
import {
  type Row,
  StateDamage,
  type StateDatabase,
} from '../../../src/server/storage/state-database.js';
import { createMeta } from '../contract/state-database.js';
import { type Mutation, mutate } from '../storage/mutations.js';
import { createRandom } from '../storage/wal-support.js';

/**
 * The first three checkpoints are flushed to tables; the last stays in LevelDB's write-ahead log.
 */
const CHECKPOINTS = 4;
const ROWS_PER_CHECKPOINT = 150;
/** Size of the key space, small enough that the tables overlap. */
const KEYS = 400;
const NAME = 'state-1';

async function createStateDirectory(dir: string): Promise<void> {
  const random = createRandom(1);
  const state = await createLevelDatabases(dir).open(NAME, 'create');
  const allRows = new Map<string, Row>();
  for (let index = 1; index <= CHECKPOINTS; index++) {
    const puts = new Map<string, Row>();
    while (puts.size < ROWS_PER_CHECKPOINT) {
      const row = randomRow(random);
      puts.set(String(row[0]), row);
    }
    for (const [key, row] of puts) allRows.set(key, row);
    const rows = [...allRows.values()].sort(([a], [b]) => Buffer.compare(a, b));
    const meta = createMeta(index, computeDigest(rows));
    await state.write([{ puts: [...puts.values()], deletes: [] }], { durable: true, meta });
    if (index < CHECKPOINTS) await state.settle();
  }
  await state.close();
}

function randomRow(random: Random): Row {
  const key = Buffer.from(`/services/number-${random.below(KEYS)}`);
  return [key, Buffer.from(`10.0.0.${random.below(256)}:8080 `.repeat(1 + random.below(8)))];
}

function computeDigest(rows: readonly Row[]): string {
  const hash = createHash('sha256');
  for (const [key, value] of rows)
    hash.update(`${key.length} ${value.length} `).update(key).update(value);
  return hash.digest('hex');
}

/**
 * Corrupts one file: in half the cases by a bit flip that only a checksum can detect, otherwise by
 * any mutation of any file.
 */
function corruptFile(path: string, random: Random): string {
  const files = readdirSync(path).sort();
  const checksummedFiles = files.filter((name) => /^MANIFEST|\.ldb$/.test(name));
  const isTargeted = random.below(2) === 0;
  const name = isTargeted ? pickRandom(checksummedFiles, random) : pickRandom(files, random);
  const bytes = readFileSync(join(path, name));
  const { name: description, bytes: mutatedBytes } = isTargeted
    ? flipNearEnd(bytes, random)
    : mutate(bytes, random);
  if (mutatedBytes === undefined) rmSync(join(path, name));
  else writeFileSync(join(path, name), mutatedBytes);
  return `${name}: ${description}`;
}

/** Flips one bit in the table footer, in the index before it, or anywhere in the file. */
function flipNearEnd(bytes: Uint8Array, random: Random): Mutation {
  const tailLength = Math.min(bytes.length, pickRandom([48, 600, bytes.length], random));
  const offset = bytes.length - 1 - random.below(tailLength);
  const bit = random.below(8);
  bytes[offset]! ^= 1 << bit;
  return { name: `bit ${bit} at ${offset} of ${bytes.length}`, bytes };
}

function pickRandom<T>(items: readonly T[], random: Random): T {
  return items[random.below(items.length)]!;
}

async function readAndClassify(dir: string): Promise<string> {
  let state: StateDatabase | undefined;
  try {
    state = await createLevelDatabases(dir).open(NAME, 'existing');
    const { meta, close } = await state.view();
    await close();
    const rows: Row[] = [];
    for await (const slice of state.rows()) rows.push(...slice);
    if (meta === undefined || computeDigest(rows) !== meta.digest) return 'mismatch';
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
const dir = join(parent, 'damaged');
await createStateDirectory(template);
console.log(`files ${readdirSync(join(template, NAME)).join(' ')}`);
for (let seed = from; seed < to; seed++) {
  cpSync(template, dir, { recursive: true });
  console.log(`seed ${seed}, ${corruptFile(join(dir, NAME), createRandom(seed))}`);
  console.log(await readAndClassify(dir));
  rmSync(dir, { recursive: true });
}
console.log(`megabytes ${Math.round(process.resourceUsage().maxRSS / 1024)}`);
