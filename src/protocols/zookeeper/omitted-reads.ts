/**
 * Decides whether a read by path finds an instance that the client's child lists omit. It does, unless
 * a watch covers the read. Caches read the nodes that they know again after a reconnect, and drop one
 * only if it is missing, so such a read must agree with the watches, to which the node was deleted.
 */
import type { QueryResult } from '../../server/member/read-query-types.js';
import type { ZooKeeperRequest } from './jute/messages.js';
import type { Watches } from './watches/watches.js';

/** Maximum number of omitted instances that a connection is remembered to have tried to create. */
const CLAIMS_MAX = 1_000;

export class OmittedReads {
  /**
   * The omitted instances that the client has tried to create, oldest first. It is a server that has
   * restarted, and may watch its old node until that is deleted.
   */
  readonly #claimedPaths = new Set<string>();
  readonly #isOmitted: (path: string) => boolean;

  constructor(isOmitted: (path: string) => boolean) {
    this.#isOmitted = isOmitted;
  }

  onRequest(request: ZooKeeperRequest): void {
    if (request.type === 'multi')
      for (const operation of request.operations)
        if (operation.type === 'create') this.onRequest(operation);
    if (request.type !== 'create' || !this.#isOmitted(request.path)) return;
    const paths = this.#claimedPaths.add(request.path);
    if (paths.size > CLAIMS_MAX) paths.delete(paths.values().next().value!);
  }

  isHiddenFromWatches(path: string): boolean {
    return this.#isOmitted(path) && !this.#claimedPaths.has(path);
  }

  /** Returns the result as the client gets it. */
  apply(request: ZooKeeperRequest, result: QueryResult, watches: Watches): QueryResult {
    if (request.type === 'multiRead' && result.type === 'batch') {
      const { operations } = request;
      const results = result.results.map((item, i) => this.apply(operations[i]!, item, watches));
      return { ...result, results };
    }
    if (!('isOmitted' in result) || !('watch' in request) || this.#claimedPaths.has(request.path))
      return result;
    const isWatched =
      request.watch || (request.type === 'getData' && watches.isWatchedPersistently(request.path));
    return isWatched ? { type: 'stat', stat: undefined } : result;
  }
}
