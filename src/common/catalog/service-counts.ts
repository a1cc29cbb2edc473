/**
 * Counts the instances of a service by everything that routing reads: region, version, status and
 * zero weight. Routing and the fallback then run on the groups, so the cost of a change does not
 * depend on the size of the service. Pure.
 */

import { groupBy } from '../lib/collections/group-by.js';
import { toAnnotations } from '../model/annotations.js';
import type { VersionPolicy } from '../model/split.js';
import type { Routable } from './routing.js';
import { getVersionKey } from './version-policy.js';

/** Equivalent instances. The fields of `Routable` are those of one of them, which may have left. */
export interface InstanceGroup extends Routable {
  readonly key: string;
  readonly multiplicity: number;
  /** By ID. The order depends on the history of changes. */
  readonly instances: ReadonlyMap<string, Routable>;
}

interface Group {
  readonly key: string;
  readonly sample: Routable;
  readonly instances: Map<string, Routable>;
}

export class ServiceCounts {
  #versions: VersionPolicy | undefined;
  readonly #groups = new Map<string, Group>();
  readonly #groupById = new Map<string, Group>();

  constructor(versions?: VersionPolicy) {
    this.#versions = versions;
  }

  /** Groups a list that does not change, without building the indexes by ID. */
  static groupOnce(instances: readonly Routable[], versions?: VersionPolicy): Routable[] {
    const groups = groupBy(instances, (instance) => toKey(instance, versions)).values();
    return [...groups].map((group) => ({ ...group[0]!, multiplicity: group.length }));
  }

  get versions(): VersionPolicy | undefined {
    return this.#versions;
  }

  /** Regroups the instances, and returns whether the policy has changed. */
  setVersions(versions: VersionPolicy | undefined): boolean {
    if (JSON.stringify(versions) === JSON.stringify(this.#versions)) return false;
    this.#versions = versions;
    const entries = [...this.#groups.values()].flatMap(({ instances }) => [...instances]);
    this.#groups.clear();
    for (const [id, instance] of entries) this.#add(id, instance);
    return true;
  }

  /** Adds or replaces an instance, or removes it if `instance` is undefined. */
  set(id: string, instance: Routable | undefined): void {
    const group = this.#groupById.get(id);
    if (group !== undefined) {
      group.instances.delete(id);
      if (group.instances.size === 0) this.#groups.delete(group.key);
      this.#groupById.delete(id);
    }
    if (instance !== undefined) this.#add(id, toRoutable(instance));
  }

  getGroupKey(id: string): string | undefined {
    return this.#groupById.get(id)?.key;
  }

  /** Returns the groups in unspecified order, valid until the next change. */
  listGroups(): InstanceGroup[] {
    return [...this.#groups.values()].map(({ key, sample, instances }) => ({
      key,
      instances,
      multiplicity: instances.size,
      ...sample,
    }));
  }

  #add(id: string, instance: Routable): void {
    const key = toKey(instance, this.#versions);
    const group: Group = this.#groups.get(key) ?? { key, sample: instance, instances: new Map() };
    group.instances.set(id, instance);
    this.#groups.set(key, group);
    this.#groupById.set(id, group);
  }
}

function toKey(instance: Routable, versions: VersionPolicy | undefined): string {
  const { region = '', weight, state, reasons, annotations } = instance;
  const version = versions && getVersionKey(instance, versions);
  return `${region} ${weight > 0} ${state} ${reasons} ${annotations?.failOpen} ${annotations?.neverPassed} ${version}`;
}

/** Copies the fields that routing reads, except `failover`, which is derived from the counts. */
export function toRoutable(instance: Routable): Routable {
  const { id, port, state, weight, tags } = instance;
  const { region, reasons, suspect } = instance;
  const { failOpen, neverPassed } = instance.annotations ?? {};
  const fields = { id, port, state, weight, tags };
  if (region === undefined && reasons === undefined && !failOpen) return fields;
  return Object.assign(
    fields,
    region && { region },
    reasons && { reasons },
    suspect && { suspect },
    (failOpen || neverPassed) && { annotations: toAnnotations({ failOpen, neverPassed }) },
  );
}
