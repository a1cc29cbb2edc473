/**
 * Checks that the demo log reports every server, even one that registers before the watch starts.
 */
import { expect, test } from 'vitest';
import { logInstanceEvents } from '../../../../src/cli/demo/demo.js';
import type { Instance, InstanceEvent } from '../../../../src/client/index.js';

test('the demo logs exactly one join for a server that registered before its watch started', async () => {
  const instance = { service: 'web', id: 'red', address: '127.0.0.1', port: 80 } as Instance;
  const snapshot = { type: 'snapshot', instances: [instance], revision: 7, time: 0, resync: false };
  async function* events() {
    yield snapshot as unknown as InstanceEvent;
    yield { ...snapshot, resync: true } as unknown as InstanceEvent;
  }
  const lines: string[] = [];
  const print = (line: string) => void lines.push(line);
  await logInstanceEvents({ events: events(), stepTime: () => undefined, print });
  expect(lines).toHaveLength(1);
  expect(lines[0]).toMatch(/join {3}web\/red {3}127\.0\.0\.1:80 +rev 7/);
});
