/** The API operation that lists locks, semaphores, elections and groups. */
import type * as wire from '../../common/gen/index.js';
import { invalidArgument, type RollcallError } from '../../common/model/errors.js';
import { ROOT, validatePath } from '../../common/model/path.js';
import type { Query } from '../../server/member/read-query-types.js';
import { type CallerInfo, type OperationsOf, readOperation } from './operation.js';

/** A path cannot contain it. */
const SEPARATOR = '\0';

export const QUEUE_OPERATIONS: OperationsOf<Pick<wire.Services['Coordination'], 'Queues'>> = {
  Queues: readOperation('queues', toQueuesQuery, ({ queues, next, isPartial }) => ({
    queues,
    isPartial,
    nextAfter: next ? Buffer.from(next.path + SEPARATOR + next.node).toString('base64url') : '',
  })),
};

function toQueuesQuery(request: wire.QueuesRequest, caller: CallerInfo): Query | RollcallError {
  const { isExact, key, find, hasUnservedKeys, contenderLimit, keyLimit } = request;
  const path = request.path || ROOT;
  const error = validatePath(path);
  if (error !== undefined) return invalidArgument(error);
  const filter = { path, isExact, key, find, hasUnservedKeys, contenderLimit, keyLimit };
  const query = { type: 'queues', ...filter, time: caller.registeredAt } as const;
  if (request.after === '') return { ...query, after: undefined };
  const [last = '', node] = Buffer.from(request.after, 'base64url').toString().split(SEPARATOR);
  if (node === undefined || validatePath(last) !== undefined)
    return invalidArgument('after must be the next_after of a previous response');
  return { ...query, after: { path: last, node } };
}
