/** The reads, writes and recipes of the SDK, ZooKeeper's protocol and REST, and random mixes of them. */
import { type CallOptions, type Client, ids } from '../../../src/client/index.js';
import type { Random } from '../../../src/common/lib/environment.js';
import type { ZkRequest } from '../zookeeper/requests.js';

export const MIX_SIZE = 1_000;
export const CALL_TIMEOUT_MS = 120_000;
const WIDE_COUNT = 1_000;
const LARGE = 'x'.repeat(400_000);
const MEDIUM = 'x'.repeat(20_000);
const MINOR_SHARE_PERCENT_MAX = 10;
const EVEN_MIXES = 2;

const times = <T>(count: number, make: (i: number) => T) =>
  Array.from({ length: count }, (_, i) => make(i));
const doNothing = async () => {};
const endpoint = (i: number) => ({ address: '10.0.0.1', port: 1 + (i % 60_000) });

/** Creates the nodes and instances that make the responses large. */
export async function createMixData(client: Client): Promise<void> {
  for (const path of ['/wide', '/heavy', '/scratch', '/small']) await client.create(path);
  await client.create('/large', LARGE);
  await client.transact((t) => times(WIDE_COUNT, (i) => t.create(`/wide/${'n'.repeat(40)}${i}`)));
  await client.transact((t) => times(20, (i) => t.create(`/heavy/${i}`, MEDIUM)));
  for (let i = 0; i < 10; i++)
    await client.transact((t) => t.set('/heavy/0', MEDIUM + i), { actor: 'job' });
  const register = (service: string, i: number) =>
    client.register(service, endpoint(i), { id: `i${i}`, static: true });
  await Promise.all(times(WIDE_COUNT / 2, (i) => register('web', i)));
  await Promise.all(times(WIDE_COUNT / 2, (i) => register(`service-${i}`, WIDE_COUNT + i)));
}

async function readFirst(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items) return;
}

async function readyAndClose(it: {
  ready(options: CallOptions): Promise<unknown>;
  close(): Promise<void>;
}) {
  await it.ready({ timeoutMs: CALL_TIMEOUT_MS }).finally(() => it.close());
}

/** Leaves as soon as it owns its one key. Each group has a tenth of the participants. */
async function joinAndShare(client: Client, n: number): Promise<void> {
  await using group = client.group(`/groups/${n % 10}`);
  await using participation = await group.join();
  await new Promise<void>((resolve, reject) => {
    participation.share([n], () => resolve()).catch(reject);
  });
}

/** `n` differs for every call of a run. */
export const SDK_OPERATIONS: Readonly<
  Record<string, (client: Client, n: number) => Promise<unknown>>
> = {
  get: (client) => client.get('/small'),
  'large get': (client) => client.get('/large'),
  'session get': (client) => client.get('/large', { consistency: 'session' }),
  list: (client) => client.list('/wide'),
  'list with data': (client) => client.list('/heavy', { withData: true }),
  'recursive list': (client) => client.list('/heavy', { recursive: true, withData: true }),
  acl: (client) => client.acl('/large'),
  history: (client) => client.history('/heavy/0'),
  services: (client) => client.services(),
  instances: (client) => client.instances('web'),
  traffic: (client) => client.traffic('web'),
  watch: (client) => readFirst(client.watch('/heavy', { scope: 'subtree' })),
  value: (client) => readyAndClose(client.value('/large')),
  discover: (client) => readyAndClose(client.discover('web')),
  explain: (client) => client.admin.explain('web'),
  hosts: (client) => client.admin.hosts(),
  sessions: (client) => readFirst(client.admin.sessions()),
  audit: (client) => readFirst(client.admin.audit({ values: true })),
  departures: (client) => client.admin.departures('api'),
  set: (client, n) => client.set('/small', `${n}`),
  'large set': (client, n) => client.set('/heavy/1', MEDIUM + n),
  put: (client, n) => client.put(`/scratch/put-${n % 100}`, `${n}`),
  'create and delete': async (client, n) =>
    client.delete((await client.create(`/scratch/${n}`)).path),
  setAcl: (client) => client.setAcl('/small', []),
  transact: (client, n) => client.transact((t) => t.set('/small', `${n}`).set('/heavy/2', MEDIUM)),
  register: async (client, n) =>
    (await client.register('api', endpoint(n), { id: `${n}` })).close(),
  drain: (client, n) => client.admin.drain('web', `i${n % 10}`, { force: true }),
  lock: (client) => client.lock('/locks/one').run(doNothing),
  'many locks': (client, n) => client.lock(`/locks/many-${n}`).run(doNothing),
  semaphore: (client) => client.semaphore('/locks/three', { limit: 3 }).run(doNothing),
  election: (client) => client.election('/elections/one').run(doNothing),
  leader: (client) => client.election('/elections/one').leader(),
  'observe a group': (client) => readyAndClose(client.group('/groups/0')),
  'join a group and share keys': joinAndShare,
  ids: async (client, n) => (await ids(client, `ids-${n % 100}`)).close(),
};

