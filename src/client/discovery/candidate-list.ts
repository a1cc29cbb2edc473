/**
 * The instances that the load balancer can pick from, each with its load and health. A change reads
 * only the changed instances, and copies references to the others. A list that has been returned is
 * never mutated.
 */
import { diffLists, type ListDiff } from '../../common/catalog/list-diff.js';
import { isRoutable } from '../../common/catalog/routing.js';
import type { Instance } from '../../common/model/instance.js';
import type { Candidate } from '../balancers/candidate-selection.js';
import { LoadTracker } from '../balancers/load-tracker.js';
import type { HealthTracker } from '../health/health-tracker.js';

export class CandidateList {
  readonly loads = new LoadTracker();
  #listed: readonly Instance[] = [];
  #routable: readonly Instance[] = [];
  /** One healthy candidate for each entry of `#routable`. */
  #candidates: readonly Candidate[] = [];

  /** The routable instances, in registration order. */
  get instances(): readonly Instance[] {
    return this.#routable;
  }

  /** Replaces the instance list, which must be in registration order. Returns how `instances` changed. */
  replace(listed: readonly Instance[]): ListDiff<Instance> {
    const diff = diffLists(this.#listed, listed);
    const [removed, added] = [diff.removed.filter(isRoutable), diff.added.filter(isRoutable)];
    this.#listed = listed;
    this.#merge(removed, added);
    this.loads.pruneDeparted({ removed, added });
    return { removed, added };
  }

  /** Returns the candidates with their current health and slow-start weights applied. */
  withHealth(
    health: HealthTracker,
    nowMs: number,
    avoidedIds: ReadonlyMap<string, unknown>,
  ): readonly Candidate[] {
    const affectedIds = [...health.listAffectedIds(), ...avoidedIds.keys()];
    if (affectedIds.length === 0) return this.#candidates;
    const affectedLoads = new Set(affectedIds.map((id) => this.loads.get(id)));
    return this.#candidates.map((candidate) => {
      const { instance, load } = candidate;
      if (!affectedLoads.has(load)) return candidate;
      const { id } = instance;
      const weight = instance.weight * health.slowStartFactor(id, nowMs);
      const isUsable = health.isUsable(id) && !avoidedIds.has(id);
      return { instance, load, weight, isUsable, isHalfOpen: health.isHalfOpen(id) };
    });
  }

  /** Both arguments are in the order of their lists, so one pass finds every position. */
  #merge(removed: readonly Instance[], added: readonly Instance[]): void {
    const previous = this.#routable;
    const length = previous.length - removed.length + added.length;
    const routable = new Array<Instance>(length);
    const candidates = new Array<Candidate>(length);
    let [from, to, removedCount, addedCount] = [0, 0, 0, 0];
    for (let i = 0; to < length; i++) {
      const instance = this.#listed[i]!;
      for (; removedCount < removed.length && previous[from] === removed[removedCount]; from++)
        removedCount++;
      if (addedCount < added.length && instance === added[addedCount])
        candidates[to] = this.#createCandidate(added[addedCount++]!);
      else if (instance === previous[from]) candidates[to] = this.#candidates[from++]!;
      else continue;
      routable[to++] = instance;
    }
    this.#routable = routable;
    this.#candidates = candidates;
  }

  #createCandidate(instance: Instance): Candidate {
    const load = this.loads.getOrCreate(instance.id);
    return { instance, load, weight: instance.weight, isUsable: true, isHalfOpen: false };
  }
}
