/**
 * Tests how a registration interprets changes to its own catalog node, including a node at the same
 * path in a different cluster.
 */
import { expect, test } from 'vitest';
import type { TreeWatch } from '../../../src/client/core/watch.js';
import { InstanceNodeWatch } from '../../../src/client/registration/node-watch.js';
import type { Instance } from '../../../src/model/instance.js';
import { node, snapshot } from '../../support/client/known-setup.js';
import { mentioning } from '../../support/errors.js';

const OURS = 5;

/**
 * Starts watching the node of an instance that is registered in the cluster `ours`. The test feeds
 * the watch by hand.
 */
function follow(port = 80) {
  const started: TreeWatch[] = [];
  const host = {
    history: 'ours.1',
    startWatch: (watch: TreeWatch) => void started.push(watch),
    stopWatch: () => undefined,
    checkStaleness: () => undefined,
  };
  const seen: string[] = [];
  const instance = {
    service: 's',
    id: 'a',
    incarnation: OURS,
    address: '127.0.0.1',
    port,
  } as Instance;
  const registered = { instance, revision: OURS, history: host.history };
  const own = new InstanceNodeWatch(host, registered, {
    onChanged: ({ revision }) => seen.push(`changed ${revision}`),
    onMissing: () => seen.push('missing'),
    onReplaced: ({ code, message }) => seen.push(code, message),
    onDeregistered: () => seen.push('DEREGISTERED'),
  });
  const show = (incarnation: number) => {
    const found = node('a');
    const stat = { ...found.stat!, incarnation, modifyRevision: incarnation };
    started.at(-1)!.receive(snapshot(incarnation, [{ ...found, stat }]));
  };
  return { host, own, seen, show };
}

test('a registration ends with REPLACED when another registration takes its instance ID', () => {
  const { seen, show } = follow();
  show(OURS);
  show(OURS + 2);
  expect(seen).toEqual([`changed ${OURS}`, 'REPLACED', expect.any(String)]);
});

test.each([97, 98])(
  'the REPLACED error names the new holder of the ID, and says whether it has the same address as this server on port %i',
  (port) => {
    const { seen, show } = follow(port);
    show(OURS + 2);
    expect(seen).toEqual(['REPLACED', mentioning('http://127.0.0.1:97')]);
    expect(seen[1]).toMatchSnapshot();
  },
);

test.each([OURS, OURS + 2])(
  'a node in a different cluster is never treated as the own registration, even with incarnation %i',
  (incarnation) => {
    const { host, seen, show } = follow();
    show(OURS);
    host.history = 'other.1';
    show(incarnation);
    expect(seen).toEqual([`changed ${OURS}`, 'missing']);
  },
);
