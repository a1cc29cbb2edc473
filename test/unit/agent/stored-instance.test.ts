/** Tests what an agent's stored instance keeps across a restart and across a reboot. */
import { expect, test } from 'vitest';
import { fromDefinition, recordResult } from '../../../src/agent/registry/instance-record.js';
import {
  fromStoredInstance,
  toStoredInstance,
} from '../../../src/agent/registry/stored-instance.js';
import { FIELD_DEFAULTS } from '../../../src/common/model/instance.js';

const definition = { ttlMs: 1_000, deregisterAfterMs: 0, protocolData: '' };
const service = {
  file: 'web.yaml',
  spec: { ...FIELD_DEFAULTS, service: 'web', id: 'a', port: 80 },
  checks: [{ id: 'beat', kind: 'ttl', status: 'critical', output: '', definition }],
} as const;
const passing = recordResult(
  fromDefinition(service, undefined, { incarnation: 1, time: 1 }),
  { checkId: 'beat', result: { status: 'passing', output: 'ok' } },
  2,
);
const stored = JSON.parse(JSON.stringify(toStoredInstance(passing, 'boot1')));

test('a stored instance is unchanged after a restart', () => {
  expect(fromStoredInstance(stored, { bootId: 'boot1', time: 3 })).toEqual(passing);
});

test('after a reboot, a stored check is critical and keeps its definition', () => {
  const { extension } = fromStoredInstance(stored, { bootId: 'boot2', time: 3 });
  expect(extension.health.checks).toMatchObject([{ id: 'beat', status: 'critical', since: 3 }]);
  expect(extension.definitions.get('beat')).toEqual(definition);
});
