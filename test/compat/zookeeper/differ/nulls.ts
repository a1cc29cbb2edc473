/**
 * Test cases with null in every string and list field of a request, both standalone and in
 * transactions. Some client libraries send null for an empty string. Random sequences rarely
 * contain null, so each case is sent here once.
 */
import type { ZkAclEntry, ZkRequest, ZkWrite } from '../../../support/zookeeper/requests.js';
import { credentialOf, OPEN_ACL } from './janitor.js';
import type { Step } from './steps.js';

const IDS: readonly (readonly [string | null, string | null])[] = [
  ...['auth', 'world', 'digest', 'ip', 'sasl', '', null].map((scheme) => [scheme, null] as const),
  [null, 'anyone'],
];
const entryOf = ([scheme, id]: (typeof IDS)[number]): ZkAclEntry => ({ perms: 31, scheme, id });
/** ACLs with null fields. If several entries are invalid, the first one determines the error. */
const ACLS: readonly (readonly ZkAclEntry[] | null)[] = [
  null,
  ...IDS.map((item) => [entryOf(item)]),
  [entryOf(['digest', null]), entryOf([null, null])],
  [entryOf([null, null]), entryOf(['digest', null])],
];
const NO_PATHS = { data: [], exist: [], child: [], persistent: [], recursive: [] };
/**
 * The `setWatches2` lists to test. Persistent watches on a null path would break ZooKeeper's later
 * responses, even to other clients.
 */
const WATCH_LISTS = ['data', 'exist', 'child'] as const;

const create = (path: string | null, acl: readonly ZkAclEntry[] | null): ZkWrite => {
  return { op: 'create', path, data: null, acl, flags: 0 };
};
const CHANGES: readonly ZkWrite[] = [
  ...ACLS.map((acl, i) => create(`~/a${i}`, acl)),
  create(null, OPEN_ACL),
  { op: 'create2', path: null, data: null, acl: OPEN_ACL, flags: 2 },
  { op: 'createContainer', path: null, data: null, acl: OPEN_ACL, flags: 4 },
  { op: 'createTtl', path: null, data: null, acl: OPEN_ACL, flags: 5, ttl: 60_000 },
  { op: 'delete', path: null, version: -1 },
  { op: 'setData', path: null, data: null, version: -1 },
];
const READS = ['exists', 'getData', 'getChildren', 'getChildren2'] as const;
const OTHER_OPS = ['getAcl', 'sync', 'getEphemerals', 'getAllChildrenNumber'] as const;

const STANDALONE_REQUESTS: readonly ZkRequest[] = [
  ...CHANGES,
  ...ACLS.map((acl): ZkRequest => ({ op: 'setAcl', path: '~/a1', acl, version: -1 })),
  { op: 'setAcl', path: null, acl: OPEN_ACL, version: -1 },
  // When both the path and the ACL are invalid, the one that ZooKeeper validates first determines
  // the error.
  ...[null, 'a', '/a//b'].flatMap((path): ZkRequest[] => [
    create(path, [entryOf(['ip', null])]),
    { op: 'setAcl', path, acl: [entryOf(['ip', null])], version: -1 },
  ]),
  ...READS.map((op): ZkRequest => ({ op, path: null, watch: false })),
  ...READS.map((op): ZkRequest => ({ op, path: null, watch: true })),
  ...OTHER_OPS.map((op): ZkRequest => ({ op, path: null })),
  { op: 'checkWatches', path: null, kind: 3 },
  { op: 'removeWatches', path: null, kind: 3 },
  ...WATCH_LISTS.flatMap((list): ZkRequest[] => {
    const common = { op: 'setWatches2', seen: 'nothing', ...NO_PATHS } as const;
    return [
      { ...common, [list]: [null] },
      { ...common, [list]: null },
    ];
  }),
  { op: 'multiRead', parts: [{ op: 'getData', path: null, watch: false }] },
  { op: 'multiRead', parts: [{ op: 'getChildren', path: null, watch: false }] },
];
const TRANSACTIONS = [...CHANGES, { op: 'check', path: null, version: -1 } as const].map(
  (part): ZkRequest => ({
    op: 'multi',
    parts: [create('~/b', OPEN_ACL), part, create('~/c', OPEN_ACL)],
  }),
);

const requestStep = (...asks: readonly ZkRequest[]): Step => ({ do: 'ask', client: 0, asks });
const toSteps = (asks: readonly ZkRequest[]): Step[] => asks.map((item) => requestStep(item));
const authStep = requestStep({ op: 'auth', scheme: 'digest', credential: credentialOf('alice') });

export const NULL_CASES: readonly { readonly where: string; readonly steps: readonly Step[] }[] = [
  { where: 'a request', steps: toSteps(STANDALONE_REQUESTS) },
  {
    where: 'a request of an authenticated client',
    steps: [authStep, ...toSteps(STANDALONE_REQUESTS)],
  },
  { where: 'a transaction', steps: toSteps(TRANSACTIONS) },
  {
    where: 'a transaction of an authenticated client',
    steps: [authStep, ...toSteps(TRANSACTIONS)],
  },
  {
    where: 'an auth request',
    steps: toSteps([
      { op: 'auth', scheme: 'ip', credential: null },
      { op: 'auth', scheme: 'digest', credential: null },
      { op: 'auth', scheme: null, credential: credentialOf('alice') },
    ]),
  },
];
