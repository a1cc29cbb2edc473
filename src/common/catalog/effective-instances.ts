/**
 * Tracks the effective instances of a service (those left after routing, with their final weights)
 * as last sent to a gRPC or SSE subscriber, and computes the changes to send next. Pure.
 *
 * A traffic split divides instances into an old and a new group. Its weights are normalized, so one
 * new instance would change the weight of its whole group. To avoid resending them all, an
 * `EffectiveView` keeps the weights already sent and scales the new instance to match. Invariant:
 * it has the same instances as `getEffectiveInstances`, the same ones have weight 0, and each
 * group's traffic share is within SHARE_TOLERANCE of the exact share.
 */

import { memoizeWeak } from '../lib/collections/memoize.js';
import type { Instance, InstanceFilter, InstanceLeaveReason } from '../model/instance.js';
import { compareByCreation } from '../model/node.js';
import type { Split } from '../model/split.js';
import type { ServiceState } from './catalog-reader.js';
import type { InstanceChange } from './instance-changes.js';
import { matchesFilter, toFilterKey } from './instance-filter.js';
import {
  CACHED_FILTERS_MAX,
  getEffectiveInstances,
  needsRouting,
  receivesTraffic,
  WEIGHT_MAX,
} from './routing.js';
import { getSide, type Side } from './traffic-split.js';
import { getVersionPolicy, isShared } from './version-policy.js';

/**
 * Maximum relative error in the traffic share of either group (old or new) of a traffic split.
 * Beyond it, the group's weights are recomputed and sent to subscribers again.
 */
const SHARE_TOLERANCE = 0.02;
/**
 * Maximum factor by which the largest instance weight may drift above or below `WEIGHT_MAX` before
 * all weights are recomputed. It preserves precision and avoids overflow.
 */
const SCALE_DRIFT_MAX = 4;
const SIDES = ['old', 'new'] as const;

type Service = Pick<ServiceState, 'instances' | 'settings' | 'lastChangeRevision'>;
type BySide<T> = Readonly<Record<Side, T>>;

interface Entry {
  readonly registered: Instance;
  /** The same instance with the weight that was sent to subscribers. */
  readonly sent: Instance;
}

interface Scale {
  readonly split: Split;
  /**
   * For each group of the traffic split (old and new), the multiplier that converts an instance's
   * registered weight to the weight sent to subscribers.
   */
  readonly factors: BySide<number>;
}

export interface EffectiveView {
  /** The revision of the service's last change. */
  readonly lastChangeRevision: number;
  /**
   * The instances that remain after filtering and routing, with their final weights, in
   * registration order.
   */
  readonly instances: readonly Instance[];
  readonly entries: ReadonlyMap<string, Entry>;
  /**
   * The multipliers that convert registered weights to the weights sent to subscribers. Undefined
   * unless both groups (old and new) of a traffic split receive traffic.
   */
  readonly scale: Scale | undefined;
}

const needsNoRouting = memoizeWeak(
  (instances: readonly Instance[]) => !instances.some(needsRouting),
);

/**
 * Returns whether routing would leave the service's instances unchanged: it has no version policy,
 * and no instance has weight 0. Memoized, because every subscriber asks at every change.
 */
export const isUnrouted = memoizeWeak(
  ({ instances, settings }: Service) =>
    getVersionPolicy(settings.release) === undefined && needsNoRouting(instances),
);

const instancesById = memoizeWeak(
  (instances: readonly Instance[]) => new Map(instances.map((instance) => [instance.id, instance])),
);

type ViewCache = (instances: readonly Instance[]) => Map<string, EffectiveView>;
const registeredViews: ViewCache = memoizeWeak(() => new Map());
const effectiveViews: ViewCache = memoizeWeak(() => new Map());

function getCachedView(
  views: Map<string, EffectiveView>,
  filter: InstanceFilter | undefined,
  create: () => EffectiveView,
): EffectiveView {
  const key = toFilterKey(filter);
  const view = views.get(key) ?? create();
  if (!views.has(key) && views.size >= CACHED_FILTERS_MAX) views.clear();
  views.set(key, view);
  return view;
}

