/**
 * Generates random sequences for the differential test. It uses few paths, so that clients interact
 * on them, and mostly valid requests with some of every invalid kind. It avoids requests that two
 * runs against the same server could respond to differently.
 */
import type { Random } from '../../../../src/lib/environment.js';
import type { ZkRead, ZkRequest, ZkWrite } from '../../../support/zookeeper/asks.js';
import { drawAccess, drawAuth, isClosed } from './draw-access.js';
import { OPEN } from './janitor.js';
import type { Greeting, Step } from './steps.js';

type Draw<T> = (random: Random) => T;

export function pick<T>(random: Random, values: readonly T[]): T {
  return values[random.below(values.length)]!;
}

const oneIn = (random: Random, bound: number): boolean => random.below(bound) === 0;

function weighted<T>(random: Random, choices: readonly (readonly [number, Draw<T>])[]): T {
  let left = random.below(choices.reduce((sum, [weight]) => sum + weight, 0));
  for (const [weight, draw] of choices) {
    if (left < weight) return draw(random);
    left -= weight;
  }
  throw new Error('weights add up');
}

const NUMBERED = [0, 1, 2, 3].map((number) => `~/q/n-000000000${number}`);
const PATHS = ['~/a', '~/a', '~/a/b', '~/a/b', '~/a/b/c', '~/b', '~/b', '~/q', '~/s', '~/s/x', '~'];
const ODD_PATHS = [
  '',
  'a',
  '/',
  '~/',
  '~//a',
  '~/a/',
  '~/a/.',
  '~/a/./b',
  '~/a/..',
  '~/\u0000',
  '~/\u0001',
  '~/a b',
  '~/größe',
  '~/\ufff0',
  '~/a/b/c/d/e',
];
/** Nodes that exist from the start. */
const FIRST_PATHS = ['/zookeeper', '/zookeeper/quota', '/zookeeper/config'];
/** A container node with a permanent child, so that its deletion does not depend on timing. */
const BOX = '~/box';
const KEPT = '~/box/kept';
const HOUR_MS = 3_600_000;

const drawPath: Draw<string> = (random) => {
  if (oneIn(random, 25)) return pick(random, ODD_PATHS);
  return pick(random, oneIn(random, 6) ? NUMBERED : PATHS);
};
const drawPathRead: Draw<string | null> = (random) => {
  if (oneIn(random, 300)) return null;
  return oneIn(random, 15)
    ? pick(random, [BOX, KEPT, '~/crate', ...FIRST_PATHS])
    : drawPath(random);
};
const drawVersion: Draw<number> = (random) =>
  random.below(2) ? -1 : pick(random, [0, 0, 1, 1, 2, 3, 7, -2, 2 ** 31 - 1]);
const drawData: Draw<string | null> = (random) =>
  pick(random, ['', 'x', 'some more', 'ü', 'x'.repeat(100), null]);

const drawCreate: Draw<ZkWrite> = (random) => {
  const op = pick(random, ['create', 'create', 'create2'] as const);
  const isQueued = oneIn(random, 5);
  const path = isQueued ? '~/q/n-' : drawPath(random);
  const usual = isQueued ? [2, 2, 3] : [0, 0, 0, 1, 2, 3];
  const flags = pick(random, oneIn(random, 40) ? [5, 6, 7, -1] : usual);
  return { op, path, data: drawData(random), acl: drawAccess(random, path), flags };
};
const drawCrate: Draw<ZkWrite> = (random) => {
  const path = '~/crate';
  const common = { path, data: drawData(random), acl: drawAccess(random, path) };
  if (oneIn(random, 2)) return { op: 'createContainer', ...common, flags: 4 };
  return { op: 'createTtl', ...common, flags: 5, ttl: pick(random, [HOUR_MS, HOUR_MS, 0, -1]) };
};
const drawDelete: Draw<ZkWrite> = (random) => ({
  op: 'delete',
  path: oneIn(random, 20) ? pick(random, [BOX, '~/crate', ...FIRST_PATHS]) : drawPath(random),
  version: drawVersion(random),
});
const drawSetData: Draw<ZkWrite> = (random) => ({
  op: 'setData',
  path: drawPathRead(random),
  data: drawData(random),
  version: drawVersion(random),
});
const drawCheck: Draw<ZkWrite> = (random) => ({
  op: 'check',
  path: drawPathRead(random),
  version: drawVersion(random),
});
const drawChange: Draw<ZkWrite> = (random) =>
  weighted(random, [
    [10, drawCreate],
    [1, drawCrate],
    [4, drawDelete],
    [6, drawSetData],
  ]);

