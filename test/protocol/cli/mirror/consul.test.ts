/** Tests that the mirror interprets Consul's instance data the way that Consul users intend it. */
import { expect, test } from 'vitest';
import {
  ConsulSource,
  fromConsulEntry,
} from '../../../../src/cli/commands/mirror/consul-source.js';
import { startHttpServer } from '../../../support/cli/check/servers.js';

const NODE = { Node: 'n1', Address: '10.0.0.1' };
const SERVICE = { ID: 'web/1', Service: 'web', Address: '', Port: 8080 };

test('a Consul instance without its own address is mirrored with the address of its node', () => {
  const instance = fromConsulEntry({
    Node: NODE,
    Service: { ...SERVICE, Tags: null },
    Checks: null,
  });
  expect(instance).toMatchObject({
    service: 'web',
    id: 'web%2F1@n1',
    address: '10.0.0.1',
    port: 8080,
    state: 'UP',
    weight: 100,
    zone: '',
  });
});

test('a mirrored Consul instance keeps its tags, weight and zone, and is DOWN if any check is critical', () => {
  const serviceFields = {
    Tags: ['version=2', 'canary'],
    Meta: { zone: 'a' },
    Weights: { Passing: 3, Warning: 1 },
  };
  const Checks = [
    { CheckID: 'a', Status: 'passing' },
    { CheckID: 'b', Status: 'critical' },
  ];
  const instance = fromConsulEntry({
    Node: NODE,
    Service: { ...SERVICE, ...serviceFields },
    Checks,
  });
  expect(instance).toMatchObject({
    state: 'DOWN',
    weight: 300,
    zone: 'a',
    tags: { version: '2', canary: '', zone: 'a' },
  });
});

test('of more checks than an instance may have, the worst valid ones are mirrored with bounded output', () => {
  const passing = Array.from({ length: 20 }, (_, i) => ({ CheckID: `c${i}`, Status: 'passing' }));
  const Checks = [
    ...passing,
    { CheckID: 'x'.repeat(600), Status: 'critical' },
    { CheckID: 'disk', Status: 'warning', Type: 'script', Output: 'x'.repeat(9_000) },
    { CheckID: '_node_maintenance', Status: 'critical', Notes: 'upgrade' },
  ];
  const { checks = [] } = fromConsulEntry({ Node: NODE, Service: SERVICE, Checks });
  expect(checks).toHaveLength(16);
  expect(checks.slice(0, 2)).toEqual([
    { id: '_node_maintenance', kind: 'custom', status: 'critical', output: 'upgrade' },
    { id: 'disk', kind: 'custom', status: 'warning', output: expect.stringMatching(/^.{4096}$/) },
  ]);
});

test('the Consul mirror aborts a response whose body never ends', async () => {
  const filler = Buffer.alloc(1024 * 1024, ' ');
  const port = await startHttpServer((_, response) => {
    const writeForever = (): unknown => response.write(filler, (error) => !error && writeForever());
    writeForever();
  });
  const source = new ConsulSource(`127.0.0.1:${port}`, {});
  const lists = source.watch(new AbortController().signal);
  await expect(lists.next()).rejects.toThrowErrorMatchingInlineSnapshot(
    `[Error: its response exceeds the size limit]`,
  );
});

test('a timed-out instance that Rollcall\'s Consul API reports as passing with the note "suspect" is mirrored as DOWN', () => {
  const Checks = [{ CheckID: 'a', Status: 'passing', Notes: 'suspect' }];
  expect(fromConsulEntry({ Node: NODE, Service: SERVICE, Checks }).state).toBe('DOWN');
});

test.for([{ Meta: { secure: 'true' } }, { Tags: ['secure=true'] }])(
  'an instance with %j is mirrored as https',
  (fields) => {
    expect(fromConsulEntry({ Node: NODE, Service: { ...SERVICE, ...fields } }).protocol).toBe(
      'https',
    );
  },
);
