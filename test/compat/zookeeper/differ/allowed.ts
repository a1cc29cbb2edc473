/**
 * The cases in which the ZooKeeper adapter deliberately responds differently from ZooKeeper, each
 * defined as narrowly as possible. docs/compatibility/zookeeper.md has a row for each, under the
 * same name.
 */

import { getOpcode, OPCODES, type ZkRequest } from '../../../support/zookeeper/requests.js';
import type { Value } from '../../../support/zookeeper/responses.js';
import type { Difference } from './compare.js';

interface AllowedDifference {
  readonly name: string;
  readonly covers: (difference: Difference, request: ZkRequest) => boolean;
}

export const ALLOWED_DIFFERENCES: readonly AllowedDifference[] = [
  {
    name: 'invalid paths',
    covers: ({ fieldPath, expected, found }, request) =>
      isInvalidPath(pathAt(fieldPath, request), request) &&
      (!isWrite(request) || (isErrorCode(expected) && isErrorCode(found))),
  },
  {
    name: 'invalid operations in a transaction',
    covers: ({ fieldPath, expectedEntry }, request) =>
      request.op === 'multi' &&
      /^body\.(error|result)$/.test(fieldPath) &&
      expectedEntry?.what === 'answer' &&
      expectedEntry.kind === MARSHALLING_ERROR,
  },
  {
    name: 'built-in nodes',
    covers: ({ fieldPath }, request) =>
      pathAt(fieldPath, request)?.startsWith('/zookeeper') === true &&
      /\.(c|m|p)zxid|\.(c|m)time|\.(c|a)version/.test(fieldPath),
  },
  {
    name: 'counts of unreadable nodes',
    covers: ({ fieldPath, expected, found }, request) =>
      request.op === 'getAllChildrenNumber' &&
      fieldPath === 'body.result' &&
      isCount(expected) &&
      isCount(found) &&
      found < expected,
  },
  {
    name: 'existence of unreadable nodes',
    covers: ({ fieldPath, expectedEntry }, request) =>
      getOpcode(request) === OPCODES.exists &&
      fieldPath.startsWith('body.') &&
      expectedEntry?.what === 'answer' &&
      expectedEntry.kind === NO_AUTH,
  },
  {
    name: 'create2 in a transaction',
    covers: ({ fieldPath }, request) => {
      const part = /^body\.result\.(\d+)\.(type|body)$/.exec(fieldPath)?.[1];
      return (
        request.op === 'multi' &&
        part !== undefined &&
        request.parts[Number(part)]?.op === 'create2'
      );
    },
  },
  {
    name: 'pings',
    covers: ({ fieldPath }, request) => getOpcode(request) === OPCODES.ping && fieldPath === 'zxid',
  },
  {
    name: 'watches of other clients',
    covers: ({ fieldPath, expected, found }, request) =>
      getOpcode(request) === OPCODES.checkWatches &&
      fieldPath === 'body.error' &&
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
  return ALLOWED_DIFFERENCES.some(({ covers }) => covers(difference, expectedEntry.ask));
}

const isWrite = (request: ZkRequest): boolean =>
  'data' in request || 'version' in request || request.op === 'multi';
const isCount = (value: Value): value is number => typeof value === 'number' && value >= 0;
const isErrorCode = (value: Value): boolean => typeof value === 'number' && value < 0;
/** Returns true for paths that ZooKeeper's client libraries reject before sending a request. */
function isInvalidPath(path: string | null | undefined, request: ZkRequest): boolean {
  if (path === undefined) return false;
  if (path === null) return getOpcode(request) === OPCODES.addWatch;
  if (!/^\/([^/]+(\/[^/]+)*)?$/.test(path)) return true;
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern matches control characters on purpose.
  return /\/\.\.?(\/|$)|[\u0000-\u001f\u007f-\u009f\ud800-\uf8ff\ufff0-\uffff]/.test(path);
}

/**
 * Returns the node path of the request, or of the transaction operation, that the differing
 * response field belongs to.
 */
function pathAt(fieldPath: string, request: ZkRequest): string | null | undefined {
  if (request.op === 'cut') return pathAt(fieldPath, request.of);
  if ('path' in request) return request.path;
  const part = /^body\.result\.(\d+)\./.exec(fieldPath)?.[1];
  return 'parts' in request && part !== undefined ? request.parts[Number(part)]?.path : undefined;
}
