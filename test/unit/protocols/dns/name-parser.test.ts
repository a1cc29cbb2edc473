/** Checks that DNS names resolve as documented, including for service names that contain dots. */

import { expect, test } from 'vitest';
import type { PrimaryStatus } from '../../../../src/common/model/primary.js';
import { selectEndpoints, toSrvTargets } from '../../../../src/protocols/dns/instance-selection.js';
import { parseName, type ServiceNameLookup } from '../../../../src/protocols/dns/name-parser.js';
import { instance } from '../../../support/builders/instance.js';
import { consulInstance } from '../../../support/protocols/consul/instance.js';

function createServiceIndex(...services: string[]): ServiceNameLookup {
  return {
    find: (name) => services.find((entry) => entry === name),
    hasSuffix: (name) => services.some((entry) => entry.endsWith(`.${name}`)),
  };
}

const EMPTY_NON_TERMINAL = { type: 'place' };
const serviceLookup = (selector = '', service = 'web') => ({ type: 'service', service, selector });

test.each([
  ['', EMPTY_NON_TERMINAL],
  ['web', serviceLookup()],
  ['canary.web', serviceLookup('canary')],
  ['v1.2.web', serviceLookup('v1.2')],
  ['_web._tcp', serviceLookup()],
  ['_web._udp', serviceLookup()],
  ['_web._canary', serviceLookup('canary')],
  ['primary.web', serviceLookup('primary')],
  ['_my.shop._tcp', serviceLookup('', 'my.shop')],
  ['my.shop', serviceLookup('', 'my.shop')],
  ['first.my.shop', serviceLookup('first', 'my.shop')],
  ['shop', EMPTY_NON_TERMINAL],
  ['_tcp', EMPTY_NON_TERMINAL],
  ['addr', EMPTY_NON_TERMINAL],
  ['ns.addr', { type: 'members' }],
  ['7f00000b.addr', { type: 'address', address: [127, 0, 0, 11] }],
  ['7f00000.addr', undefined],
  ['_grpc_config.web', { type: 'terms', service: 'web' }],
  ['_nobody._tcp', undefined],
  ['nobody', undefined],
  ['web.nobody', undefined],
])('interprets the DNS name "%s" as documented', (name, meaning) => {
  expect(parseName(name, createServiceIndex('web', 'my.shop'))).toEqual(meaning);
});

const UP_INSTANCES = ['a', 'b', 'c'].map((id, i) =>
  instance({ id, address: `10.0.0.${i + 1}`, port: 80, revision: i + 1 } as never),
);
const withOverrides = (overridesById: Readonly<Record<string, object>>) =>
  UP_INSTANCES.map((entry) => ({ ...entry, ...overridesById[entry.id] }));
const selectIds = (...args: Parameters<typeof selectEndpoints>) =>
  selectEndpoints(...args)
    .map(({ id }) => id)
    .join('');

test('DNS returns only UP instances, including timed-out ones that self-preservation keeps listed', () => {
  expect(selectIds(withOverrides({ a: { state: 'DRAINING' }, b: { suspect: true } }), '')).toBe(
    'bc',
  );
  expect(selectIds(withOverrides({ a: { state: 'STARTING' }, b: { state: 'DOWN' } }), '')).toBe(
    'c',
  );
});

test('the DNS label "first" selects the earliest registered instance that is UP and has not timed out', () => {
  expect(selectIds(UP_INSTANCES, 'first')).toBe('a');
  expect(selectIds(withOverrides({ a: { state: 'DRAINING' } }), 'first')).toBe('b');
  expect(selectIds(withOverrides({ a: { suspect: true } }), 'first')).toBe('b');
  expect(
    selectIds(
      withOverrides({ a: { suspect: true }, b: { suspect: true }, c: { suspect: true } }),
      'first',
    ),
  ).toBe('');
});

test('the DNS label "primary" selects the recorded primary while it is served, and no other claimant', () => {
  const claim = (primary: PrimaryStatus) => ({
    tags: { role: 'primary' },
    annotations: { primary },
  });
  const others = { a: { ...claim('superseded'), revision: 9 }, c: claim('standby') };
  const select = (b: object) => selectIds(withOverrides({ ...others, b }), 'primary');
  expect(selectIds(UP_INSTANCES, 'primary')).toBe('');
  expect(select(claim('current'))).toBe('b');
  expect(select({ ...claim('current'), suspect: true })).toBe('b');
  expect(select({ ...claim('current'), state: 'DOWN' })).toBe('');
  expect(select(claim('standby'))).toBe('');
  expect(selectIds(withOverrides(others), 'role-primary')).toBe('ac');
});

test('under .consul, the label "primary" is a tag unless a record supersedes the instance', () => {
  const claim = (primary: PrimaryStatus) => ({ tags: { primary: '' }, annotations: { primary } });
  const select = (a: PrimaryStatus) =>
    selectIds(withOverrides({ a: claim(a), c: claim('current') }), 'primary', {
      isConsulName: true,
    });
  expect([select('standby'), select('superseded')]).toEqual(['ac', 'c']);
});

test('a Consul tag named "first" selects all healthy instances that have it', () => {
  const tag = 'first';
  const tagged = consulInstance({ tags: [tag, 'master'] });
  const instances = [
    consulInstance({ tags: ['replica'] }),
    { ...tagged, id: 'a' },
    { ...tagged, id: 'b', suspect: true as const },
    { ...tagged, id: 'c' },
  ];
  expect(selectIds(instances, tag)).toBe('ac');
});

test('a DNS label matches each of several Consul tags with the same name', () => {
  const instances = [{ ...consulInstance({ tags: ['env=A', 'env=b'] }), id: 'a' }];
  expect(['env=a', 'env=b', 'env=c'].map((tag) => selectIds(instances, tag))).toEqual([
    'a',
    'a',
    '',
  ]);
});

test('a DNS label matches a tag by name, by name and value, or a role by its value alone', () => {
  const tagged = withOverrides({
    a: { tags: { version: '8' } },
    b: { tags: { Canary: '' } },
    c: { tags: { role: 'replica' } },
  });
  const tagLabels = ['version-8', 'version=8', 'canary', 'replica', 'role-replica', 'version', '8'];
  expect(tagLabels.map((tag) => selectIds(tagged, tag))).toEqual(['a', 'a', 'b', 'c', 'c', '', '']);
});

test('SRV weights are scaled by 256 for HAProxy, capped at 16 bits, and never all zero', () => {
  const weights = (...instanceWeights: number[]) =>
    toSrvTargets(
      selectEndpoints(
        instanceWeights.map((weight) => instance({ address: '10.0.0.1', weight })),
        '',
      ),
    ).map(({ weight }) => weight);
  expect(weights(100, 50, 1)).toEqual([25_600, 12_800, 256]);
  expect(weights(1_000, 500, 1)).toEqual([65_280, 32_640, 65]);
  expect(weights(100, 0)).toEqual([25_600]);
  expect(weights(0, 0)).toEqual([256, 256]);
  expect(weights(1e9, 1e-9)).toEqual([65_280, 1]);
});

test('a host name is the SRV target of its instance, unless it does not fit into a DNS record', () => {
  const tooLong = Array(5).fill('a'.repeat(60)).join('.');
  const addresses = ['db.example', 'db.example.', '10.0.0.1', 'a..b', 'a'.repeat(64), tooLong];
  const targets = toSrvTargets(addresses.map((address) => instance({ address })));
  expect(targets.map(({ host }) => host)).toEqual(['db.example', 'db.example', [10, 0, 0, 1]]);
});
