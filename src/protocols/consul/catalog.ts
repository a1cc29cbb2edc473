/**
 * Consul's catalog and health endpoints. A request with an `index` is a blocking query: it waits
 * until the requested data has changed since that index. Each response reflects all changes up to
 * the revision in its own index header.
 */
import type { RollSet, RollWhole } from '../../catalog/catalog-reader.js';
import { formatHostPort, hostOf } from '../../lib/net/address.js';
import type { Answer, Asked, Backing, GuestRoute } from '../http-common/compat-api.js';
import { DATACENTER } from './entries.js';
import { checksBody, type Endpoint, nodesBody, serviceBody, servicesBody } from './lists.js';
import { filterOf, partyOf, waitOf } from './query-options.js';

/** Consul's server RPC port. Clients only display it and never connect to it. */
const SERVER_PORT = 8300;

const JSON_TYPE = { 'content-type': 'application/json' };

export function json(value: unknown): Answer {
  return { headers: JSON_TYPE, body: `${JSON.stringify(value)}\n` };
}

function indexed(body: Buffer, { changed }: { readonly changed: number }): Answer {
  const headers = {
    ...JSON_TYPE,
    'x-consul-index': String(changed),
    'x-consul-knownleader': 'true',
    'x-consul-lastcontact': '0',
  };
  return { headers, body };
}

async function oneService(asked: Asked, { rolls }: Backing): Promise<RollSet> {
  const [party, wait] = [partyOf(asked), waitOf(asked.query, Math.random())];
  const name = await rolls.spelled(asked.names.name!, party);
  if (wait === undefined) return rolls.read(name, party);
  return asked.waiting((signal) => rolls.next(name, party, { ...wait, signal }));
}

async function allServices(asked: Asked, { rolls }: Backing): Promise<RollWhole> {
  const [party, wait] = [partyOf(asked), waitOf(asked.query, Math.random())];
  if (wait === undefined) return rolls.readAll(party);
  return asked.waiting((signal) => rolls.nextOfAll(party, { ...wait, signal }));
}

function instancesOf(endpoint: Endpoint): GuestRoute['answer'] {
  return async (asked, backing) => {
    const filter = filterOf(asked.query);
    const set = await oneService(asked, backing);
    return indexed(await serviceBody(set, { ...filter, endpoint }, backing.time), set);
  };
}

async function services(asked: Asked, backing: Backing): Promise<Answer> {
  const whole = await allServices(asked, backing);
  return indexed(await servicesBody(whole, backing.time), whole);
}

async function checks(asked: Asked, backing: Backing): Promise<Answer> {
  const whole = await allServices(asked, backing);
  return indexed(await checksBody(whole, asked.names.state!, backing.time), whole);
}

async function nodes(asked: Asked, backing: Backing): Promise<Answer> {
  const whole = await allServices(asked, backing);
  return indexed(await nodesBody(whole, backing.time), whole);
}

/** Returns the leader's address, or an empty string while there is no leader. */
function leader(_: Asked, { service }: Backing): Answer {
  const { leader: name } = service.status();
  const led = service.members().find(({ status }) => status.name === name);
  return json(led === undefined ? '' : formatHostPort(hostOf(led.status.peerAddress), SERVER_PORT));
}

function self(_: Asked, { service }: Backing): Answer {
  const { name, clientAddress } = service.status().self;
  const address = hostOf(clientAddress);
  return json({
    Config: { Datacenter: DATACENTER, NodeName: name, Server: true, Version: '1.7.3' },
    Member: { Name: name, Addr: address, Tags: { role: 'consul', dc: DATACENTER } },
    Meta: {},
  });
}

export const CATALOG_ROUTES: readonly GuestRoute[] = [
  { verb: 'GET', path: '/v1/agent/self', answer: self },
  { verb: 'GET', path: '/v1/catalog/nodes', answer: nodes },
  { verb: 'GET', path: '/v1/catalog/service/:name', answer: instancesOf('catalog') },
  { verb: 'GET', path: '/v1/catalog/services', answer: services },
  { verb: 'GET', path: '/v1/health/service/:name', answer: instancesOf('health') },
  { verb: 'GET', path: '/v1/health/state/:state', answer: checks },
  // Consul requires no token for these two, so health checks and client libraries send none.
  {
    verb: 'GET',
    path: '/v1/catalog/datacenters',
    isPublic: true,
    answer: () => json([DATACENTER]),
  },
  { verb: 'GET', path: '/v1/status/leader', isPublic: true, answer: leader },
];
