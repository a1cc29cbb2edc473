/**
 * Checks every field of an instance against every output. A new field or output fails here until the
 * table shows how the output expresses the field, or why it does not. The conformance matrix checks
 * which instances an output lists.
 */

import { Client, credentials } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { FIELDS, parseTemplate } from '../../../src/cli/commands/render/template.js';
import { listServers } from '../../../src/cli/commands/render/template-servers.js';
import { toNotification } from '../../../src/cli/commands/watch/hooks.js';
import { UNSET_SETTINGS } from '../../../src/common/catalog/service-view.js';
import { encodeInstance } from '../../../src/common/codec/instance.js';
import {
  FIELD_DEFAULTS,
  type Instance,
  type InstanceSpec,
} from '../../../src/common/model/instance.js';
import type { XdsClientKind } from '../../../src/common/model/xds.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { startConsulServer } from '../../../src/protocols/consul/server.js';
import { startDnsServer } from '../../../src/protocols/dns/server.js';
import { startEurekaServer } from '../../../src/protocols/eureka/server.js';
import { startHttpServer } from '../../../src/protocols/http/server.js';
import { LISTENERS } from '../../../src/protocols/listener-definitions.js';
import { encodeAssignment } from '../../../src/protocols/xds/resources.js';
import { xdsCodec } from '../../../src/protocols/xds/schema.js';
import { connect } from '../../support/client/connect.js';
import { getJson, READERS } from '../../support/conformance/readers.js';
import { createDnsClient, untilServing } from '../../support/protocols/dns/query.js';
import { callOn, Harness } from '../../support/protocols/grpc/harness.js';

type Field = Exclude<keyof InstanceSpec, 'curatorFields'>;

const SPEC: Pick<InstanceSpec, Field> = {
  service: 'shop',
  id: 'the-id',
  address: '10.9.8.7',
  port: 18443,
  ports: { admin: 19443 },
  protocol: 'https',
  basePath: '/the-path',
  weight: 177,
  zone: 'the-zone',
  host: 'the-host',
  tags: { valued: 'the-value', valueless: '' },
  state: 'UP',
  registeredAt: 1_234_567_890_123,
};

/** How each field appears in an output, unless the output has a pattern of its own. */
const PATTERNS: Readonly<Record<Field, RegExp>> = {
  service: /shop/i,
  id: /the-id/,
  address: /10\.9\.8\.7/,
  port: /\b18443\b/,
  ports: /\b19443\b/,
  protocol: /https/,
  basePath: /\/the-path/,
  weight: /\b177\b/,
  zone: /the-zone/,
  host: /the-host/,
  tags: /^(?=.*the-value)(?=.*valueless)/s,
  state: /\bUP\b/,
  registeredAt: /1234567890123/,
};

const ROUTING = 'an input of the routing rule, whose result the conformance matrix checks';
const BOOKKEEPING = 'identifies a registration, and does not affect how it is called';

/** The fields that the cluster adds. They have one decision for all outputs. */
const DERIVED_FIELDS: Readonly<Record<Exclude<keyof Instance, Field>, string>> = {
  url: 'combines the protocol, address, port and base path',
  reasons: ROUTING,
  suspect: ROUTING,
  overridden: ROUTING,
  override: ROUTING,
  checks: ROUTING,
  maintenance: ROUTING,
  region: ROUTING,
  annotations:
    'the primary role is for callers that ask for it; the rest is input of the routing rule',
  cluster: BOOKKEEPING,
  sequence: BOOKKEEPING,
  revision: BOOKKEEPING,
  createRevision: BOOKKEEPING,
  ordinal: BOOKKEEPING,
  incarnation: BOOKKEEPING,
  nodeRevision: BOOKKEEPING,
  extension: 'returned only through the protocol that registered it',
  curatorFields: 'returned only through the protocol that registered it',
};

/** True or a pattern if the output expresses the field, and otherwise the reason. */
type Decision = true | RegExp | string;

interface Output {
  /** The listeners, and the readers of the conformance matrix, that have this format. */
  readonly covers: readonly string[];
  read(): unknown;
  readonly fields: Readonly<Record<Field, Decision>>;
}

