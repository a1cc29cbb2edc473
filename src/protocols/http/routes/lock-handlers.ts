/**
 * Lists the locks below /locks, where `rollcall lock` creates them: each lock's first holder, since
 * when, and the number of waiters. It is a short form of `GET /queues`.
 */

import { describeContender } from '../../../common/format/queues.js';
import { RollcallError } from '../../../common/model/errors.js';
import { isHolder, type Queue } from '../../../common/model/queues.js';
import { type JsonSchema, objectSchema } from '../../../common/rpc/proto-json.js';
import { expectQueryResult } from '../../api/operation.js';
import { formatQueueCursor, parseQueueCursor } from '../../api/queue-operations.js';
import { sendJson } from '../response-writer.js';
import type { Request, RequestParams } from './request-params.js';
import { type RouteDeps, withRequestClient } from './route-builders.js';

const LOCKS_ROOT = '/locks';

export const LOCKS_SCHEMA: JsonSchema = objectSchema({
  locks: {
    type: 'array',
    items: objectSchema({
      name: { type: 'string', description: 'the name for `rollcall lock`, such as web/report' },
      path: { type: 'string' },
      holder: {
        type: 'string',
        description: 'self-description of the holder; empty if the lock is free',
      },
      fencingToken: { type: 'integer', description: 'increases with every new holder' },
      session: { type: 'integer', description: 'session ID of the holder' },
      since: {
        type: 'integer',
        description: 'when the holder joined the queue, in Unix milliseconds',
      },
      waiting: { type: 'integer', description: 'number of clients waiting for the lock' },
    }),
  },
  revision: { type: 'integer' },
  nextAfter: { type: 'string', description: 'cursor for the next page; empty on the last page' },
});

export async function listLocks(
  c: Request,
  deps: RouteDeps,
  { after = '' }: RequestParams,
): Promise<Response> {
  const cursor = parseQueueCursor(String(after));
  if (cursor instanceof RollcallError) throw cursor;
  const query = { type: 'queues', path: LOCKS_ROOT, after: cursor, contenderLimit: 1 } as const;
  const delivery = await withRequestClient(c, deps, (localClient) => localClient.read(query));
  const { queues, next } = expectQueryResult(delivery, 'queues');
  const locks = queues
    .filter(({ path, kind }) => path !== LOCKS_ROOT && kind !== 'group')
    .map(describeLock);
  return sendJson(c, { locks, revision: delivery.revision, nextAfter: formatQueueCursor(next) });
}

function describeLock({ path, contenders, waiterCount }: Queue): object {
  const holder = contenders.find(isHolder);
  return {
    name: path.slice(LOCKS_ROOT.length + 1),
    path,
    holder: holder ? holder.value || describeContender(holder) : '',
    fencingToken: holder?.createRevision ?? 0,
    session: holder?.session ?? 0,
    since: holder?.since ?? 0,
    waiting: waiterCount,
  };
}
