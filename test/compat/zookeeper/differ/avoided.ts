/**
 * Deliberate differences from ZooKeeper that would cause further differences in all later steps, so
 * random sequences avoid them. Replaying each of them must still produce a difference. The names
 * match the table in docs/compatibility/zookeeper.md.
 */
import type { ZkRequest } from '../../../support/zookeeper/requests.js';
import { ALICE } from './draw-access.js';
import { credentialOf, OPEN_ACL } from './janitor.js';
import type { Step } from './steps.js';

interface AvoidedCase {
  readonly name: string;
  readonly steps: readonly Step[];
}

const requestStep = (client: number, ...asks: readonly ZkRequest[]): Step => ({
  do: 'ask',
  client,
  asks,
});
const create = (path: string, acl = OPEN_ACL): ZkRequest => ({
  op: 'create',
  path,
  data: '',
  acl,
  flags: 0,
});
const setDataRequest: ZkRequest = { op: 'setData', path: '~', data: '', version: -1 };
const restoreWatchesRequest = {
  op: 'setWatches2',
  seen: 0,
  data: [],
  exist: [],
  child: [],
  recursive: [],
} as const;

export const AVOIDED_CASES: readonly AvoidedCase[] = [
  {
    name: 'clients of another cluster',
    steps: [{ do: 'greet', client: 0, as: 'from the future' }],
  },
  {
    name: 'missed events',
    steps: [
      requestStep(0, { op: 'exists', path: '~', watch: false }),
      { do: 'drop', client: 0 },
      requestStep(1, create('~/a')),
      requestStep(0, { ...restoreWatchesRequest, persistent: ['~'] }),
    ],
  },
  {
    name: 'two watch types on one path',
    steps: [
      requestStep(
        0,
        { op: 'addWatch', path: '~', mode: 0 },
        { op: 'exists', path: '~', watch: true },
      ),
      requestStep(0, setDataRequest, setDataRequest),
    ],
  },
  {
    name: 'unreadable watch events',
    steps: [
      requestStep(0, { op: 'exists', path: '~/s', watch: true }),
      requestStep(1, create('~/s', [ALICE])),
      requestStep(0, { op: 'auth', scheme: 'digest', credential: credentialOf('alice') }),
      requestStep(1, { op: 'delete', path: '~/s', version: -1 }),
    ],
  },
  {
    name: 'watches on unreadable nodes',
    steps: [requestStep(0, create('~/s', [ALICE]), { op: 'addWatch', path: '~/s', mode: 0 })],
  },
  {
    name: 'unknown permission bits',
    steps: [requestStep(0, create('~/a', [{ ...OPEN_ACL[0]!, perms: 255 }]))],
  },
];
