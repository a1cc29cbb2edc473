/**
 * Contents of the catalog cache's materialized views: one service with its recent changes, or the
 * whole catalog.
 */

import type { RollSet, RollWhole } from '../../catalog/catalog-reader.js';
import type { RollChange } from '../../catalog/changes.js';
import { type NodeChange, RollView, ServiceNodes, settingsOf } from '../../catalog/service-view.js';
import { splitOf } from '../../catalog/split.js';
import { SERVICES_ROOT } from '../../codec/instance.js';
import { groupBy } from '../../lib/collections/group-by.js';
import { Fifo } from '../../lib/collections/queue.js';
import type { Instance } from '../../model/instance.js';
import { ROLL_CHANGES_KEPT_MAX } from '../../model/limits.js';
import type { TreeNode } from '../../model/node.js';
import { nameOf, parentPath } from '../../model/path.js';
import type { Split } from '../../model/split.js';
import type { Content, WholeRead } from './materializer.js';

/** The changes after revision `after`, up to and including `until`. */
interface Missed {
  readonly after: number;
  readonly until: number;
  readonly changes: readonly RollChange[];
}

export class LiveService implements Content<RollSet> {
  readonly depth = 1;
  readonly #nodes: ServiceNodes;
  readonly #history: string;
  #instances: readonly Instance[] = [];
  readonly #changes = new Fifo<RollChange>();
  /** All changes after this revision are retained. */
  #keptFrom = 0;
  /**
   * Revision of the last change before the retained ones. A reader at that revision has missed
   * nothing that was dropped.
   */
  #changedBefore = 0;
  /** The state that all readers share until the next change. */
  #shown: RollSet | undefined;
  #missed: Missed | undefined;
  #changed = 1;

  constructor(service: string, history: string) {
    this.#nodes = new ServiceNodes(service);
    this.#history = history;
  }

  get path(): string {
    return this.#nodes.path;
  }

  get size(): number {
    return this.#nodes.roll.instances.length;
  }

  get changed(): number {
    return this.#changed;
  }

  show(): RollSet {
    const { settings, roll } = this.#nodes;
    const { revision } = roll;
    const instances = this.#instances;
    const changed = this.#changed;
    if (this.#shown?.revision === revision && this.#shown.changed === changed) return this.#shown;
    const since = (after: number) => this.#since(after, changed);
    this.#shown = { instances, settings, revision, changed, clusterEpoch: this.#history, since };
    return this.#shown;
  }

  confirm(revision: number): void {
    this.#nodes.roll.confirm(revision);
  }

  replace({ service, revision, childrenRevision, instances }: WholeRead): void {
    this.#nodes.replaceWith({ instances, service, revision });
    this.#instances = this.#nodes.roll.instances;
    this.#shown = undefined;
    this.#missed = undefined;
    this.#changed = this.#nodes.roll.instances.reduce(
      (latest, instance) => Math.max(latest, instance.revision),
      Math.max(childrenRevision, service?.stat.modifyRevision ?? 1, 1),
    );
    this.#changes.clear();
    this.#keptFrom = revision;
    this.#changedBefore = this.#changed;
  }

  apply(changes: readonly NodeChange[], revision: number): boolean {
    const { settings } = this.#nodes;
    const seen = this.#nodes.apply(changes, revision);
    if (seen.length === 0 && settings === this.#nodes.settings) return false;
    this.#changed = revision;
    const { instances } = this.#nodes.roll;
    // Settings can affect routing, so copy the list to invalidate results that are memoized by its
    // identity.
    this.#instances = settings === this.#nodes.settings ? instances : [...instances];
    for (const change of seen) this.#keep(change);
    return true;
  }

  #keep(change: RollChange): void {
    this.#changes.push(change);
    if (this.#changes.length <= ROLL_CHANGES_KEPT_MAX) return;
    this.#keptFrom = this.#changes.shift()!.revision;
    this.#changedBefore = this.#keptFrom;
  }

  #since(after: number, until: number): readonly RollChange[] | undefined {
    const isKept = after >= this.#keptFrom || after === this.#changedBefore;
    if (!isKept || after > until) return undefined;
    // Cache the last range, because all watchers ask for the same one.
    if (this.#missed?.after === after && this.#missed.until === until) return this.#missed.changes;
    const isMissed = ({ revision }: RollChange) => revision > after && revision <= until;
    this.#missed = { after, until, changes: [...this.#changes].filter(isMissed) };
    return this.#missed.changes;
  }
}

export class LiveRoll implements Content<RollWhole> {
  readonly path = SERVICES_ROOT;
  readonly depth = 2;
  readonly #history: string;
  readonly #services = new Map<string, RollView>();
  readonly #splits = new Map<string, Split>();
  /** The state that all readers share until the next change. */
  #shown: RollWhole | undefined;
  #revision = 0;
  #changed = 1;

  constructor(history: string) {
    this.#history = history;
  }

  get size(): number {
    let size = 0;
    for (const { instances } of this.#services.values()) size += instances.length;
    return size;
  }

  get changed(): number {
    return this.#changed;
  }

  show(): RollWhole {
    const [revision, changed] = [this.#revision, this.#changed];
    if (this.#shown?.revision === revision) return this.#shown;
    const services = this.#shown?.changed === changed ? this.#shown.services : this.#inOrder();
    const splits = new Map(this.#splits);
    this.#shown = { services, splits, revision, changed, clusterEpoch: this.#history };
    return this.#shown;
  }

  confirm(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
  }

  replace({ revision, instances, services, childrenRevision }: WholeRead): void {
    this.#services.clear();
    this.#splits.clear();
    for (const service of services) this.#heed(service.path, service);
    for (const [service, own] of groupBy(instances, (one) => one.service))
      this.#viewOf(service).replaceWith({ instances: own, revision });
    this.#shown = undefined;
    this.#revision = revision;
    // Derive the value from the data so that it is equal on all members. Otherwise a blocking query
    // that alternates between members would never block.
    this.#changed = instances.reduce(
      (latest, instance) => Math.max(latest, instance.revision),
      Math.max(childrenRevision, 1),
    );
  }

  apply(changes: readonly NodeChange[], revision: number): boolean {
    if (revision <= this.#revision) return false;
    this.#revision = revision;
    const ofInstances = changes.filter(
      ({ path }) => parentPath(parentPath(path) ?? '') === this.path,
    );
    const ofServices = changes.filter(({ path }) => parentPath(path) === this.path);
    for (const { type, path, node } of ofServices)
      this.#heed(path, type === 'deleted' ? undefined : node);
    let isOther = ofServices.length > 0;
    for (const [service, own] of groupBy(ofInstances, ({ path }) => nameOf(parentPath(path)!))) {
      const view = this.#viewOf(service);
      if (view.apply(own, revision).length > 0) isOther = true;
      if (view.instances.length === 0) this.#services.delete(service);
    }
    if (isOther) this.#changed = revision;
    return isOther;
  }

  #inOrder(): RollWhole['services'] {
    const names = [...this.#services.keys()].sort();
    return new Map(names.map((name) => [name, this.#services.get(name)!.instances]));
  }

  /** Updates the service's traffic split from the settings in its node. */
  #heed(path: string, service: TreeNode | undefined): void {
    const split = splitOf(settingsOf(service));
    if (split === undefined) this.#splits.delete(nameOf(path));
    else this.#splits.set(nameOf(path), split);
  }

  #viewOf(service: string): RollView {
    const known = this.#services.get(service) ?? new RollView();
    this.#services.set(service, known);
    return known;
  }
}
