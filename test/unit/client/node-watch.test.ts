/**
 * Tests how a registration interprets changes to its own catalog node, including a node at the same
 * path in a different cluster.
 */
import { expect, test } from 'vitest';
import type { TreeWatch } from '../../../src/client/core/watch.js';
import { InstanceNodeWatch } from '../../../src/client/registration/node-watch.js';
import type { Instance } from '../../../src/common/model/instance.js';
import { mentioning } from '../../support/assertions/errors.js';
import { node, snapshot } from '../../support/client/service-cache-setup.js';

const OWN_INCARNATION = 5;

/**
 * Starts watching the node of an instance that is registered in the cluster `ours`. The test feeds
 * the watch by hand.
 */
function watchRegistration(port = 80) {
  const startedWatches: TreeWatch[] = [];
  const deps = {
    clusterEpoch: 'ours.1',
    startWatch: (watch: TreeWatch) => void startedWatches.push(watch),
    stopWatch: () => undefined,
    checkStaleness: () => undefined,
  };
  const callbackLog: string[] = [];
  const instance = {
    service: 's',
    id: 'a',
    incarnation: OWN_INCARNATION,
    address: '127.0.0.1',
    port,
  } as Instance;
  const registered = { instance, revision: OWN_INCARNATION, clusterEpoch: deps.clusterEpoch };
  const nodeWatch = new InstanceNodeWatch(deps, registered, {
    onChanged: ({ revision }) => callbackLog.push(`changed ${revision}`),
    onMissing: () => callbackLog.push('missing'),
    onReplaced: ({ code, message }) => callbackLog.push(code, message),
    onDeregistered: () => callbackLog.push('DEREGISTERED'),
  });
  const deliverSnapshot = (incarnation: number) => {
    const wireNode = node('a');
    const stat = { ...wireNode.stat!, incarnation, modifyRevision: incarnation };
    startedWatches.at(-1)!.receive(snapshot(incarnation, [{ ...wireNode, stat }]));
  };
  return { deps, own: nodeWatch, callbackLog, deliverSnapshot };
}

test('a registration ends with REPLACED when another registration takes its instance ID', () => {
  const { callbackLog, deliverSnapshot } = watchRegistration();
  deliverSnapshot(OWN_INCARNATION);
  deliverSnapshot(OWN_INCARNATION + 2);
  expect(callbackLog).toEqual([`changed ${OWN_INCARNATION}`, 'REPLACED', expect.any(String)]);
});

test.each([97, 98])(
  'the REPLACED error names the new holder of the ID, and says whether it has the same address as this server on port %i',
  (port) => {
    const { callbackLog, deliverSnapshot } = watchRegistration(port);
    deliverSnapshot(OWN_INCARNATION + 2);
    expect(callbackLog).toEqual(['REPLACED', mentioning('http://127.0.0.1:97')]);
    expect(callbackLog[1]).toMatchSnapshot();
  },
);

test.each([OWN_INCARNATION, OWN_INCARNATION + 2])(
  'a registration never mistakes a node at the same path in a different cluster for its own, even with incarnation %i',
  (incarnation) => {
    const { deps, callbackLog, deliverSnapshot } = watchRegistration();
    deliverSnapshot(OWN_INCARNATION);
    deps.clusterEpoch = 'other.1';
    deliverSnapshot(incarnation);
    expect(callbackLog).toEqual([`changed ${OWN_INCARNATION}`, 'missing']);
  },
);