/**
 * Returns the instance list held by a subscriber that was sent the matching instances as they are
 * registered, without routing applied.
 */
export function registeredView(
  service: Service,
  filter: InstanceFilter | undefined,
): EffectiveView {
  return getCachedView(registeredViews(service.instances), filter, () => {
    const matchingInstances = service.instances.filter((instance) =>
      matchesFilter(instance, filter),
    );
    const entries = matchingInstances.map((registered) => ({ registered, sent: registered }));
    return buildView(service, entries);
  });
}

/**
 * Returns the service's instances after filtering and routing, cached per filter. Where possible it
 * keeps the weights of `previousView`, the list that was last sent, so that few instances must be
 * resent. On a cache hit, `previousView` is ignored.
 */
export function effectiveView(
  service: Service,
  filter: InstanceFilter | undefined,
  previousView?: EffectiveView,
): EffectiveView {
  return getCachedView(effectiveViews(service.instances), filter, () => {
    const byId = instancesById(service.instances);
    const exactEntries = getEffectiveInstances(service, filter).map((sent) => {
      return { registered: byId.get(sent.id)!, sent };
    });
    const { split } = service.settings.release;
    const scale = isShared(split) ? computeScale(exactEntries, split!) : undefined;
    const continuedScale =
      scale && previousView && continueScale(exactEntries, scale, previousView);
    return continuedScale
      ? buildView(service, ...continuedScale)
      : buildView(service, exactEntries, scale);
  });
}

function buildView(
  { lastChangeRevision }: Service,
  entries: readonly Entry[],
  scale?: Scale,
): EffectiveView {
  const byId = new Map(entries.map((entry) => [entry.sent.id, entry]));
  return { lastChangeRevision, instances: entries.map(({ sent }) => sent), entries: byId, scale };
}

/** Sums the instance counts and weights of each group (old and new) of a traffic split. */
function computeSideTotals(entries: readonly Entry[], split: Split) {
  const createEmptyTotals = () => ({ count: 0, registered: 0, sent: 0, largest: 0 });
  const totals = { old: createEmptyTotals(), new: createEmptyTotals() };
  for (const { registered, sent } of entries) {
    if (!receivesTraffic(sent)) continue;
    const total = totals[getSide(sent, split)];
    total.count++;
    total.registered += registered.weight || 1;
    total.sent += sent.weight;
    total.largest = Math.max(total.largest, sent.weight);
  }
  return totals;
}

type Totals = ReturnType<typeof computeSideTotals>;

function computeScale(entries: readonly Entry[], split: Split): Scale | undefined {
  const totals = computeSideTotals(entries, split);
  if (SIDES.some((side) => totals[side].count === 0)) return undefined;
  const computeFactor = (side: Side) => totals[side].sent / totals[side].registered;
  return { split, factors: { old: computeFactor('old'), new: computeFactor('new') } };
}

/**
 * Computes traffic split weights that change as few already sent weights as possible. It first
 * tries keeping all of them, then only those of the larger group. Returns undefined if neither
 * gives both groups their configured traffic shares, or if the split has changed.
 */
