/**
 * The instances that the load balancer can pick from, each with its load and health. A change reads
 * only the changed instances, and copies references to the others. A list that has been returned is
 * never mutated.
 */
import { diffLists, type ListDiff } from '../../common/catalog/list-diff.js';
import { alwaysReceivesTraffic, isRoutable } from '../../common/catalog/routing.js';
import type { Instance } from '../../common/model/instance.js';
import type { Candidate } from '../balancers/candidate-selection.js';
import { LoadTracker } from '../balancers/load-tracker.js';
import type { HealthTracker } from '../health/health-tracker.js';

/** Each change moves the rest of the list, so a rebuild is cheaper than many. */
const SPLICES_MAX = 32;

export class CandidateList {
  readonly loads = new LoadTracker();
  #listed: readonly Instance[] = [];
  #routable: readonly Instance[] = [];
  /** One healthy candidate for each entry of `#routable`. */
  #candidates: readonly Candidate[] = [];
  #conditionalCount = 0;

  /** True if, without a version policy, `route` selects all of any part of `instances`. */
  get allReceiveTraffic(): boolean {
    return this.#conditionalCount === 0;
  }

  /** The routable instances, in registration order. */
  get instances(): readonly Instance[] {
    return this.#routable;
  }

  /** Replaces the instance list, which must be in registration order. Returns how `instances` changed. */
  replace(listed: readonly Instance[]): ListDiff<Instance> {
    const diff = diffLists(this.#listed, listed);
    const [removed, added] = [diff.removed.filter(isRoutable), diff.added.filter(isRoutable)];
    this.#listed = listed;
    this.#conditionalCount += countConditional(added) - countConditional(removed);
    if (removed.length + added.length > SPLICES_MAX) this.#rebuild();
    else this.#splice(removed, added);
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

  #rebuild(): void {
    this.#routable = this.#listed.filter(isRoutable);
    this.#candidates = this.#routable.map((instance) => this.#createCandidate(instance));
  }

  /** The built-in array methods neither read the instances nor wait for the JIT compiler. */
  #splice(removed: readonly Instance[], added: readonly Instance[]): void {
    const listed = this.#listed;
    const routable = this.#routable.slice();
    const candidates = this.#candidates.slice();
    for (const instance of removed) {
      const index = routable.indexOf(instance);
      routable.splice(index, 1);
      candidates.splice(index, 1);
    }
    for (const instance of added) {
      let previous = listed.indexOf(instance) - 1;
      while (previous >= 0 && !isRoutable(listed[previous]!)) previous--;
      const index = previous < 0 ? 0 : routable.indexOf(listed[previous]!) + 1;
      routable.splice(index, 0, instance);
      candidates.splice(index, 0, this.#createCandidate(instance));
    }
    this.#routable = routable;
    this.#candidates = candidates;
  }

  #createCandidate(instance: Instance): Candidate {
    const load = this.loads.getOrCreate(instance.id);
    return { instance, load, weight: instance.weight, isUsable: true, isHalfOpen: false };
  }
}

/** Counts the instances whose traffic depends on the others. */
function countConditional(instances: readonly Instance[]): number {
  return instances.filter((instance) => !alwaysReceivesTraffic(instance)).length;
}
