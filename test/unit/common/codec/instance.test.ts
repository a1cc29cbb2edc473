import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  decodeInstance,
  encodeInstance,
  instancePath,
  instanceUrl,
  servicePath,
} from '../../../../src/common/codec/instance.js';
import { validateAddress } from '../../../../src/common/codec/instance-address.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import type { InstanceSpec } from '../../../../src/common/model/instance.js';
import type { NodeStat, Override, TreeNode } from '../../../../src/common/model/node.js';
import { anyName, anyStat } from '../../../support/codec/command-arbitraries.js';

const key = fc.string({ maxLength: 10 }).filter((text) => text !== '__proto__');
const anySpec: fc.Arbitrary<InstanceSpec> = fc.record({
  service: anyName,
  id: anyName,
  address: fc
    .oneof(fc.ipV4(), fc.domain())
    .filter((address) => validateAddress(address) === undefined),
  port: fc.integer({ min: 1, max: 65_535 }),
  ports: fc.dictionary(key, fc.integer({ min: 0, max: 65_535 }), { noNullPrototype: true }),
  protocol: fc.constantFrom('http', 'grpcs', 'x+y'),
  basePath: fc.webPath(),
  weight: fc.nat(),
  zone: fc.string({ maxLength: 8 }),
  host: fc.constantFrom('', 'Node 1'),
  tags: fc.dictionary(key, fc.string({ maxLength: 8 }), { noNullPrototype: true }),
  state: fc.constantFrom('STARTING', 'UP', 'DRAINING', 'DOWN' as const),
  registeredAt: fc.nat(),
});
const [stat] = (await fc.sample(anyStat, 1)) as [NodeStat];

function makeNode(json: unknown, override?: Override): TreeNode {
  const data = new TextEncoder().encode(typeof json === 'string' ? json : JSON.stringify(json));
  const node = { path: instancePath('web', 'a'), data, stat };
  return override === undefined ? node : { ...node, override };
}

const minimalFields = { address: '10.0.0.1', port: 80 };

