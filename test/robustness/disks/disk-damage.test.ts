/**
 * Tests how a starting member handles each kind of file damage. It truncates a partly written last
 * log record, fetches damaged data again from the other members before it serves, and refuses to
 * start if its record of its Raft vote may be lost. No acknowledged write is ever lost.
 */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { exitMessage, logEvents } from '../../support/assertions/process-output.js';
import { ProcessCluster, type TestMember } from '../../support/clusters/processes.js';
import {
  editFile,
  findFrameOffsets,
  listLogSegments,
  SECTOR_BYTES,
  snapshotDirectory,
  truncateFile,
  usedBytes,
} from '../../support/fault-injection/byte-editor.js';
import {
  type ClusterUnderLoad,
  expectNoWritesLost,
  findMemberByRole,
  startLoadOn,
  waitForExit,
  waitForWrites,
} from '../../support/fault-injection/cluster-under-load.js';

let cluster: ProcessCluster;
let closeCluster: (() => Promise<void>) | undefined;
let fixture: ClusterUnderLoad;
let victim: TestMember;

beforeAll(async () => {
  cluster = await ProcessCluster.start({
    onEnd: (cleanup) => {
      closeCluster = cleanup;
    },
  });
  victim = await findMemberByRole(cluster, 'follower');
});

afterAll(() => closeCluster?.());

/**
 * Kills the follower under test (`victim`) during a write load, applies `damage` to its data
 * directory and restarts it. Returns a function that restores the undamaged files.
 */
async function killAndDamage(
  parent: string,
  damage: (dataDir: string) => void,
): Promise<() => void> {
  await cluster.untilReady(victim.name);
  fixture = await startLoadOn(cluster, { bytes: 1_000, parent });
  await waitForWrites(fixture.load, 60);
  await cluster.kill(victim.name);
  await fixture.load.stop();
  const restore = snapshotDirectory(victim.dataDir);
  damage(victim.dataDir);
  cluster.start(victim.name);
  return restore;
}

type TornWriteCase = readonly [where: string, sector: number, form: 'short' | 'zeroed'];

/**
 * Each case simulates a torn write by cutting off or zeroing the log, starting at one disk sector
 * of the last record that spans several sectors. `sector` is the index of that sector within the
 * record; a negative index counts from the record's end.
 */
test.each<TornWriteCase>([
  ['behind its first sector', 1, 'zeroed'],
  ['before its last sector', -1, 'short'],
  ['behind its first sector', 1, 'short'],
  ['before its last sector', -1, 'zeroed'],
])(
  'C9: no write is lost when the last log record is torn %s (sector %i, %s)',
  async (...testCase) => {
    const [, sector, form] = testCase;
    await killAndDamage(`/torn-${sector}-${form}`, (dataDir) => {
      const last = listLogSegments(dataDir).at(-1)!;
      const offset = sectorOfLastRecord(readFileSync(last), sector);
      if (form === 'short') truncateFile(last, offset);
      else editFile(last, (contents) => contents.fill(0, offset));
    });
    await cluster.untilReady(victim.name);
    expect(logEvents(cluster.member(victim.name).log)).toContain('log.truncated');
    await expectNoWritesLost(fixture);
  },
  60_000,
);

const HEADER_BYTES = 84;

function sectorOfLastRecord(bytes: Buffer, sector: number): number {
  const lengthAt = (offset: number) => HEADER_BYTES + bytes.readUInt32LE(offset + 16);
  const recordStart = findFrameOffsets(bytes).findLast(
    (offset) => lengthAt(offset) > 2 * SECTOR_BYTES,
  )!;
  const sectors = Math.ceil(lengthAt(recordStart) / SECTOR_BYTES);
  return recordStart + SECTOR_BYTES * (sector > 0 ? sector : sectors + sector);
}

type DamageCase = readonly [what: string, damage: (dataDir: string) => void];

test.each<DamageCase>([
  ['every record behind the first overwritten', (dir) => overwrite(listLogSegments(dir).at(-1)!)],
  ['the identity cut in half', (dir) => truncateFile(join(dir, 'identity.json'), 100)],
  ['the first record of the log zeroed', (dir) => zeroFirst(listLogSegments(dir))],
  ['the log removed', (dir) => listLogSegments(dir).forEach((file) => void rmSync(file))],
])(
  'C12: a member refuses to start and reports CORRUPT when its data directory is damaged: %s',
  async (description, damage) => {
    const restore = await killAndDamage(`/${description.replaceAll(' ', '-')}`, damage);
    const { code, log } = await waitForExit(cluster, victim.name);
    expect(code).toBe(1);
    expect(exitMessage(log)).toContain('CORRUPT');
    restore();
    cluster.start(victim.name);
    await cluster.untilReady(victim.name);
    await expectNoWritesLost(fixture);
  },
  60_000,
);

function overwrite(file: string): void {
  editFile(file, (bytes) => bytes.fill(0xff, SECTOR_BYTES, usedBytes(bytes)));
}

function zeroFirst(files: readonly string[]): void {
  for (const file of files) editFile(file, (bytes) => bytes.fill(0, 0, SECTOR_BYTES));
}
