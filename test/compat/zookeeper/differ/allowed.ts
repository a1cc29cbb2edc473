/**
 * The cases in which the ZooKeeper adapter deliberately responds differently from ZooKeeper, each
 * defined as narrowly as possible. docs/compatibility/zookeeper.md has a row with the reason for
 * each, under the same name.
 */
import type { Value } from '../../../support/zookeeper/answers.js';
import { getOpcode, OPCODES, type ZkRequest } from '../../../support/zookeeper/asks.js';
import type { Difference } from './compare.js';

interface Allowed {
  readonly name: string;
  readonly covers: (difference: Difference, ask: ZkRequest) => boolean;
}

export const ALLOWED: readonly Allowed[] = [
  {
    name: 'invalid paths',
    covers: ({ place, expected, found }, ask) =>
      isImpossible(pathAt(place, ask), ask) &&
      (!isChange(ask) || (isRefusal(expected) && isRefusal(found))),
  },
  {
    name: 'invalid operations in a transaction',
    covers: ({ place, expectedEntry }, ask) =>
      ask.op === 'multi' &&
      /^body\.(error|result)$/.test(place) &&
      expectedEntry?.what === 'answer' &&
      expectedEntry.kind === MARSHALLING_ERROR,
  },
  {
    name: 'built-in nodes',
    covers: ({ place }, ask) =>
      pathAt(place, ask)?.startsWith('/zookeeper') === true &&
      /\.(c|m|p)zxid|\.(c|m)time|\.(c|a)version/.test(place),
  },
  {
    name: 'counts of unreadable nodes',
    covers: ({ place, expected, found }, ask) =>
      ask.op === 'getAllChildrenNumber' &&
      place === 'body.result' &&
      isCount(expected) &&
      isCount(found) &&
      found < expected,
  },
  {
    name: 'existence of unreadable nodes',
    covers: ({ place, expectedEntry }, ask) =>
      getOpcode(ask) === OPCODES.exists &&
      place.startsWith('body.') &&
      expectedEntry?.what === 'answer' &&
      expectedEntry.kind === NO_AUTH,
  },
  {
    name: 'create2 in a transaction',
    covers: ({ place }, ask) => {
      const part = /^body\.result\.(\d+)\.(type|body)$/.exec(place)?.[1];
      return ask.op === 'multi' && part !== undefined && ask.parts[Number(part)]?.op === 'create2';
    },
  },
  {
    name: 'pings',
    covers: ({ place }, ask) => getOpcode(ask) === OPCODES.ping && place === 'zxid',
  },
  {
    name: 'watches of other clients',
    covers: ({ place, expected, found }, ask) =>
      getOpcode(ask) === OPCODES.checkWatches &&
      place === 'body.error' &&
      expected === 0 &&
      found === NO_WATCHER,
  },
];

const MARSHALLING_ERROR = -5;
const NO_AUTH = -102;
const NO_WATCHER = -121;

export function isAllowed(difference: Difference): boolean {
  const { expectedEntry, foundEntry } = difference;
  if (expectedEntry?.what !== 'answer' || foundEntry?.what !== 'answer') return false;
  return ALLOWED.some(({ covers }) => covers(difference, expectedEntry.ask));
}

const isChange = (ask: ZkRequest): boolean =>
  'data' in ask || 'version' in ask || ask.op === 'multi';
const isCount = (value: Value): value is number => typeof value === 'number' && value >= 0;
const isRefusal = (value: Value): boolean => typeof value === 'number' && value < 0;
/** Returns true for paths that ZooKeeper's client libraries reject before sending a request. */
function isImpossible(path: string | null | undefined, ask: ZkRequest): boolean {
  if (path === undefined) return false;
  if (path === null) return getOpcode(ask) === OPCODES.addWatch;
  if (!/^\/([^/]+(\/[^/]+)*)?$/.test(path)) return true;
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for.
  return /\/\.\.?(\/|$)|[\u0000-\u001f\u007f-\u009f\ud800-\uf8ff\ufff0-\uffff]/.test(path);
}

/**
 * Returns the node path of the request, or of the transaction operation, that the differing
 * response field belongs to.
 */
function pathAt(place: string, ask: ZkRequest): string | null | undefined {
  if (ask.op === 'cut') return pathAt(place, ask.of);
  if ('path' in ask) return ask.path;
  const part = /^body\.result\.(\d+)\./.exec(place)?.[1];
  return 'parts' in ask && part !== undefined ? ask.parts[Number(part)]?.path : undefined;
}
