/**
 * Completes recursive deletions. A client deletes the children that it has listed and then their
 * parent, which fails if the list omitted an instance; Curator then retries until its stack
 * overflows. So a connection that has listed a service deletes those instances with the service's
 * node, atomically. Any other deletion of that node fails with NotEmpty, and loses no registration.
 */
import type { Outcome } from '../../common/model/command-outcome.js';
import { childPath, lastPathSegment, parentPath } from '../../common/model/path.js';
import type { ZooKeeperRequest } from './jute/messages.js';

type Multi = Extract<ZooKeeperRequest, { readonly type: 'multi' }>;

/** Maximum number of services for which a connection remembers its last child list. */
const LISTS_MAX = 1_000;

/** A request with additional deletions. */
export interface ExtendedRequest {
  readonly multi: Multi;
  /** Converts the outcome of `multi` to that of the client's request. */
  toClientOutcome(outcome: Outcome): Outcome;
}

export class RecursiveDeletes {
  /** The names that the last child list of each service omitted, by path, oldest first. */
  readonly #omitted = new Map<string, ReadonlySet<string>>();
  readonly #isOmitted: (path: string) => boolean;

  constructor(isOmitted: (path: string) => boolean) {
    this.#isOmitted = isOmitted;
  }

  /** Records a child list that was read without a watch. A caller that sets one deletes nothing. */
  onListed(path: string, omitted: ReadonlySet<string> | undefined): void {
    if (this.#omitted.size > 0) this.#omitted.delete(path);
    if (omitted === undefined) return;
    this.#omitted.set(path, omitted);
    if (this.#omitted.size > LISTS_MAX) this.#omitted.delete(this.#omitted.keys().next().value!);
  }

  /** Returns undefined if the request needs no additional deletion. */
  extend(request: ZooKeeperRequest): ExtendedRequest | undefined {
    if (this.#omitted.size === 0 || (request.type !== 'delete' && request.type !== 'multi'))
      return undefined;
    const requested = request.type === 'multi' ? request.operations : [request];
    const operations: Multi['operations'][number][] = [];
    /** The position of each requested operation in `operations`. */
    const positions = requested.map((operation) => {
      if (operation.type === 'delete')
        for (const path of this.#takeChildren(operation.path))
          operations.push({ type: 'delete', path, version: -1 });
      return operations.push(operation) - 1;
    });
    if (operations.length === requested.length) return undefined;
    const toClientOutcome = (outcome: Outcome): Outcome => {
      if (outcome.type === 'transacted') {
        const results = positions.map((position) => outcome.results[position]!);
        return request.type === 'multi' ? { ...outcome, results } : results[0]!;
      }
      if (outcome.type !== 'refused') return outcome;
      const position = positions.findIndex((position) => position >= outcome.position);
      const hasListChanged = positions[position] !== outcome.position && outcome.code === 'NO_NODE';
      return { ...outcome, position, code: hasListChanged ? 'NOT_EMPTY' : outcome.code };
    };
    return { multi: { type: 'multi', operations }, toClientOutcome };
  }

  /** Returns the children that must be deleted before the node at `path`. */
  #takeChildren(path: string): string[] {
    const [parent, name] = [parentPath(path)!, lastPathSegment(path)];
    const siblings = this.#omitted.get(parent);
    if (siblings?.has(name))
      this.#omitted.set(parent, new Set([...siblings].filter((sibling) => sibling !== name)));
    const names = this.#omitted.get(path) ?? [];
    this.#omitted.delete(path);
    return Array.from(names, (name) => childPath(path, name)).filter(this.#isOmitted);
  }
}
