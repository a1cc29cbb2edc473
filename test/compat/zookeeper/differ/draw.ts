/**
 * Generates random sequences for the differential test. It uses few paths, so that clients interact
 * on them, and mostly valid requests with some of every invalid kind. It avoids requests that two
 * runs against the same server could respond to differently.
 */
import type { Random } from '../../../../src/common/lib/environment.js';
import type { ZkRead, ZkRequest, ZkWrite } from '../../../support/zookeeper/requests.js';
import { isRestrictedPath, randomAcl, randomAuthRequest } from './draw-access.js';
import { OPEN_ACL } from './janitor.js';
import type { HandshakeVariant, Step } from './steps.js';

type RandomGenerator<T> = (random: Random) => T;

export function pick<T>(random: Random, values: readonly T[]): T {
  return values[random.below(values.length)]!;
}

const oneIn = (random: Random, bound: number): boolean => random.below(bound) === 0;

function weighted<T>(
  random: Random,
  choices: readonly (readonly [number, RandomGenerator<T>])[],
): T {
  let remaining = random.below(choices.reduce((sum, [weight]) => sum + weight, 0));
  for (const [weight, draw] of choices) {
    if (remaining < weight) return draw(random);
    remaining -= weight;
  }
  throw new Error('weights add up');
}

const SEQUENTIAL_PATHS = [0, 1, 2, 3].map((number) => `~/q/n-000000000${number}`);
const PATHS = ['~/a', '~/a', '~/a/b', '~/a/b', '~/a/b/c', '~/b', '~/b', '~/q', '~/s', '~/s/x', '~'];
const UNUSUAL_PATHS = [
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
const BUILT_IN_PATHS = ['/zookeeper', '/zookeeper/quota', '/zookeeper/config'];
/** A container node with a permanent child, so that its deletion does not depend on timing. */
const CONTAINER_PATH = '~/box';
const CONTAINER_CHILD_PATH = '~/box/kept';
const HOUR_MS = 3_600_000;

const drawPath: RandomGenerator<string> = (random) => {
  if (oneIn(random, 25)) return pick(random, UNUSUAL_PATHS);
  return pick(random, oneIn(random, 6) ? SEQUENTIAL_PATHS : PATHS);
};
const drawReadPath: RandomGenerator<string | null> = (random) => {
  if (oneIn(random, 300)) return null;
  return oneIn(random, 15)
    ? pick(random, [CONTAINER_PATH, CONTAINER_CHILD_PATH, '~/crate', ...BUILT_IN_PATHS])
    : drawPath(random);
};
const drawVersion: RandomGenerator<number> = (random) =>
  random.below(2) ? -1 : pick(random, [0, 0, 1, 1, 2, 3, 7, -2, 2 ** 31 - 1]);
const drawData: RandomGenerator<string | null> = (random) =>
  pick(random, ['', 'x', 'some more', 'ü', 'x'.repeat(100), null]);

const drawCreate: RandomGenerator<ZkWrite> = (random) => {
  const op = pick(random, ['create', 'create', 'create2'] as const);
  const isSequential = oneIn(random, 5);
  const path = isSequential ? '~/q/n-' : drawPath(random);
  const validFlags = isSequential ? [2, 2, 3] : [0, 0, 0, 1, 2, 3];
  const flags = pick(random, oneIn(random, 40) ? [5, 6, 7, -1] : validFlags);
  return { op, path, data: drawData(random), acl: randomAcl(random, path), flags };
};
const drawContainerOrTtlCreate: RandomGenerator<ZkWrite> = (random) => {
  const path = '~/crate';
  const common = { path, data: drawData(random), acl: randomAcl(random, path) };
  if (oneIn(random, 2)) return { op: 'createContainer', ...common, flags: 4 };
  return { op: 'createTtl', ...common, flags: 5, ttl: pick(random, [HOUR_MS, HOUR_MS, 0, -1]) };
};
const drawDelete: RandomGenerator<ZkWrite> = (random) => ({
  op: 'delete',
  path: oneIn(random, 20)
    ? pick(random, [CONTAINER_PATH, '~/crate', ...BUILT_IN_PATHS])
    : drawPath(random),
  version: drawVersion(random),
});
const drawSetData: RandomGenerator<ZkWrite> = (random) => ({
  op: 'setData',
  path: drawReadPath(random),
  data: drawData(random),
  version: drawVersion(random),
});
const drawCheck: RandomGenerator<ZkWrite> = (random) => ({
  op: 'check',
  path: drawReadPath(random),
  version: drawVersion(random),
});
const drawChange: RandomGenerator<ZkWrite> = (random) =>
  weighted(random, [
    [10, drawCreate],
    [1, drawContainerOrTtlCreate],
    [4, drawDelete],
    [6, drawSetData],
  ]);

const drawRead: RandomGenerator<ZkRead> = (random) => {
  const path = drawReadPath(random);
  const op = pick(random, ['exists', 'getData', 'getChildren', 'getChildren2'] as const);
  return { op, path, watch: !isRestrictedPath(path) && oneIn(random, 2) };
};

const drawMulti: RandomGenerator<ZkRequest> = (random) => {
  const draw = (): ZkWrite => (oneIn(random, 4) ? drawCheck(random) : drawChange(random));
  return { op: 'multi', parts: Array.from({ length: random.below(5) }, draw) };
};
const drawMultiRead: RandomGenerator<ZkRequest> = (random) => {
  const draw = (): ZkRead => ({
    ...drawRead(random),
    op: pick(random, ['getData', 'getChildren'] as const),
  });
  return { op: 'multiRead', parts: Array.from({ length: random.below(5) }, draw) };
};

const drawPaths = (random: Random, paths: readonly string[]): string[] =>
  Array.from({ length: random.below(4) }, () => pick(random, paths));

const WATCHED = PATHS.filter((path) => !isRestrictedPath(path));
/** Paths for persistent watches. Each path gets only one watch mode. */
const RECURSIVE = ['~/a', '~/q'];
const PERSISTENT = ['~', '~/b', '~/a/b', '~/a/b/c'];

/**
 * Generates a request about persistent watches. Restored watches claim to have missed nothing,
 * because Rollcall would deliver missed events and ZooKeeper would drop them.
 */
const drawPersistentWatchRequest: RandomGenerator<ZkRequest> = (random) =>
  weighted<ZkRequest>(random, [
    [3, () => ({ op: 'addWatch', path: pick(random, RECURSIVE), mode: 1 })],
    [3, () => ({ op: 'addWatch', path: pick(random, PERSISTENT), mode: 0 })],
    [2, () => drawCheckOrRemoveWatches(random, 3)],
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

const drawOneShotWatchRequest: RandomGenerator<ZkRequest> = (random) => {
  if (oneIn(random, 2)) return drawCheckOrRemoveWatches(random, pick(random, [1, 2, 3]));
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

const drawCheckOrRemoveWatches = (random: Random, kind: number): ZkRequest => {
  const op = pick(random, ['checkWatches', 'removeWatches'] as const);
  return { op, path: drawPath(random), kind };
};

const drawOtherRequest: RandomGenerator<ZkRequest> = (random) => {
  const path = drawReadPath(random);
  return weighted<ZkRequest>(random, [
    [3, () => ({ op: 'getAcl', path })],
    [3, () => ({ op: 'setAcl', path, acl: randomAcl(random, path), version: drawVersion(random) })],
    [2, () => ({ op: 'sync', path })],
    [2, () => ({ op: 'getAllChildrenNumber', path })],
    [2, () => ({ op: 'getEphemerals', path: pick(random, ['', '/', '~', '~/a', '~/q/n', null]) })],
    [1, () => ({ op: 'whoAmI' })],
  ]);
};

const drawRequest: RandomGenerator<ZkRequest> = (random) =>
  weighted(random, [
    [40, drawChange],
    [40, drawRead],
    [8, drawMulti],
    [3, drawMultiRead],
    [10, drawOtherRequest],
    [
      1,
      (nestedRandom) => ({
        op: 'cut',
        of: drawRequest(nestedRandom),
        bytes: 1 + nestedRandom.below(9),
      }),
    ],
  ]);

const drawContainerWithChild: RandomGenerator<readonly ZkRequest[]> = (random) => [
  {
    op: 'createContainer',
    path: CONTAINER_PATH,
    data: '',
    acl: randomAcl(random, CONTAINER_PATH),
    flags: 4,
  },
  {
    op: 'create',
    path: CONTAINER_CHILD_PATH,
    data: '',
    acl: randomAcl(random, CONTAINER_CHILD_PATH),
    flags: 0,
  },
];

const HANDSHAKE_VARIANTS: readonly HandshakeVariant[] = [
  'wrong password',
  'unknown session',
  'old client',
  'short timeout',
  'long timeout',
];
/** Requests with unknown opcodes, and one operation that is not allowed. */
const UNKNOWN_REQUESTS = [
  { opcode: 999, body: '' },
  { opcode: -5, body: '00' },
  { opcode: 16, body: 'ff'.repeat(20) },
];
/** Invalid frame lengths, and a frame without a header, in hex. */
const CORRUPT_FRAMES = ['ffffffff', '7fffffff', '00100000', '00000000', '0000000400000001'];

/**
 * Returns a request generator for `client`. Client 0 sets only persistent watches, because
 * ZooKeeper forgets the first watch when one connection has both kinds on the same path.
 */
function requestGeneratorFor(client: number): RandomGenerator<ZkRequest> {
  return (random) => {
    const request = drawRequest(random);
    return client === 0 ? withoutWatch(request) : request;
  };
}

function withoutWatch(request: ZkRequest): ZkRequest {
  if (request.op === 'cut') return { ...request, of: withoutWatch(request.of) };
  if (request.op === 'multiRead') {
    return { ...request, parts: request.parts.map((part) => ({ ...part, watch: false })) };
  }
  return 'watch' in request ? { ...request, watch: false } : request;
}

const drawRequests = (random: Random, client: number, length: number): ZkRequest[] =>
  Array.from({ length }, () => requestGeneratorFor(client)(random));

const drawStep = (random: Random, client: number): Step =>
  weighted<Step>(random, [
    [300, () => ({ do: 'ask', client, asks: [requestGeneratorFor(client)(random)] })],
    [
      25,
      () => ({
        do: 'ask',
        client,
        asks: [(client === 0 ? drawPersistentWatchRequest : drawOneShotWatchRequest)(random)],
      }),
    ],
    [40, () => ({ do: 'ask', client, asks: drawRequests(random, client, 2 + random.below(12)) })],
    [6, () => ({ do: 'ask', client, asks: drawContainerWithChild(random) })],
    // Send auth on its own, because ZooKeeper responds to it ahead of earlier requests.
    [8, () => ({ do: 'ask', client, asks: [randomAuthRequest(random)] })],
    // Send a ping on its own, because Rollcall responds only after the leader has acknowledged it.
    [2, () => ({ do: 'ask', client, asks: [{ op: 'ping' }] })],
    [1, () => ({ do: 'ask', client, asks: [{ op: 'raw', ...pick(random, UNKNOWN_REQUESTS) }] })],
    [8, () => ({ do: 'drop', client })],
    [2, () => ({ do: 'take over', client })],
    [3, () => ({ do: 'close', client })],
    [2, () => ({ do: 'greet', client, as: pick(random, HANDSHAKE_VARIANTS) })],
    [1, () => ({ do: 'spoil', client, bytes: pick(random, CORRUPT_FRAMES) })],
  ]);

/**
 * Generates steps in which the server expires something on its own: a session and a TTL node. Empty
 * containers are not covered, because they last a minute.
 */
const drawExpirySteps = (random: Random, client: number): readonly Step[] => {
  const path = '~/brief';
  const createTtlRequest: ZkRequest = {
    op: 'createTtl',
    path,
    data: '',
    acl: OPEN_ACL,
    flags: 5,
    ttl: 300,
  };
  return [
    { do: 'expire', client, asks: drawRequests(random, client, 10) },
    { do: 'outlive', client, asks: [createTtlRequest], path },
  ];
};

/** Generates a random sequence. `withExpiries` adds steps that take several seconds. */
export function drawSequence(
  random: Random,
  steps: number,
  withExpiries: boolean,
): readonly Step[] {
  const clients = 2 + random.below(3);
  const setupRequests = ['~/a', '~/a/b', '~/b', '~/q', '~/s'].map(
    (path): ZkRequest => ({
      op: 'create',
      path,
      data: 'x',
      acl: randomAcl(random, path),
      flags: 0,
    }),
  );
  const randomSteps = Array.from({ length: steps }, () => drawStep(random, random.below(clients)));
  const expirySteps = withExpiries ? drawExpirySteps(random, random.below(clients)) : [];
  return [{ do: 'ask', client: 1, asks: setupRequests }, ...randomSteps, ...expirySteps];
}