function continueScale(
  exactEntries: readonly Entry[],
  { split, factors: exactFactors }: Scale,
  { scale, entries }: EffectiveView,
): [readonly Entry[], Scale] | undefined {
  if (scale === undefined || !isSameSplit(scale.split, split)) return undefined;
  const targetTotals = computeSideTotals(exactEntries, split);
  const applyScale = (entry: Entry, factors: BySide<number>, rescaledSide?: Side): Entry => {
    const { registered, sent } = entry;
    if (!receivesTraffic(sent)) return entry;
    const side = getSide(sent, split);
    const previousEntry = entries.get(sent.id);
    if (
      side !== rescaledSide &&
      previousEntry?.registered === registered &&
      previousEntry.sent.weight > 0
    )
      return previousEntry;
    const weight = Math.max(1, Math.round((registered.weight || 1) * factors[side]));
    return { registered, sent: { ...registered, weight } };
  };
  const unchangedScale = exactEntries.map((entry) => applyScale(entry, scale.factors));
  const totals = computeSideTotals(unchangedScale, split);
  if (isAcceptable(totals, targetTotals)) return [unchangedScale, scale];

  const [smallerSide, largerSide] =
    targetTotals.new.count <= targetTotals.old.count ? (['new', 'old'] as const) : SIDES;
  const factor =
    (exactFactors[smallerSide] * totals[largerSide].sent) / targetTotals[largerSide].sent;
  const factors = { ...scale.factors, [smallerSide]: factor };
  const rescaledEntries = exactEntries.map((entry) => applyScale(entry, factors, smallerSide));
  if (!isAcceptable(computeSideTotals(rescaledEntries, split), targetTotals)) return undefined;
  return [rescaledEntries, { split, factors }];
}

function isSameSplit(a: Split, b: Split): boolean {
  return a.tag === b.tag && a.value === b.value && a.weight === b.weight;
}

function isAcceptable(totals: Totals, targetTotals: Totals): boolean {
  const drift = Math.max(totals.old.largest, totals.new.largest) / WEIGHT_MAX;
  if (drift > SCALE_DRIFT_MAX || drift < 1 / SCALE_DRIFT_MAX) return false;
  const computeShare = (sideTotals: Totals, side: Side) =>
    sideTotals[side].sent / (sideTotals.old.sent + sideTotals.new.sent);
  return SIDES.every(
    (side) =>
      Math.abs(computeShare(totals, side) / computeShare(targetTotals, side) - 1) <=
      SHARE_TOLERANCE,
  );
}

const changeCacheFor = memoizeWeak(
  (_: EffectiveView) => new WeakMap<EffectiveView, readonly InstanceChange[]>(),
);

/**
 * Returns the joins, changes and leaves that turn the instance list `fromView` into `toView`. The
 * result is cached and shared by all subscribers. `missed` holds the registration changes in
 * between, if still known, and supplies the leave reasons. An instance that is dropped but still
 * registered leaves with the reason `filtered`.
 */
export function changesBetween(
  fromView: EffectiveView,
  toView: EffectiveView,
  {
    service,
    missed = [],
  }: { readonly service: Service; readonly missed: readonly InstanceChange[] | undefined },
): readonly InstanceChange[] {
  const cachedChanges = changeCacheFor(toView).get(fromView);
  if (cachedChanges !== undefined) return cachedChanges;
  const revision = toView.lastChangeRevision;
  const reasons = new Map<string, InstanceLeaveReason>();
  for (const change of missed.toReversed())
    if (change.type === 'leave') reasons.set(change.instance.id, change.reason);
  const changes: InstanceChange[] = [];
  for (const instance of fromView.instances) {
    const nextEntry = toView.entries.get(instance.id);
    if (nextEntry !== undefined && compareByCreation(nextEntry.sent, instance) === 0) continue;
    const registeredInstance = instancesById(service.instances).get(instance.id);
    const isRegistered =
      registeredInstance !== undefined && compareByCreation(registeredInstance, instance) === 0;
    const reason = isRegistered ? 'filtered' : (reasons.get(instance.id) ?? 'unknown');
    changes.push({ type: 'leave', instance, revision, reason });
  }
  for (const { registered, sent: instance } of toView.entries.values()) {
    const previousEntry = fromView.entries.get(instance.id);
    if (previousEntry === undefined || compareByCreation(previousEntry.sent, instance) !== 0)
      changes.push({ type: 'join', instance, revision });
    else if (
      previousEntry.registered !== registered ||
      previousEntry.sent.weight !== instance.weight
    )
      changes.push({ type: 'change', instance, revision });
  }
  changeCacheFor(toView).set(fromView, changes);
  return changes;
}
