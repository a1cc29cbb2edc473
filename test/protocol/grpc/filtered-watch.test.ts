/**
 * Tests filtered watches: a client receives events only for the instances that match its filter,
 * and misses none of them.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { StreamItem } from '../../../src/gen/index.js';
import { services } from '../../../src/rpc/definitions.js';
import { connect } from '../../support/client.js';
import { eventually, Harness } from '../../support/protocols/grpc/harness.js';

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start();
});
afterAll(() => harness.stop());

const { Catalog } = services;

function register(service: string, id: string, zone: string) {
  const spec = { service, id, port: 1, zone, static: true, takeover: true };
  return harness.call(Catalog.Register, spec);
}

function deregister(service: string, id: string) {
  return harness.call(Catalog.Deregister, { service, id });
}

it('a filtered watch omits instances until they match; an unfiltered watch with the same ID returns all', async () => {
  const service = 'w1';
  for (const [id, zone] of ['aa', 'bb', 'cb']) await register(service, id!, zone!);
  const talk = harness.stream();
  const watch = { path: `/services/${service}`, scope: 1, snapshot: true };
  const told: string[] = [];
  const hear = ({ watch: heard }: StreamItem) => {
    const { snapshot, events } = heard?.response ?? {};
    for (const { node } of [...(snapshot?.nodes ?? []), ...(events?.events ?? [])])
      told.push(node!.path.slice(-1));
    return told.includes('z');
  };
  talk.send({ operations: [{ id: 1, watch, watchFilter: { zone: 'a' } }] });
  await talk.items.next((item) => item.watch !== undefined && (hear(item) || true));
  await register(service, 'd', 'b');
  await deregister(service, 'd');
  await register(service, 'b', 'a');
  await register(service, 'z', 'a');
  await talk.items.next(hear);
  expect(told.splice(0)).toEqual(['a', 'b', 'z']);
  talk.send({ operations: [{ id: 1, watch }] });
  await talk.items.next(hear);
  expect(told).toEqual(['a', 'b', 'c', 'z']);
  talk.end();
});

it('rejects a watch filter with an unknown state with INVALID_ARGUMENT', async () => {
  const talk = harness.stream();
  talk.send({ operations: [{ id: 1, watch: { path: '/' }, watchFilter: { states: [9] } }] });
  expect((await talk.response(1)).error).toMatchObject({ code: 'INVALID_ARGUMENT' });
  talk.end();
});

it('a filtered SDK view stays up to date as instances start and stop matching', async () => {
  const service = 'w2';
  await register(service, 'a', 'a');
  await register(service, 'b', 'b');
  const client = connect(harness.address);
  const view = client.discover(service, { filter: { zone: 'a' } });
  const isShown = (ids: string) => () => view.instances.map(({ id }) => id).join('') === ids;
  await view.ready();
  await eventually(isShown('a'));
  await register(service, 'b', 'a');
  await eventually(isShown('ab'));
  await register(service, 'a', 'b');
  await eventually(isShown('b'));
  await deregister(service, 'a');
  await deregister(service, 'b');
  await eventually(isShown(''));
  await client.close();
});