const drawRead: Draw<ZkRead> = (random) => {
  const path = drawPathRead(random);
  const op = pick(random, ['exists', 'getData', 'getChildren', 'getChildren2'] as const);
  return { op, path, watch: !isClosed(path) && oneIn(random, 2) };
};

const drawMulti: Draw<ZkRequest> = (random) => {
  const draw = (): ZkWrite => (oneIn(random, 4) ? drawCheck(random) : drawChange(random));
  return { op: 'multi', parts: Array.from({ length: random.below(5) }, draw) };
};
const drawMultiRead: Draw<ZkRequest> = (random) => {
  const draw = (): ZkRead => ({
    ...drawRead(random),
    op: pick(random, ['getData', 'getChildren'] as const),
  });
  return { op: 'multiRead', parts: Array.from({ length: random.below(5) }, draw) };
};

const drawPaths = (random: Random, paths: readonly string[]): string[] =>
  Array.from({ length: random.below(4) }, () => pick(random, paths));

const WATCHED = PATHS.filter((path) => !isClosed(path));
/** Paths for persistent watches. Each path gets only one watch mode. */
const RECURSIVE = ['~/a', '~/q'];
const PERSISTENT = ['~', '~/b', '~/a/b', '~/a/b/c'];

/**
 * Generates a request about persistent watches. Restored watches claim to have missed nothing,
 * because Rollcall would deliver missed events and ZooKeeper would drop them.
 */
const drawPersistent: Draw<ZkRequest> = (random) =>
  weighted<ZkRequest>(random, [
    [3, () => ({ op: 'addWatch', path: pick(random, RECURSIVE), mode: 1 })],
    [3, () => ({ op: 'addWatch', path: pick(random, PERSISTENT), mode: 0 })],
    [2, () => drawWatcher(random, 3)],
    [
      2,
      () => ({
        op: 'setWatches2',
        seen: 'everything',
        data: [],
        exist: [],
        child: [],
        persistent: drawPaths(random, PERSISTENT),
        recursive: drawPaths(random, RECURSIVE),
      }),
    ],
  ]);

const drawOneShot: Draw<ZkRequest> = (random) => {
  if (oneIn(random, 2)) return drawWatcher(random, pick(random, [1, 2, 3]));
  return {
    op: pick(random, ['setWatches', 'setWatches2'] as const),
    seen: pick(random, ['everything', 0, 1, 5, 'nothing']),
    data: drawPaths(random, WATCHED),
    exist: drawPaths(random, WATCHED),
    child: drawPaths(random, WATCHED),
    persistent: [],
    recursive: [],
  };
};

const drawWatcher = (random: Random, kind: number): ZkRequest => {
  const op = pick(random, ['checkWatches', 'removeWatches'] as const);
  return { op, path: drawPath(random), kind };
};

const drawRest: Draw<ZkRequest> = (random) => {
  const path = drawPathRead(random);
  return weighted<ZkRequest>(random, [
    [3, () => ({ op: 'getAcl', path })],
    [
      3,
      () => ({ op: 'setAcl', path, acl: drawAccess(random, path), version: drawVersion(random) }),
    ],
    [2, () => ({ op: 'sync', path })],
    [2, () => ({ op: 'getAllChildrenNumber', path })],
    [2, () => ({ op: 'getEphemerals', path: pick(random, ['', '/', '~', '~/a', '~/q/n', null]) })],
    [1, () => ({ op: 'whoAmI' })],
  ]);
};

const drawAsk: Draw<ZkRequest> = (random) =>
  weighted(random, [
    [40, drawChange],
    [40, drawRead],
    [8, drawMulti],
    [3, drawMultiRead],
    [10, drawRest],
    [1, (again) => ({ op: 'cut', of: drawAsk(again), bytes: 1 + again.below(9) })],
  ]);

