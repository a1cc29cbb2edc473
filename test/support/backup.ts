/**
 * Test fixtures for backups: a sample state, and the backup blocks that a member would stream for
 * it.
 */
import { encodeBackupHead, encodeRows } from '../../src/codec/checkpoint.js';
import { firstHistory } from '../../src/model/cluster-epoch.js';
import { asClusterId, asMemberId, asTerm } from '../../src/model/ids.js';
import type { CheckpointRow } from '../../src/model/raft-log.js';
import { create, Driver, register } from './state/driver.js';

export const LINEAGE = asClusterId('c'.repeat(32));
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
export function drivenState(): Driver {
  const driver = new Driver();
  const [one, other] = [driver.open({ secret: 1 }), driver.open({ secret: 2 })];
  const asking = (session: number, seq: number) => ({ session, epoch: 1, seq });
  driver.ask(register('web', 'a', { port: 1 }), asking(one, 1));
  driver.ask(register('web', 'b', { port: 2 }), asking(one, 2));
  driver.ask(register('api', 'a', { port: 3 }), asking(other, 1));
  driver.open({ secret: 3 });
  driver.ask(create('/locks'));
  driver.ask(create('/locks/one', { nodeKind: 'ephemeral' }), asking(other, 2));
  for (let i = 0; i < 20; i++) driver.ask(create(`/n${i}`));
  return driver;
}

export async function* blocksOf(
  { tree, time }: Driver,
  formatVersion = 1,
): AsyncGenerator<Uint8Array> {
  const dirty = tree.takeDirty();
  const rows = dirty
    .next(100_000)!
    .puts.map(({ key, value }): CheckpointRow => [key, value])
    .sort(([a], [b]) => Buffer.compare(a, b));
  const configuration = { voters: VOTERS, learners: [] };
  const snapshot = { index: tree.revision, term: asTerm(3), configuration };
  const meta = { snapshot, digest: dirty.digest, time, formatVersion };
  const whose = { cluster: 'shop', history: firstHistory(LINEAGE), member: 'r2', takenMs: time };
  yield encodeBackupHead({ ...whose, meta });
  for (let i = 0; i < rows.length; i += ROWS_IN_BLOCK)
    yield encodeRows(rows.slice(i, i + ROWS_IN_BLOCK));
}
