/**
 * Tests how the recorded history is split when a new cluster replaces an old one at the same
 * address: every observation is assigned to a cluster, and none is lost.
 */
import { expect, it } from 'vitest';
import { ANY_VERSION } from '../../../../../src/common/model/command.js';
import { asRevision } from '../../../../../src/common/model/id-types.js';
import { sliceHistoryForEra } from '../../../../sim/checkers/eras.js';
import type { GroundTruth, RecordedResult } from '../../../../sim/checkers/history.js';
import { Recorder } from '../../../../sim/checkers/recorder.js';

const TRUTH: GroundTruth = { from: 0, to: 9, base: [], batches: [], entries: [], final: [] };
const REQUEST = {
  type: 'change',
  body: { kind: 'delete', path: '/a', version: ANY_VERSION },
} as const;
const DONE: RecordedResult = { type: 'outcome', outcome: { type: 'deleted' }, revision: 3 };
const FAILED: RecordedResult = { type: 'failure', code: 'OVERLOADED', outcome: 'not-applied' };

/** Creates a recorded client that switches from the old cluster to the new one on demand. */
function createRecordedClient() {
  let [nowMs, epoch] = [0, 'old'];
  const recorder = new Recorder(() => ++nowMs);
  const client = recorder.client('c', () => epoch);
  const splitHistory = () => {
    const all = recorder.history(TRUTH, 50);
    const old = sliceHistoryForEra({ history: 'old', truth: TRUTH, endedMs: 100 }, all);
    return {
      old,
      new: sliceHistoryForEra({ history: 'new', truth: TRUTH, endedMs: undefined }, all),
    };
  };
  const switchCluster = () => {
    [nowMs, epoch] = [100, 'new'];
  };
  return { client, seen: splitHistory, switchCluster };
}

it('a call that starts in the old cluster and completes in the new one is checked against both', () => {
  const { client, seen, switchCluster } = createRecordedClient();
  const begin = () => client.begin(REQUEST, { session: 0, seq: 0, timeoutMs: 1_000 });
  begin().end(DONE);
  const [succeeded, failed] = [begin(), begin()];
  begin();
  switchCluster();
  succeeded.end(DONE);
  failed.end(FAILED);
  const resultsIn = (era: 'old' | 'new') =>
    seen()[era].operations.map((operation) => operation.result);
  const unknown = { type: 'failure', code: 'WRONG_CLUSTER', outcome: 'unknown' };
  expect(resultsIn('old')).toEqual([DONE, undefined, unknown, FAILED]);
  expect(resultsIn('new')).toEqual([DONE, FAILED, undefined]);
});

it('the history recorder starts a new watch record when a watch is resynced by a replacement cluster', () => {
  const { client, seen, switchCluster } = createRecordedClient();
  const watch = client.watch({ session: 0, path: '/a', scope: 'node', start: 'snapshot' });
  watch.snapshot({ revision: 7, nodes: [], resync: false, clusterEpoch: 'old' });
  switchCluster();
  // These events came from the old cluster, but the client reads them only after the switch.
  watch.events({ revision: asRevision(8), events: [] });
  watch.snapshot({ revision: 2, nodes: [], resync: true, clusterEpoch: 'new' });
  watch.bookmark(3);
  const types = (era: 'old' | 'new') =>
    seen()[era].watches.map(({ start, items }) => [start, ...items.map(({ type }) => type)]);
  expect(types('old')).toEqual([['snapshot', 'snapshot', 'events']]);
  expect(types('new')).toEqual([['now', 'snapshot', 'bookmark']]);
});

it('a session end reported by the new cluster is not attributed to the old cluster', () => {
  const { client, seen, switchCluster } = createRecordedClient();
  const sessionOptions = { session: 5, timeoutMs: 1_000, graceMs: 0 };
  const [first, second] = [
    client.session(sessionOptions, 1),
    client.session({ ...sessionOptions, session: 6 }, 1),
  ];
  first.recordEndNotification('revoked');
  switchCluster();
  second.recordEndNotification('expired');
  client.session(sessionOptions, 101);
  const { old, new: other } = seen();
  expect(old.sessions.map(({ endNotice }) => endNotice?.cause)).toEqual(['revoked', undefined]);
  expect(old).toMatchObject({ endMs: 100, healedMs: undefined });
  expect(other.sessions).toHaveLength(1);
});
