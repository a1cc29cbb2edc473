/** Tests how a member receives a snapshot from another member. */
import { expect, test } from 'vitest';
import { encodeCheckpointMeta, encodeRows } from '../../../../src/common/codec/checkpoint.js';
import { RollcallError } from '../../../../src/common/model/errors.js';
import { asIndex, asTerm } from '../../../../src/common/model/id-types.js';
import type { CheckpointRow } from '../../../../src/common/model/raft-log.js';
import {
  CheckpointInstaller,
  type InstallerOptions,
} from '../../../../src/server/member/replica/checkpoint-installer.js';
import { DEFAULT_TUNING } from '../../../../src/server/member/tuning-parameters.js';
import type {
  CheckpointChunk,
  CheckpointRequest,
} from '../../../../src/server/transport/transport.js';
import { memberId } from '../../../support/contract/transport.js';

const SNAPSHOT = {
  index: asIndex(9),
  term: asTerm(2),
  configuration: { voters: [], learners: [] },
};
const META = { snapshot: SNAPSHOT, digest: '', time: 0, formatVersion: 1 };

test('the snapshot installer reports how many bytes it has received so far', async () => {
  const rows = encodeRows([[Uint8Array.of(1), new Uint8Array(1_000)]]);
  const progress: number[] = [];
  async function* fetchCheckpoint(): AsyncGenerator<CheckpointChunk> {
    yield { meta: encodeCheckpointMeta(META), rows, done: false };
    progress.push(installer.receivedBytes);
    yield { rows, done: false };
    progress.push(installer.receivedBytes);
    throw new RollcallError('CORRUPT', 'enough seen');
  }
  const install = { add: async () => {}, abort: async () => {} };
  const installer = new CheckpointInstaller({
    transport: { fetchCheckpoint },
    store: { beginInstall: async () => install },
    tuning: DEFAULT_TUNING,
    clock: { every: () => () => {} },
  } as unknown as InstallerOptions);
  expect(installer.receivedBytes).toBe(0);
  const installRequest = { from: memberId('b'), snapshot: SNAPSHOT };
  await expect(installer.install(installRequest, () => true)).rejects.toThrow('enough seen');
  expect(progress).toEqual([rows.length, 2 * rows.length]);
});

test('the installer joins fragments, and discards those of an interrupted batch', async () => {
  const toRow = (key: number) => [Uint8Array.of(key), new Uint8Array(100).fill(key)] as const;
  const [first, second] = [encodeRows([toRow(1)]), encodeRows([toRow(2)])];
  async function* fetchCheckpoint(
    _from: unknown,
    { afterKey }: CheckpointRequest,
  ): AsyncGenerator<CheckpointChunk> {
    if (afterKey === undefined)
      yield { meta: encodeCheckpointMeta(META), rows: first, done: false };
    yield { rows: second.subarray(0, 50), partial: true, done: false };
    if (afterKey === undefined) throw new RollcallError('UNAVAILABLE', 'connection lost');
    yield { rows: second.subarray(50), done: false };
    throw new RollcallError('CORRUPT', 'enough seen');
  }
  const added: number[][] = [];
  const add = async (rows: CheckpointRow[]) =>
    void added.push(...rows.map(([key, value]) => [key[0]!, value.length, value.at(-1)!]));
  const installer = new CheckpointInstaller({
    transport: { fetchCheckpoint },
    store: { beginInstall: async () => ({ add, abort: async () => {} }) },
    tuning: DEFAULT_TUNING,
    clock: { every: () => () => {} },
  } as unknown as InstallerOptions);
  const installRequest = { from: memberId('b'), snapshot: SNAPSHOT };
  await expect(installer.install(installRequest, () => true)).rejects.toThrow('enough seen');
  expect(added).toEqual([
    [1, 100, 1],
    [2, 100, 2],
  ]);
});

/** Creates an installer whose timers all expire at once, and records their delays. */
function createInstaller(transport: object) {
  const delaysMs: number[] = [];
  const every = (ms: number, run: () => void) => {
    const timer = setImmediate(() => {
      delaysMs.push(ms);
      run();
    });
    return () => clearImmediate(timer);
  };
  const installer = new CheckpointInstaller({
    transport,
    store: { beginInstall: async () => ({ add: async () => {}, abort: async () => {} }) },
    tuning: DEFAULT_TUNING,
    clock: { every },
  } as unknown as InstallerOptions);
  const install = (isSourceNeeded = true) =>
    installer.install({ from: memberId('b'), snapshot: SNAPSHOT }, () => isSourceNeeded);
  return { install, delaysMs };
}

test.for([
  { outageMs: 30_000, isSourceNeeded: true, result: 'resumed' },
  { outageMs: 90_000, isSourceNeeded: true, result: 'connection lost' },
  { outageMs: 30_000, isSourceNeeded: false, result: 'connection lost' },
])(
  'a transfer outlasts a network outage while its source can still serve it: %o',
  async ({ outageMs, isSourceNeeded, result }) => {
    const isConnected = () => delaysMs.reduce((sum, ms) => sum + ms, 0) >= outageMs;
    async function* fetchCheckpoint(_from: unknown, { afterKey }: CheckpointRequest) {
      const rows = encodeRows([[Uint8Array.of(1), Uint8Array.of(1)]]);
      if (afterKey === undefined) yield { meta: encodeCheckpointMeta(META), rows, done: false };
      if (isConnected()) throw new RollcallError('CORRUPT', 'resumed');
      throw new RollcallError('UNAVAILABLE', 'connection lost');
    }
    const { install, delaysMs } = createInstaller({ fetchCheckpoint, isConnected });
    await expect(install(isSourceNeeded)).rejects.toThrow(result);
  },
);

test('each attempt waits longer for a first chunk that did not arrive in time', async () => {
  async function* fetchCheckpoint() {
    yield await new Promise(() => {});
  }
  const { install, delaysMs } = createInstaller({ fetchCheckpoint });
  for (let i = 0; i < 4; i++) await expect(install()).rejects.toThrow('timed out');
  expect(delaysMs).toEqual([3_000, 6_000, 10_000, 10_000]);
});
