/**
 * Checks that ephemeral nodes live and die with their session (contract S1, S12, I12). They are
 * deleted only for allowed causes, all nodes of a session are deleted at the revision that ends it,
 * and an ended session creates none.
 */
import type { EventBatch, TreeEvent } from '../../../src/model/event.js';
import type { Checker, Violation } from './history.js';
import { replayOf, type SessionEnd } from './model/replay.js';

const CAUSES: ReadonlySet<TreeEvent['cause']> = new Set([
  'client',
  'close',
  'expiry',
  'grace',
  'operator',
  'revoke',
  'restore',
  'loss',
  // A suspect's node is deleted when a client creates it again.
  'takeover',
]);

export const ephemerals: Checker = (history) => {
  const { ended } = replayOf(history);
  const owners = new Owners(ended);
  for (const { path, stat } of history.truth.base) owners.own(path, stat.owner);
  for (const batch of history.truth.batches) owners.take(batch);
  return [...owners.found, ...owners.outliving()];
};

class Owners {
  readonly found: Violation[] = [];
  readonly #ended: ReadonlyMap<number, SessionEnd>;
  readonly #ownerOf = new Map<string, number>();
  readonly #paths = new Map<number, Set<string>>();

  constructor(ended: ReadonlyMap<number, SessionEnd>) {
    this.#ended = ended;
  }

  own(path: string, owner: number): void {
    const before = this.#ownerOf.get(path) ?? 0;
    if (before === owner) return;
    this.#paths.get(before)?.delete(path);
    this.#ownerOf.set(path, owner);
    const paths = this.#paths.get(owner) ?? new Set();
    if (owner !== 0) this.#paths.set(owner, paths.add(path));
  }

  take({ events, revision }: EventBatch): void {
    const leaving = new Set<number>();
    for (const event of events) {
      const { type, path, stat } = event;
      if (type !== 'deleted') this.#checkMaker(event);
      else if (stat.owner !== 0) leaving.add(this.#gone(event));
      this.own(path, type === 'deleted' ? 0 : stat.owner);
    }
    for (const owner of leaving) this.#checkWhole(owner, revision);
  }

  #checkMaker({ path, stat: { owner }, revision }: TreeEvent): void {
    const end = owner === 0 ? undefined : this.#ended.get(owner);
    if (end !== undefined && end.revision < revision)
      this.#problem(`${path} is owned at revision ${revision} by session ${owner}, which ended at ${end.revision}`);
  }

  #gone({ path, cause, revision, stat: { owner } }: TreeEvent): number {
    if (!CAUSES.has(cause)) this.#problem(`${path} was deleted at revision ${revision} with the disallowed cause ${cause}`);
    const isEnd = cause === 'expiry' || cause === 'grace' || cause === 'revoke';
    const end = this.#ended.get(owner);
    if (isEnd && (end?.revision !== revision || end.cause !== cause))
      this.#problem(`${path} was deleted at revision ${revision} with cause ${cause}, but its session did not end`);
    return owner;
  }

  #checkWhole(owner: number, revision: number): void {
    if (this.#ended.get(owner)?.revision !== revision) return;
    const [left] = this.#paths.get(owner) ?? [];
    if (left !== undefined)
      this.#problem(`${left} still exists after revision ${revision}, at which its session ${owner} ended`);
  }

  /** Reports the nodes of ended sessions for which no delete event was emitted. */
  outliving(): readonly Violation[] {
    return [...this.#ended].flatMap(([owner, { revision }]) => {
      const [left] = this.#paths.get(owner) ?? [];
      if (left === undefined) return [];
      const text = `${left} outlives its session ${owner}, which ended at ${revision}`;
      return [{ rule: 'I12 ephemerals', text }];
    });
  }

  #problem(text: string): void {
    this.found.push({ rule: 'I12 ephemerals', text });
  }
}