const drawBox: Draw<readonly ZkRequest[]> = (random) => [
  { op: 'createContainer', path: BOX, data: '', acl: drawAccess(random, BOX), flags: 4 },
  { op: 'create', path: KEPT, data: '', acl: drawAccess(random, KEPT), flags: 0 },
];

const GREETINGS: readonly Greeting[] = [
  'wrong password',
  'unknown session',
  'old client',
  'short timeout',
  'long timeout',
];
/** Requests with unknown opcodes, and one operation that is not allowed. */
const UNKNOWN = [
  { opcode: 999, body: '' },
  { opcode: -5, body: '00' },
  { opcode: 16, body: 'ff'.repeat(20) },
];
/** Invalid frame lengths, and a frame without a header, in hex. */
const SPOILT = ['ffffffff', '7fffffff', '00100000', '00000000', '0000000400000001'];

/**
 * Returns a request generator for `client`. Client 0 sets only persistent watches, because
 * ZooKeeper forgets the first watch when one connection has both kinds on the same path.
 */
function drawAskOf(client: number): Draw<ZkRequest> {
  return (random) => {
    const ask = drawAsk(random);
    return client === 0 ? withoutWatch(ask) : ask;
  };
}

function withoutWatch(ask: ZkRequest): ZkRequest {
  if (ask.op === 'cut') return { ...ask, of: withoutWatch(ask.of) };
  if (ask.op === 'multiRead') {
    return { ...ask, parts: ask.parts.map((part) => ({ ...part, watch: false })) };
  }
  return 'watch' in ask ? { ...ask, watch: false } : ask;
}

const drawAsks = (random: Random, client: number, length: number): ZkRequest[] =>
  Array.from({ length }, () => drawAskOf(client)(random));

const drawStep = (random: Random, client: number): Step =>
  weighted<Step>(random, [
    [300, () => ({ do: 'ask', client, asks: [drawAskOf(client)(random)] })],
    [
      25,
      () => ({ do: 'ask', client, asks: [(client === 0 ? drawPersistent : drawOneShot)(random)] }),
    ],
    [40, () => ({ do: 'ask', client, asks: drawAsks(random, client, 2 + random.below(12)) })],
    [6, () => ({ do: 'ask', client, asks: drawBox(random) })],
    // Send auth on its own, because ZooKeeper responds to it ahead of earlier requests.
    [8, () => ({ do: 'ask', client, asks: [drawAuth(random)] })],
    // Send a ping on its own, because Rollcall responds only after the leader has acknowledged it.
    [2, () => ({ do: 'ask', client, asks: [{ op: 'ping' }] })],
    [1, () => ({ do: 'ask', client, asks: [{ op: 'raw', ...pick(random, UNKNOWN) }] })],
    [8, () => ({ do: 'drop', client })],
    [2, () => ({ do: 'take over', client })],
    [3, () => ({ do: 'close', client })],
    [2, () => ({ do: 'greet', client, as: pick(random, GREETINGS) })],
    [1, () => ({ do: 'spoil', client, bytes: pick(random, SPOILT) })],
  ]);

/**
 * Generates steps in which the server expires something on its own: a session and a TTL node. Empty
 * containers are not covered, because they last a minute.
 */
const drawEnds = (random: Random, client: number): readonly Step[] => {
  const path = '~/brief';
  const brief: ZkRequest = { op: 'createTtl', path, data: '', acl: OPEN, flags: 5, ttl: 300 };
  return [
    { do: 'expire', client, asks: drawAsks(random, client, 10) },
    { do: 'outlive', client, asks: [brief], path },
  ];
};

/** Generates a random sequence. `withExpiries` adds steps that take several seconds. */
export function drawSequence(random: Random, steps: number, withEnds: boolean): readonly Step[] {
  const clients = 2 + random.below(3);
  const first = ['~/a', '~/a/b', '~/b', '~/q', '~/s'].map(
    (path): ZkRequest => ({
      op: 'create',
      path,
      data: 'x',
      acl: drawAccess(random, path),
      flags: 0,
    }),
  );
  const rest = Array.from({ length: steps }, () => drawStep(random, random.below(clients)));
  const ends = withEnds ? drawEnds(random, random.below(clients)) : [];
  return [{ do: 'ask', client: 1, asks: first }, ...rest, ...ends];
}