describe('instance encoding', () => {
  it('any instance spec round-trips through encoding and decoding', async () => {
    await fc.assert(
      fc.property(anySpec, anyStat, (spec, nodeStat) => {
        const node = {
          path: instancePath(spec.service, spec.id),
          data: encodeInstance(spec),
          stat: nodeStat,
        };
        expect(decodeInstance(node)).toEqual({
          ...spec,
          sequence: nodeStat.sequence,
          revision: nodeStat.modifyRevision,
          createRevision: nodeStat.createRevision,
          ordinal: nodeStat.ordinal,
          incarnation: nodeStat.incarnation,
          url: instanceUrl(spec),
          reasons: spec.state === 'UP' ? undefined : [`reported_${spec.state.toLowerCase()}`],
          overridden: false,
        });
      }),
    );
  });

  it('an instance is encoded with the fields that Curator reads, and without a payload', async () => {
    const spec = (await fc.sample(anySpec, 1))[0]!;
    const json = JSON.parse(
      new TextDecoder().decode(encodeInstance({ ...spec, protocol: 'https' })),
    );
    expect(json).toMatchObject({
      name: spec.service,
      id: spec.id,
      address: spec.address,
      port: spec.port,
      sslPort: spec.port,
      registrationTimeUTC: spec.registeredAt,
      serviceType: 'DYNAMIC',
    });
    expect(json).not.toHaveProperty('payload');
  });

  it.each([
    ['STARTING', false],
    ['UP', true],
    ['DRAINING', false],
    ['DOWN', false],
  ] as const)(
    'an instance in state %s is encoded with the Curator field enabled = %s',
    async (state, enabled) => {
      const spec = { ...(await fc.sample(anySpec, 1))[0]!, state };
      expect(JSON.parse(new TextDecoder().decode(encodeInstance(spec))).enabled).toBe(enabled);
    },
  );

  it('an instance record written by Curator is decoded', () => {
    const curatorRecord = {
      name: 'web',
      id: 'a',
      address: '10.0.0.9',
      port: null,
      sslPort: 8443,
      payload: { '@class': 'com.example.Thing' },
      registrationTimeUTC: 1_700_000_000_000,
      serviceType: 'DYNAMIC',
      uriSpec: null,
      enabled: false,
    };
    expect(decodeInstance(makeNode(curatorRecord))).toMatchObject({
      service: 'web',
      id: 'a',
      port: 8443,
      protocol: 'https',
      weight: 100,
      state: 'DOWN',
      registeredAt: 1_700_000_000_000,
    });
  });

  it.each([
    ['a link-local IPv6 address with a zone, as Java formats it', { address: 'fe80::1%eth0' }],
    ['an address in brackets', { address: '[::1]' }],
    ['a URL', { address: 'http://a' }],
    ['a wildcard address', { address: '0.0.0.0' }],
    ['port 0', { port: 0 }],
    ['no protocol', { protocol: '' }],
  ])(
    'an externally written instance with %s is decoded as DOWN, because it is unreachable',
    (_, invalidFields) => {
      expect(decodeInstance(makeNode({ ...minimalFields, ...invalidFields }))).toMatchObject({
        state: 'DOWN',
      });
    },
  );

  it('an instance under a drain override is decoded as DRAINING and flagged as overridden', () => {
    const revision = asRevision(stat.modifyRevision + 1);
    const override = { action: 'drain', actor: 'ops', reason: '', until: 0, revision } as const;
    const instance = decodeInstance(makeNode(minimalFields, override));
    expect(instance).toMatchObject({ state: 'DRAINING', overridden: true, revision });
  });

  it('an instance takes its service and ID from its node path, not from its data', () => {
    const instance = decodeInstance(makeNode({ ...minimalFields, name: 'bank', id: 'root' }));
    expect(instance).toMatchObject({ service: 'web', id: 'a' });
  });

  it.each([
    ['not JSON', '{'],
    ['not an object', '[]'],
    ['null', 'null'],
    ['empty', ''],
    ['missing the address', { port: 1 }],
    ['missing the port', { address: 'a' }],
    ['an object with a port out of range', { address: 'a', port: 70_000 }],
    ['an object with a string as the port', { address: 'a', port: '80' }],
  ])('a node is not decoded as an instance when its data is %s', (_, json) => {
    expect(decodeInstance(makeNode(json))).toBeUndefined();
  });

  it('decoding an instance never throws on arbitrary bytes or JSON', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), (data) => {
        decodeInstance({ path: '/services/web/a', data, stat });
        decodeInstance({ path: '/', data, stat });
      }),
    );
    await fc.assert(fc.property(fc.json(), (json) => void decodeInstance(makeNode(json))));
    const malformedFields = fc.record({
      address: fc.constant('a'),
      port: fc.constant(1),
      ports: fc.anything(),
      tags: fc.anything(),
      weight: fc.anything(),
      state: fc.anything(),
    });
    await fc.assert(
      fc.property(malformedFields, (value) => {
        let json: string;
        try {
          json = JSON.stringify(value);
        } catch {
          return;
        }
        expect(decodeInstance(makeNode(json))).toBeDefined();
      }),
    );
  });

  it('decoding an instance is safe from prototype pollution', () => {
    const json =
      '{"address":"a","port":1,"tags":{"__proto__":"x","constructor":"y"},"__proto__":{"zone":"evil"}}';
    const instance = decodeInstance(makeNode(json))!;
    expect(instance.zone).toBe('');
    expect(Object.keys(instance.tags)).toEqual(['constructor']);
    expect(Object.getPrototypeOf(instance.tags)).toBe(Object.prototype);
  });

  it.each([
    ['10.0.0.1', '', 'http://10.0.0.1:80'],
    ['fe80::1', '', 'http://[fe80::1]:80'],
    ['host', 'api', 'http://host:80/api'],
    ['host', '/api', 'http://host:80/api'],
  ])('an instance at %s with base path %j has the URL %s', (address, basePath, url) => {
    expect(instanceUrl({ protocol: 'http', address, port: 80, basePath })).toBe(url);
  });
});

it('service and instance paths are located under /services', () => {
  expect(servicePath('web')).toBe('/services/web');
  expect(instancePath('web', 'a')).toBe('/services/web/a');
});
