/**
 * Decides which reads of one connection find the instances that child lists omit. A read by path does,
 * unless a watch covers it. Caches read the nodes that they know again after a reconnect, and drop one
 * only if it is missing, so such a read must agree with the watches, to which the node was deleted.
 *
 * A client whose write has failed because of an omitted instance sees it, or it would retry forever.
 */
import { isServicePath } from '../../common/codec/instance.js';
import type { QueryResult } from '../../server/member/read-query-types.js';
import { NODE_EXISTS, NOT_EMPTY } from './jute/error-codes.js';
import type { ZooKeeperRequest } from './jute/messages.js';
import type { Watches } from './watches/watches.js';

/** Maximum number of paths of failed writes that a connection remembers. */
const CONFLICTS_MAX = 1_000;

export class OmittedReads {
  /**
   * Oldest first: the instances that the client could not create, such as its old node after a
   * restart, and the services that it could not delete and has not listed since.
   */
  readonly #conflicts = new Set<string>();
  readonly #isOmitted: (path: string) => boolean;

  constructor(isOmitted: (path: string) => boolean) {
    this.#isOmitted = isOmitted;
  }

  onRejected(request: ZooKeeperRequest, code: number | undefined): void {
    for (const write of request.type === 'multi' ? request.operations : [request]) {
      const isConflict =
        (write.type === 'create' && code === NODE_EXISTS && this.#isOmitted(write.path)) ||
        (write.type === 'delete' && code === NOT_EMPTY && isServicePath(write.path));
      if (isConflict && this.#conflicts.add(write.path).size > CONFLICTS_MAX)
        this.#conflicts.delete(this.#conflicts.values().next().value!);
    }
  }

  isHiddenFromWatches(path: string): boolean {
    return this.#isOmitted(path) && !this.#conflicts.has(path);
  }

  /** Returns the result as the client gets it. */
  apply(request: ZooKeeperRequest, result: QueryResult, watches: Watches): QueryResult {
    if (request.type === 'multiRead' && result.type === 'batch') {
      const { operations } = request;
      const results = result.results.map((item, i) => this.apply(operations[i]!, item, watches));
      return { ...result, results };
    }
    if (!('watch' in request)) return result;
    const { path, watch } = request;
    if (result.type === 'names' && result.allNames && !watch && this.#conflicts.delete(path)) {
      const stat = { ...result.stat!, childCount: result.allNames.size };
      return { type: 'names', stat, names: result.allNames };
    }
    if (!('isOmitted' in result) || this.#conflicts.has(path)) return result;
    if (watches.deletions.has(path)) return result;
    const isWatched = watch || (request.type === 'getData' && watches.isWatchedPersistently(path));
    return isWatched ? { type: 'stat', stat: undefined } : result;
  }
}
