/**
 * Deliberate differences from ZooKeeper that would cause further differences in all later steps, so
 * random sequences avoid them. Replaying each of them must still produce a difference. The names
 * match the table in docs/compatibility/zookeeper.md.
 */
import type { ZkRequest } from '../../../support/zookeeper/asks.js';
import { ALICE } from './draw-access.js';
import { credentialOf, OPEN } from './janitor.js';
import type { Step } from './steps.js';

interface Avoided {
  readonly name: string;
  readonly steps: readonly Step[];
}

const ask = (client: number, ...asks: readonly ZkRequest[]): Step => ({ do: 'ask', client, asks });
const create = (path: string, acl = OPEN): ZkRequest => ({
  op: 'create',
  path,
  data: '',
  acl,
  flags: 0,
});
const set: ZkRequest = { op: 'setData', path: '~', data: '', version: -1 };
const resume = {
  op: 'setWatches2',
  seen: 0,
  data: [],
  exist: [],
  child: [],
  recursive: [],
} as const;

export const AVOIDED: readonly Avoided[] = [
  {
    name: 'clients of another cluster',
    steps: [{ do: 'greet', client: 0, as: 'from the future' }],
  },
  {
    name: 'missed events',
    steps: [
      ask(0, { op: 'exists', path: '~', watch: false }),
      { do: 'drop', client: 0 },
      ask(1, create('~/a')),
      ask(0, { ...resume, persistent: ['~'] }),
    ],
  },
  {
    name: 'two watch types on one path',
    steps: [
      ask(0, { op: 'addWatch', path: '~', mode: 0 }, { op: 'exists', path: '~', watch: true }),
      ask(0, set, set),
    ],
  },
  {
    name: 'unreadable watch events',
    steps: [
      ask(0, { op: 'exists', path: '~/s', watch: true }),
      ask(1, create('~/s', [ALICE])),
      ask(0, { op: 'auth', scheme: 'digest', credential: credentialOf('alice') }),
      ask(1, { op: 'delete', path: '~/s', version: -1 }),
    ],
  },
  {
    name: 'watches on unreadable nodes',
    steps: [ask(0, create('~/s', [ALICE]), { op: 'addWatch', path: '~/s', mode: 0 })],
  },
  {
    name: 'unknown permission bits',
    steps: [ask(0, create('~/a', [{ ...OPEN[0]!, perms: 255 }]))],
  },
];