const UNUSED = 'a caller does not need it, and the format has no place for it';
const ONLY_UP = 'only instances that receive traffic are listed';
const NO_PLACE = 'the format has no place for it, and `rollcall why` names the instance';

// biome-ignore format: one row for each output
const ALL: Output['fields'] = { service: true, id: true, address: true, port: true, ports: true, protocol: true, basePath: true, weight: true, zone: true, host: true, tags: true, state: true, registeredAt: true };
// biome-ignore format: one row for each output
const XDS: Output['fields'] = { service: true, id: true, address: true, port: true, ports: true, protocol: NO_PLACE, basePath: NO_PLACE, weight: true, zone: true, host: UNUSED, tags: 'a traffic split becomes weights', state: ONLY_UP, registeredAt: UNUSED };

const [CONSUL, EUREKA, HTTP, DNS] = [1, 2, 3, 4];
let harness: Harness;
let client: ReturnType<typeof connect>;
let instances: readonly Instance[];
const at = (listener: number) => harness.member.protocolServers[listener]!.address;

const OUTPUTS: Readonly<Record<string, Output>> = {
  SDK: { covers: ['SDK pick'], read: () => instances, fields: ALL },
  gRPC: {
    covers: ['client', 'gRPC Subscribe', 'gRPC Instances'],
    read() {
      const channel = new Client(harness.address, credentials.createInsecure());
      return callOn(channel, services.Catalog.Instances, { service: 'shop' }).finally(() =>
        channel.close(),
      );
    },
    fields: ALL,
  },
  REST: {
    covers: ['http', 'REST list', 'REST pick', 'SSE'],
    read: () => getJson(at(HTTP), '/api/v1/services/shop'),
    fields: ALL,
  },
  ZooKeeper: {
    covers: ['zookeeper', 'ZooKeeper'],
    read: () => Buffer.from(encodeInstance(instances[0]!)).toString(),
    fields: ALL,
  },
  'the JSON of the CLI': {
    covers: [],
    read: () =>
      toNotification(
        'shop',
        {
          instances,
          time: 0,
          revision: instances[0]!.revision,
          clusterEpoch: '',
          versions: undefined,
        },
        { type: 'changes' },
      ),
    fields: { ...ALL, registeredAt: 'it is for display only' },
  },
  Prometheus: {
    covers: ['Prometheus'],
    read: () => getJson(at(HTTP), '/api/v1/prometheus?service=shop'),
    fields: {
      ...ALL,
      protocol: /"__scheme__":"https"/,
      basePath: /_base_path":"\/the-path"/,
      host: UNUSED,
      registeredAt: UNUSED,
    },
  },
  Consul: {
    covers: ['consul', 'Consul ?passing'],
    read: () => getJson(at(CONSUL), '/v1/health/service/shop?passing'),
    fields: {
      ...ALL,
      ports: 'the format needs a name for the main port, which only its own registrations have',
      protocol: /"secure":"true"/,
      basePath: NO_PLACE,
      state: /"passing"/,
      registeredAt: UNUSED,
    },
  },
  Eureka: {
    covers: ['eureka', 'Eureka'],
    read: () => getJson(at(EUREKA), '/eureka/apps/SHOP'),
    fields: {
      ...ALL,
      ports: 'the format has one port of each kind',
      protocol: /"securePort":\{"\$":18443,"@enabled":"true"/,
      basePath: /"homePageUrl":"[^"]*\/the-path/,
      host: UNUSED,
    },
  },
  DNS: {
    covers: ['dns', 'DNS A', 'DNS SRV'],
    read: () => createDnsClient(at(DNS))('_shop._tcp.rollcall.internal', 'SRV'),
    fields: {
      ...XDS,
      id: UNUSED,
      ports: 'a record has one port',
      weight: /"weight":[1-9]/,
      zone: UNUSED,
      tags: 'a label of the query selects by tag',
    },
  },
  'xDS for Envoy': {
    covers: ['xds'],
    read: () => readAssignments('envoy'),
    fields: { ...XDS, protocol: /"tls":\{"stringValue":"true"/, basePath: true },
  },
  'xDS for gRPC': {
    covers: [],
    read: () => readAssignments('grpc'),
    fields: {
      ...XDS,
      protocol:
        "the channel's credentials decide, and it picks only among the connections that they open",
      basePath: 'the paths of gRPC methods are fixed',
    },
  },
  'xDS for other clients': { covers: ['xDS'], read: () => readAssignments('other'), fields: XDS },
  templates: {
    covers: ['template'],
    read() {
      const fields = [...FIELDS, 'ports.admin', 'tags.valued'].map((name) => `{{${name}}}`);
      const body = `${fields.join(' ')} {{#tags.valueless}}valueless{{/tags.valueless}}`;
      const template = parseTemplate(`{{#service shop}}${body}{{/service shop}}`);
      return template.render((section) => listServers(section, { instances }).servers);
    },
    fields: { ...ALL, service: 'the section names it', host: UNUSED, registeredAt: UNUSED },
  },
};

function readAssignments(kind: XdsClientKind, list = instances, names = ['shop', 'shop~admin']) {
  const state = { instances: list, settings: UNSET_SETTINGS };
  return names.map((name) =>
    xdsCodec('ClusterLoadAssignment').decode(encodeAssignment(name, state, { zone: '', kind })),
  );
}

beforeAll(async () => {
  harness = await Harness.start({
    extraListeners: [startConsulServer, startEurekaServer, startHttpServer, startDnsServer],
  });
  client = connect(harness.address);
  await untilServing(at(DNS));
  await client.create('/services/shop/the-id', encodeInstance(SPEC), { parents: true });
  await client.create(
    '/services/rpc/a',
    encodeInstance({ ...SPEC, service: 'rpc', id: 'a', protocol: 'grpcs' }),
    { parents: true },
  );
  ({ instances } = await client.instances('shop'));
});
afterAll(async () => {
  await client.close();
  await harness.stop();
});

test('every field of an instance has a decision', () => {
  const decided = Object.keys({ ...PATTERNS, ...DERIVED_FIELDS });
  expect(decided).toEqual(
    expect.arrayContaining(Object.keys({ ...FIELD_DEFAULTS, ...instances[0] })),
  );
});

test('every listener for clients and every reader of the conformance matrix has a row', () => {
  const names = [...LISTENERS, ...READERS].map(({ name }) => name).filter((it) => it !== 'peer');
  expect(
    Object.values(OUTPUTS)
      .flatMap(({ covers }) => covers)
      .sort(),
  ).toEqual(names.sort());
});

describe.for(Object.entries(OUTPUTS))('%s', ([, { read, fields }]) => {
  test('expresses exactly the fields that its row lists', async () => {
    const text = JSON.stringify(await read());
    const wrongFields = Object.entries(fields).filter(([field, decision]) => {
      const pattern = decision instanceof RegExp ? decision : PATTERNS[field as Field];
      return pattern.test(text) === (typeof decision === 'string');
    });
    expect(wrongFields, text).toEqual([]);
  });
});

test('Consul and Eureka mark every protocol with TLS as secure', async () => {
  const entries = JSON.stringify(await getJson(at(CONSUL), '/v1/health/service/rpc'));
  expect(entries).toMatch(OUTPUTS.Consul!.fields.protocol as RegExp);
  const text = JSON.stringify(await getJson(at(EUREKA), '/eureka/apps/RPC'));
  expect(text).toMatch(OUTPUTS.Eureka!.fields.protocol as RegExp);
});

test.each([
  ['envoy', 2],
  ['grpc', 2],
  ['other', 1],
] as const)('beside a plain instance, an xDS client of the kind %s gets %i', (kind, count) => {
  const plain = {
    ...instances[0]!,
    id: 'plain',
    address: '10.0.0.1',
    protocol: 'http',
    basePath: '',
  };
  const [main, admin] = readAssignments(kind, [...instances, plain]);
  expect(main!.endpoints).toHaveLength(count);
  expect(main!.endpoints.at(-1)!.locality!.subZone).toBe('plain');
  // TLS and the base path belong to the main port.
  expect(admin!.endpoints.map(({ lbEndpoints }) => lbEndpoints[0]!.metadata)).toEqual([
    undefined,
    undefined,
  ]);
});
