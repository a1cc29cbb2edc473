/** Tests the progress that a member reports while it fetches a snapshot from another member. */
import { expect, test } from 'vitest';
import { encodeCheckpointMeta, encodeRows } from '../../../src/codec/checkpoint.js';
import { RollcallError } from '../../../src/model/errors.js';
import { asIndex, asTerm } from '../../../src/model/id-types.js';
import {
  CheckpointInstaller,
  type InstallerOptions,
} from '../../../src/server/replica/startup-recovery.js';
import { DEFAULT_TUNING } from '../../../src/server/tuning-parameters.js';
import type { CheckpointChunk } from '../../../src/transport/transport.js';
import { memberId } from '../../support/contract/transport.js';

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
  await expect(installer.install(installRequest)).rejects.toThrow('enough seen');
  expect(progress).toEqual([rows.length, 2 * rows.length]);
});
