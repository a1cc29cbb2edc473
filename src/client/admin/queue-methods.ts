/** The admin method that lists locks, semaphores, elections and groups. */
import { check } from '../../common/model/check-options.js';
import { appendQueues, type Queue, type QueuePart } from '../../common/model/queues.js';
import { services } from '../../common/rpc/service-definitions.js';
import { readAllPages } from '../core/responses.js';
import { checkOptions } from '../core/validate-arguments.js';
import type * as api from '../types.js';
import type { AdminRpc } from './admin-rpc.js';

export function createQueueMethods(rpc: AdminRpc): Pick<api.Admin, 'queues'> {
  return {
    async queues(options = {}) {
      checkOptions('queues', options);
      const { path, isExact, key, find, hasUnservedKeys, contenderLimit, keyLimit } = options;
      // The API reads an empty text as no filter, and would list every queue.
      check('path', path !== '', 'a non-empty string');
      check('key', key !== '', 'a non-empty string');
      const filter = { path, isExact, key, find, hasUnservedKeys, contenderLimit, keyLimit };
      const pages = await readAllPages((after) => {
        const request = { ...filter, after, ...rpc.readOptions(options) };
        return rpc.read(services.Coordination.Queues, request, options);
      });
      const queues: Queue[] = [];
      for (const page of pages) appendQueues(queues, page.queues as readonly QueuePart[]);
      return { queues, isPartial: pages.some(({ isPartial }) => isPartial) };
    },
  };
}
