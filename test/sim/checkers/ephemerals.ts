/**
 * Checks that ephemeral nodes live and die with their session (guarantee S1, S12, I12). They are
 * deleted only for allowed causes, all nodes of a session are deleted at the revision that ends it,
 * and an ended session creates none.
 */
import type { EventBatch, TreeEvent } from '../../../src/common/model/event.js';
import type { Checker, Violation } from './history.js';
import { getReplay, type SessionEnd } from './model/replay.js';

const ALLOWED_DELETE_CAUSES: ReadonlySet<TreeEvent['cause']> = new Set([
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
  const { ended } = getReplay(history);
  const owners = new OwnershipTracker(ended);
  for (const { path, stat } of history.truth.base) owners.setOwner(path, stat.owner);
  for (const batch of history.truth.batches) owners.applyBatch(batch);
  return [...owners.violations, ...owners.findOrphans()];
};

class OwnershipTracker {
  readonly violations: Violation[] = [];
  readonly #ended: ReadonlyMap<number, SessionEnd>;
  readonly #ownerOf = new Map<string, number>();
  readonly #paths = new Map<number, Set<string>>();

  constructor(ended: ReadonlyMap<number, SessionEnd>) {
    this.#ended = ended;
  }

  setOwner(path: string, owner: number): void {
    const previousOwner = this.#ownerOf.get(path) ?? 0;
    if (previousOwner === owner) return;
    this.#paths.get(previousOwner)?.delete(path);
    this.#ownerOf.set(path, owner);
    const paths = this.#paths.get(owner) ?? new Set();
    if (owner !== 0) this.#paths.set(owner, paths.add(path));
  }

  applyBatch({ events, revision }: EventBatch): void {
    const affectedOwners = new Set<number>();
    for (const event of events) {
      const { type, path, stat } = event;
      if (type !== 'deleted') this.#checkOwnerAlive(event);
      else if (stat.owner !== 0) affectedOwners.add(this.#checkDeletion(event));
      this.setOwner(path, type === 'deleted' ? 0 : stat.owner);
    }
    for (const owner of affectedOwners) this.#checkAllDeleted(owner, revision);
  }

  #checkOwnerAlive({ path, stat: { owner }, revision }: TreeEvent): void {
    const end = owner === 0 ? undefined : this.#ended.get(owner);
    if (end !== undefined && end.revision < revision)
      this.#reportViolation(
        `${path} is owned at revision ${revision} by session ${owner}, which ended at ${end.revision}`,
      );
  }

  #checkDeletion({ path, cause, revision, stat: { owner } }: TreeEvent): number {
    if (!ALLOWED_DELETE_CAUSES.has(cause))
      this.#reportViolation(
        `${path} was deleted at revision ${revision} with the disallowed cause ${cause}`,
      );
    const isSessionEnd = cause === 'expiry' || cause === 'grace' || cause === 'revoke';
    const end = this.#ended.get(owner);
    if (isSessionEnd && (end?.revision !== revision || end.cause !== cause))
      this.#reportViolation(
        `${path} was deleted at revision ${revision} with cause ${cause}, but its session did not end`,
      );
    return owner;
  }

  #checkAllDeleted(owner: number, revision: number): void {
    if (this.#ended.get(owner)?.revision !== revision) return;
    const [remainingPath] = this.#paths.get(owner) ?? [];
    if (remainingPath !== undefined)
      this.#reportViolation(
        `${remainingPath} still exists after revision ${revision}, at which its session ${owner} ended`,
      );
  }

  /** Reports the nodes of ended sessions for which no delete event was emitted. */
  findOrphans(): readonly Violation[] {
    return [...this.#ended].flatMap(([owner, { revision }]) => {
      const [remainingPath] = this.#paths.get(owner) ?? [];
      if (remainingPath === undefined) return [];
      const text = `${remainingPath} outlives its session ${owner}, which ended at ${revision}`;
      return [{ rule: 'I12 ephemerals', text }];
    });
  }

  #reportViolation(text: string): void {
    this.violations.push({ rule: 'I12 ephemerals', text });
  }
}
