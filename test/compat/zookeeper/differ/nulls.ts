/**
 * Test cases with null in every string and list field of a request, both standalone and in
 * transactions. Some client libraries send null for an empty string. Random sequences rarely
 * contain null, so each case is sent here once.
 */
import type { ZkAclEntry, ZkRequest, ZkWrite } from '../../../support/zookeeper/asks.js';
import { credentialOf, OPEN } from './janitor.js';
import type { Step } from './steps.js';

const IDS: readonly (readonly [string | null, string | null])[] = [
  ...['auth', 'world', 'digest', 'ip', 'sasl', '', null].map((scheme) => [scheme, null] as const),
  [null, 'anyone'],
];
const entryOf = ([scheme, id]: (typeof IDS)[number]): ZkAclEntry => ({ perms: 31, scheme, id });
/** ACLs with null fields. If several entries are invalid, the first one determines the error. */
const LISTS: readonly (readonly ZkAclEntry[] | null)[] = [
  null,
  ...IDS.map((one) => [entryOf(one)]),
  [entryOf(['digest', null]), entryOf([null, null])],
  [entryOf([null, null]), entryOf(['digest', null])],
];
const NO_PATHS = { data: [], exist: [], child: [], persistent: [], recursive: [] };
/**
 * The `setWatches2` lists to test. Persistent watches on a null path would break ZooKeeper's later
 * responses, even to other clients.
 */
const NAMED = ['data', 'exist', 'child'] as const;

const create = (path: string | null, acl: readonly ZkAclEntry[] | null): ZkWrite => {
  return { op: 'create', path, data: null, acl, flags: 0 };
};
const CHANGES: readonly ZkWrite[] = [
  ...LISTS.map((acl, i) => create(`~/a${i}`, acl)),
  create(null, OPEN),
  { op: 'create2', path: null, data: null, acl: OPEN, flags: 2 },
  { op: 'createContainer', path: null, data: null, acl: OPEN, flags: 4 },
  { op: 'createTtl', path: null, data: null, acl: OPEN, flags: 5, ttl: 60_000 },
  { op: 'delete', path: null, version: -1 },
  { op: 'setData', path: null, data: null, version: -1 },
];
const READS = ['exists', 'getData', 'getChildren', 'getChildren2'] as const;
const OTHERS = ['getAcl', 'sync', 'getEphemerals', 'getAllChildrenNumber'] as const;

const ALONE: readonly ZkRequest[] = [
  ...CHANGES,
  ...LISTS.map((acl): ZkRequest => ({ op: 'setAcl', path: '~/a1', acl, version: -1 })),
  { op: 'setAcl', path: null, acl: OPEN, version: -1 },
  // When both the path and the ACL are invalid, the one that ZooKeeper validates first determines
  // the error.
  ...[null, 'a', '/a//b'].flatMap((path): ZkRequest[] => [
    create(path, [entryOf(['ip', null])]),
    { op: 'setAcl', path, acl: [entryOf(['ip', null])], version: -1 },
  ]),
  ...READS.map((op): ZkRequest => ({ op, path: null, watch: false })),
  ...READS.map((op): ZkRequest => ({ op, path: null, watch: true })),
  ...OTHERS.map((op): ZkRequest => ({ op, path: null })),
  { op: 'checkWatches', path: null, kind: 3 },
  { op: 'removeWatches', path: null, kind: 3 },
  ...NAMED.flatMap((list): ZkRequest[] => {
    const common = { op: 'setWatches2', seen: 'nothing', ...NO_PATHS } as const;
    return [
      { ...common, [list]: [null] },
      { ...common, [list]: null },
    ];
  }),
  { op: 'multiRead', parts: [{ op: 'getData', path: null, watch: false }] },
  { op: 'multiRead', parts: [{ op: 'getChildren', path: null, watch: false }] },
];
const TOGETHER = [...CHANGES, { op: 'check', path: null, version: -1 } as const].map(
  (part): ZkRequest => ({ op: 'multi', parts: [create('~/b', OPEN), part, create('~/c', OPEN)] }),
);

const ask = (...asks: readonly ZkRequest[]): Step => ({ do: 'ask', client: 0, asks });
const each = (asks: readonly ZkRequest[]): Step[] => asks.map((one) => ask(one));
const proof = ask({ op: 'auth', scheme: 'digest', credential: credentialOf('alice') });

export const NULLS: readonly { readonly where: string; readonly steps: readonly Step[] }[] = [
  { where: 'a request', steps: each(ALONE) },
  { where: 'a request of an authenticated client', steps: [proof, ...each(ALONE)] },
  { where: 'a transaction', steps: each(TOGETHER) },
  { where: 'a transaction of an authenticated client', steps: [proof, ...each(TOGETHER)] },
  {
    where: 'an auth request',
    steps: each([
      { op: 'auth', scheme: 'ip', credential: null },
      { op: 'auth', scheme: 'digest', credential: null },
      { op: 'auth', scheme: null, credential: credentialOf('alice') },
    ]),
  },
];