const read = (op: 'exists' | 'getData' | 'getChildren' | 'getChildren2', path: string) =>
  ({ op, path, watch: true }) as const;
const setData = (path: string, data: string) =>
  ({ op: 'setData', path, data, version: -1 }) as const;
const OPEN_ACL = [{ scheme: 'world', id: 'anyone', perms: 31 }];
const EPHEMERAL_SEQUENTIAL = 3;

export const ZOOKEEPER_OPERATIONS: Readonly<Record<string, ZkRequest>> = {
  exists: read('exists', '/large'),
  getData: read('getData', '/large'),
  getChildren: read('getChildren', '/wide'),
  getChildren2: read('getChildren2', '/services/web'),
  multiRead: { op: 'multiRead', parts: [read('getData', '/large'), read('getChildren', '/wide')] },
  getAcl: { op: 'getAcl', path: '/large' },
  getEphemerals: { op: 'getEphemerals', path: '/' },
  getAllChildrenNumber: { op: 'getAllChildrenNumber', path: '/wide' },
  sync: { op: 'sync', path: '/' },
  setData: setData('/small', 'x'),
  'large setData': setData('/heavy/1', MEDIUM),
  create: { op: 'create', path: '/scratch/', data: '', acl: OPEN_ACL, flags: EPHEMERAL_SEQUENTIAL },
  multi: { op: 'multi', parts: [setData('/small', 'x'), setData('/heavy/2', MEDIUM)] },
};

/** Each returns a path below /api/v1. `n` makes the lists differ, so that they share no response. */
export const REST_OPERATIONS: Readonly<Record<string, (n: number) => [string, RequestInit?]>> = {
  get: () => ['/nodes/large'],
  list: (n) => [`/nodes/wide?list=true&after=a${n}`],
  'list with data': (n) => [`/nodes/heavy?list=true&withData=true&limit=${20 + (n % 980)}`],
  history: () => ['/nodes/heavy/0?history=true'],
  services: () => ['/services'],
  instances: () => ['/services/web'],
  hosts: () => ['/hosts'],
  sessions: () => ['/sessions'],
  put: (n) => ['/nodes/heavy/1', { method: 'PUT', body: MEDIUM + n }],
};

export interface Mix {
  readonly name: string;
  readonly calls: readonly string[];
}

/**
 * Returns one mix that each operation dominates, and a few even ones, in random order. Even mixes
 * alone would be too light, because most operations are cheap.
 */
export function generateMixes(names: readonly string[], random: Random): Mix[] {
  const pick = () => names[random.below(names.length)]!;
  const dominated = names.map((name) => {
    const minorPercent = 1 + random.below(MINOR_SHARE_PERCENT_MAX);
    const calls = times(MIX_SIZE, () => (random.below(100) < minorPercent ? pick() : name));
    return { name: `mostly ${name}`, calls };
  });
  const even = times(EVEN_MIXES, () => ({ name: 'even', calls: times(MIX_SIZE, pick) }));
  const mixes = [...dominated, ...even];
  return times(mixes.length, () => mixes.splice(random.below(mixes.length), 1)[0]!);
}
