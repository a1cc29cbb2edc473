/** The API operation that lists locks, semaphores, elections and groups. */
import type * as wire from '../../common/gen/index.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import { ROOT, validatePath } from '../../common/model/path.js';
import type { QueueCursor } from '../../common/model/queues.js';
import type { Query } from '../../server/member/read-query-types.js';
import { type OperationsOf, readOperation } from './operation.js';

/** A path cannot contain it. */
const SEPARATOR = '\0';

export const QUEUE_OPERATIONS: OperationsOf<Pick<wire.Services['Coordination'], 'Queues'>> = {
  Queues: readOperation('queues', toQueuesQuery, ({ queues, next, isPartial }) => ({
    queues,
    isPartial,
    nextAfter: formatQueueCursor(next),
  })),
};

function toQueuesQuery(request: wire.QueuesRequest): Query | RollcallError {
  const { isExact, key, find, hasUnservedKeys, contenderLimit, keyLimit } = request;
  const path = request.path || ROOT;
  const error = validatePath(path);
  if (error !== undefined) return invalidArgument(error);
  const filter = { path, isExact, key, find, hasUnservedKeys, contenderLimit, keyLimit };
  const after = parseQueueCursor(request.after);
  return after instanceof RollcallError ? after : { type: 'queues', ...filter, after };
}

export function formatQueueCursor(cursor: QueueCursor | undefined): string {
  return cursor ? Buffer.from(cursor.path + SEPARATOR + cursor.node).toString('base64url') : '';
}

export function parseQueueCursor(text: string): QueueCursor | RollcallError | undefined {
  if (text === '') return undefined;
  const [path = '', node] = Buffer.from(text, 'base64url').toString().split(SEPARATOR);
  if (node === undefined || validatePath(path) !== undefined)
    return invalidArgument('after must be the next_after of a previous response');
  return { path, node };
}
