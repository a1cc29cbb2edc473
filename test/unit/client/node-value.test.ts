/** Tests when a watched value confirms with a quorum read that its node is absent. */
import { expect, test } from 'vitest';
import { NOOP_LOGGER } from '../../../src/client/core/log.js';
import { TreeWatch } from '../../../src/client/core/watch.js';
import { NodeValue, type NodeValueDeps } from '../../../src/client/node-value.js';
import { RollcallError } from '../../../src/common/model/errors.js';
import { snapshot } from '../../support/client/service-cache-setup.js';
import { settle, TestTime } from '../../support/client/test-time.js';

test('the read that confirms an absent node is not retried until the watch has a leader again', async () => {
  const time = new TestTime();
  const ignore = () => undefined;
  const calls = { clusterEpoch: '', startWatch: ignore, stopWatch: ignore, checkStaleness: ignore };
  const watch = new TreeWatch(calls, '/flag', { scope: 'node' });
  let [readCount, hasLeader] = [0, false];
  const deps: NodeValueDeps = {
    time,
    log: NOOP_LOGGER,
    watch: () => watch,
    read: async () => {
      readCount++;
      if (!hasLeader) throw new RollcallError('UNAVAILABLE', 'no leader');
      return undefined;
    },
    createTimeoutError: (message) => new RollcallError('TIMEOUT', message),
  };
  const value = new NodeValue(deps, '/flag', {});

  watch.receive(snapshot(5, []));
  watch.markStale(2_000);
  await settle();
  await time.advance(10_000);
  expect(readCount).toBe(1);

  hasLeader = true;
  watch.confirm(8);
  await settle();
  expect([value.state, readCount]).toEqual(['CONFIRMED_EMPTY', 2]);
});
