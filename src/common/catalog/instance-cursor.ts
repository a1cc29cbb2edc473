/**
 * A subscriber's position in the changes of a service. Given the service's current state, it
 * returns the updates that the subscriber lacks. gRPC and server-sent events only encode them. Pure.
 *
 * It queues nothing. A subscriber gets the changes of each revision while the service retains them,
 * and otherwise the difference between its list and the current one. Routing (such as a traffic
 * split) depends on the whole list, so a routed service always yields the difference.
 */

import { getLatestRevision } from '../codec/service-node.js';
import { memoizeWeak } from '../lib/collections/memoize.js';
import type { Instance, InstanceFilter } from '../model/instance.js';
import type { ServiceState } from './catalog-reader.js';
import {
  changesBetween,
  type EffectiveView,
  effectiveView,
  isUnrouted,
  registeredView,
} from './effective-instances.js';
import type { InstanceChange } from './instance-changes.js';
import { matchesFilter } from './instance-filter.js';
import { isStandby } from './routing.js';

export interface SnapshotUpdate {
  readonly type: 'snapshot';
  readonly instances: readonly Instance[];
  /** True if the snapshot replaces a list that the subscriber already has. */
  readonly resync: boolean;
  /** True if that list belongs to another cluster epoch. */
  readonly isEpochChanged: boolean;
}

export interface ChangesUpdate {
  readonly type: 'changes';
  readonly revision: number;
  /** Never empty. Subscribers with the same update share the array, and can share its encoding. */
  readonly changes: readonly InstanceChange[];
  /** True if the update holds the net changes of several revisions. */
  readonly isCoalesced: boolean;
}

/** A settings update carries no data: it announces the settings of the state it was made from. */
export type InstanceUpdate = SnapshotUpdate | ChangesUpdate | { readonly type: 'settings' };

/** The last revision that a subscriber received on an earlier stream. */
export interface ResumePoint {
  readonly clusterEpoch: string;
  readonly revision: number;
}

export interface CursorOptions {
  readonly filter: InstanceFilter | undefined;
  /** False for a subscriber that routes by itself, and needs the instances as registered. */
  readonly appliesRouting: boolean;
  readonly resumeFrom: ResumePoint | undefined;
}

const NO_UPDATES: readonly InstanceUpdate[] = [];

export class InstanceCursor {
  readonly #options: CursorOptions;
  /** The state that the subscriber has once it has received all returned updates. */
  #position: ServiceState | undefined;
  /** The subscriber's list with routing applied. Undefined while routing changes nothing. */
  #routedView: EffectiveView | undefined;
  /** The cluster epoch of the subscriber's list, or undefined if it has no list yet. */
  #clusterEpoch: string | undefined;
  #canResume = true;

  constructor(options: CursorOptions) {
    this.#options = options;
    this.#clusterEpoch = options.resumeFrom?.clusterEpoch;
  }

  /** The instance list that the cursor keeps in memory. */
  get instances(): readonly Instance[] | undefined {
    return this.#position?.instances;
  }

  isAt({ lastChangeRevision, clusterEpoch, hiddenKey }: ServiceState): boolean {
    return (
      lastChangeRevision === this.#position?.lastChangeRevision &&
      clusterEpoch === this.#clusterEpoch &&
      hiddenKey === this.#position.hiddenKey
    );
  }

