/**
 * Test fixtures for backups: a sample state, and the backup blocks that a member would stream for
 * it.
 */
import { encodeBackupHeader, encodeRows } from '../../../src/common/codec/checkpoint.js';
import { initialEpoch } from '../../../src/common/model/cluster-epoch.js';
import { FIRST_VERSION } from '../../../src/common/model/cluster-version.js';
import { asClusterId, asMemberId, asTerm } from '../../../src/common/model/id-types.js';
import type { CheckpointRow } from '../../../src/common/model/raft-log.js';
import { create, Driver, register } from '../state/driver.js';

export const CLUSTER_ID = asClusterId('c'.repeat(32));
export const VOTERS = ['r1', 'r2', 'r3'].map((name, i) => ({
  id: asMemberId(`000000000000000${i + 1}`),
  name,
  peerAddress: `127.0.0.1:${i + 1}`,
}));
const ROWS_IN_BLOCK = 7;

/**
 * Builds a state with two instances in one session, one instance in another session, a lock, and
 * some plain nodes.
 */
export function createSampleState(): Driver {
  const driver = new Driver();
  const [firstSession, secondSession] = [driver.open({ secret: 1 }), driver.open({ secret: 2 })];
  const inSession = (session: number, seq: number) => ({ session, epoch: 1, seq });
  driver.execute(register('web', 'a', { port: 1 }), inSession(firstSession, 1));
  driver.execute(register('web', 'b', { port: 2 }), inSession(firstSession, 2));
  driver.execute(register('api', 'a', { port: 3 }), inSession(secondSession, 1));
  driver.open({ secret: 3 });
  driver.execute(create('/locks'));
  driver.execute(create('/locks/one', { nodeKind: 'ephemeral' }), inSession(secondSession, 2));
  for (let i = 0; i < 20; i++) driver.execute(create(`/n${i}`));
  return driver;
}

export async function* generateBackupBlocks(
  { tree, time }: Driver,
  formatVersion = FIRST_VERSION,
): AsyncGenerator<Uint8Array> {
  const dirty = tree.takeDirty();
  const rows = dirty
    .next(100_000)!
    .puts.map(({ key, value }): CheckpointRow => [key, value])
    .sort(([a], [b]) => Buffer.compare(a, b));
  const configuration = { voters: VOTERS, learners: [] };
  const snapshot = { index: tree.revision, term: asTerm(3), configuration };
  const meta = { snapshot, digest: dirty.digest, time, formatVersion };
  const backupSource = {
    cluster: 'shop',
    clusterEpoch: initialEpoch(CLUSTER_ID),
    member: 'r2',
    takenMs: time,
  };
  yield encodeBackupHeader({ ...backupSource, meta });
  for (let i = 0; i < rows.length; i += ROWS_IN_BLOCK)
    yield encodeRows(rows.slice(i, i + ROWS_IN_BLOCK));
}