  /** Returns the updates that bring the subscriber to `state`, and moves the cursor there. */
  advance(state: ServiceState): readonly InstanceUpdate[] {
    if (this.isAt(state)) return NO_UPDATES;
    const previous = this.#position;
    const isRouted = this.#options.appliesRouting && !isUnrouted(state);
    const changes = this.#getChanges(state, isRouted);
    const updates = changes ?? [this.#getSnapshot(state, isRouted)];
    this.#position = state;
    this.#clusterEpoch = state.clusterEpoch;
    const hasSettings =
      previous !== undefined &&
      getLatestRevision(state.settings) === getLatestRevision(previous.settings);
    return changes !== undefined && hasSettings ? updates : [...updates, { type: 'settings' }];
  }

  /** Frees the instance list. The next update is a resync snapshot. */
  reset(): void {
    this.#position = undefined;
    this.#routedView = undefined;
    this.#canResume = false;
  }

  /** Returns undefined if the subscriber needs a snapshot. */
  #getChanges(state: ServiceState, isRouted: boolean): readonly ChangesUpdate[] | undefined {
    const previous = this.#position;
    if (state.clusterEpoch !== this.#clusterEpoch) return undefined;
    if (previous === undefined) return isRouted ? undefined : this.#resume(state);
    // A view that was reloaded after its service was deleted no longer knows that revision.
    if (state.lastChangeRevision < previous.lastChangeRevision) return undefined;
    const hasSameAcls = state.hiddenKey === previous.hiddenKey;
    const missed = hasSameAcls ? state.since(previous.lastChangeRevision) : undefined;
    // Replaying a failover that has ended would list both regions at once.
    const wasRouted =
      this.#routedView !== undefined ||
      (this.#options.appliesRouting && missed?.some(({ instance }) => isStandby(instance)));
    if (missed !== undefined && !isRouted && !wasRouted)
      return this.#replay(missed, previous.instances);
    const previousView = this.#routedView ?? registeredView(previous, this.#options.filter);
    const view = this.#takeView(state, isRouted);
    const changes = changesBetween(previousView, view, { service: state, missed });
    const revision = state.lastChangeRevision;
    const isCoalesced = missed?.some((change) => change.revision !== revision) ?? true;
    return changes.length === 0 ? [] : [{ type: 'changes', revision, changes, isCoalesced }];
  }

  #resume(state: ServiceState): readonly ChangesUpdate[] | undefined {
    const { filter, appliesRouting, resumeFrom } = this.#options;
    if (resumeFrom === undefined || !this.#canResume) return undefined;
    // An earlier split may have routed the list that the subscriber has.
    if (appliesRouting && getLatestRevision(state.settings) > resumeFrom.revision) return undefined;
    const missed = state.since(resumeFrom.revision);
    // So may a failover that has since ended.
    if (appliesRouting && missed?.some(({ instance }) => instance.region)) return undefined;
    if (filter === undefined) return missed && splitByRevision(missed);
    // Which of the changed instances matched the filter before their change is not recorded.
    return missed?.length === 0 ? [] : undefined;
  }

  #getSnapshot(state: ServiceState, isRouted: boolean): SnapshotUpdate {
    const resync = this.#clusterEpoch !== undefined;
    const isAhead =
      this.#position === undefined && (this.#options.resumeFrom?.revision ?? 0) > state.revision;
    const isEpochChanged = resync && (state.clusterEpoch !== this.#clusterEpoch || isAhead);
    const needsView = isRouted || this.#options.filter !== undefined;
    if (!needsView) this.#routedView = undefined;
    const { instances } = needsView ? this.#takeView(state, isRouted) : state;
    return { type: 'snapshot', instances, resync, isEpochChanged };
  }

  /** Returns the subscriber's list at `state`, and records what later changes are applied to. */
  #takeView(state: ServiceState, isRouted: boolean): EffectiveView {
    const { filter } = this.#options;
    const view = isRouted
      ? effectiveView(state, filter, this.#routedView)
      : registeredView(state, filter);
    this.#routedView = isRouted ? view : undefined;
    return view;
  }

  /** `before` is the unfiltered list to which the changes apply. */
  #replay(
    missed: readonly InstanceChange[],
    before: readonly Instance[],
  ): readonly ChangesUpdate[] {
    const { filter } = this.#options;
    const updates = splitByRevision(missed);
    if (filter === undefined) return updates;
    const visible = findChanged(missed)(before).filter((old) => matchesFilter(old, filter));
    const visibleIds = new Set(visible.map(({ id }) => id));
    return updates.flatMap((update) => {
      const changes = update.changes.flatMap(
        (change) => filterChange(change, filter, visibleIds) ?? [],
      );
      return changes.length === 0 ? [] : { ...update, changes };
    });
  }
}

/** Finds the earlier state of the changed instances once, so that no subscriber needs an index. */
const findChanged = memoizeWeak((changes: readonly InstanceChange[]) => {
  const ids = new Set(changes.map(({ instance }) => instance.id));
  return memoizeWeak((before: readonly Instance[]) => before.filter(({ id }) => ids.has(id)));
});

/** An instance joins when it starts to match the filter, and leaves when it stops. */
function filterChange(
  change: InstanceChange,
  filter: InstanceFilter,
  visibleIds: Set<string>,
): InstanceChange | undefined {
  const { instance, revision } = change;
  if (change.type !== 'leave' && matchesFilter(instance, filter)) {
    const type = visibleIds.has(instance.id) ? 'change' : 'join';
    visibleIds.add(instance.id);
    return { type, instance, revision };
  }
  if (!visibleIds.delete(instance.id)) return undefined;
  return change.type === 'leave'
    ? change
    : { type: 'leave', instance, revision, reason: 'filtered' };
}

/** The update of each revision, keyed by its first change. */
const updatesByFirstChange = new WeakMap<InstanceChange, ChangesUpdate>();

const splitByRevision = memoizeWeak((missed: readonly InstanceChange[]) =>
  [...Map.groupBy(missed, ({ revision }) => revision)].map(([revision, changes]) => {
    const update =
      updatesByFirstChange.get(changes[0]!) ??
      ({ type: 'changes', revision, changes, isCoalesced: false } as const);
    updatesByFirstChange.set(changes[0]!, update);
    return update;
  }),
);
