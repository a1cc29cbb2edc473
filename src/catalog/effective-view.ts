/**
 * Tracks the effective instances of a service as they were sent on a stream, and computes the
 * changes from one such view to the next. Both gRPC and SSE subscribers use it. Pure.
 *
 * `effectiveInstances` normalizes the weights of a traffic split, so one join would change the
 * weights of a whole side. A view instead keeps the weights that were already sent, and scales a
 * new instance to match them. Invariant: a view has the same instances as `effectiveInstances`, the
 * same ones have weight 0, and each side's traffic share is within SHARE_TOLERANCE of its exact
 * share.
 */
import { memoizeWeak } from '../lib/collections/group-by.js';
import type { Instance, InstanceFilter, InstanceLeaveReason } from '../model/instance.js';
import { compareByCreation } from '../model/node.js';
import type { Split } from '../model/split.js';
import type { ServiceState } from './catalog-reader.js';
import type { InstanceChange } from './changes.js';
import { matchesFilter, toFilterKey } from './filter.js';
import {
  CACHED_FILTERS_MAX,
  getEffectiveInstances,
  needsRouting,
  receivesTraffic,
  WEIGHT_MAX,
} from './routing.js';
import { getSide, parseSplit, type Side } from './split.js';

/** Maximum relative error of a side's traffic share before its weights are sent again. */
const SHARE_TOLERANCE = 0.02;
/**
 * The largest weight must stay within this factor of WEIGHT_MAX, to preserve precision and avoid
 * overflow.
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
  /** The weight that is sent for each unit of registered weight. */
  readonly factors: BySide<number>;
}

export interface EffectiveView {
  /** The revision of the service's last change. */
  readonly lastChangeRevision: number;
  /** The effective instances, in registration order. */
  readonly instances: readonly Instance[];
  readonly entries: ReadonlyMap<string, Entry>;
  /** The weight scale. It is set while both sides of a split receive traffic. */
  readonly scale: Scale | undefined;
}

const needsNoRouting = memoizeWeak(
  (instances: readonly Instance[]) => !instances.some(needsRouting),
);

/**
 * Returns whether the effective instances equal the registered ones under every filter, so that no
 * routing is needed.
 */
export function isUnrouted({ instances, settings }: Service): boolean {
  return parseSplit(settings) === undefined && needsNoRouting(instances);
}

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

/** Returns the view of a subscriber that was sent the instances exactly as they are registered. */
export function registeredView(
  service: Service,
  filter: InstanceFilter | undefined,
): EffectiveView {
  return getCachedView(registeredViews(service.instances), filter, () => {
    const matching = service.instances.filter((instance) => matchesFilter(instance, filter));
    const entries = matching.map((registered) => ({ registered, sent: registered }));
    return buildView(service, entries);
  });
}

/**
 * Returns the effective view at the service's revision, computed once per filter. It continues the
 * weight scale of `previous`, which is the view of the first subscriber to request it.
 */
export function effectiveView(
  service: Service,
  filter: InstanceFilter | undefined,
  previous?: EffectiveView,
): EffectiveView {
  return getCachedView(effectiveViews(service.instances), filter, () => {
    const byId = instancesById(service.instances);
    const exact = getEffectiveInstances(service, filter).map((sent) => {
      return { registered: byId.get(sent.id)!, sent };
    });
    const split = parseSplit(service.settings);
    const scale = split && computeScale(exact, split);
    const continued = scale && previous && continueScale(exact, scale, previous);
    return continued ? buildView(service, ...continued) : buildView(service, exact, scale);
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

/** Sums the counts and weights of the endpoints on each side of a split. */
function computeSideTotals(entries: readonly Entry[], split: Split) {
  const zero = () => ({ count: 0, registered: 0, sent: 0, largest: 0 });
  const totals = { old: zero(), new: zero() };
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
 * Tries to keep all weights that were already sent, or else those of the side with more endpoints.
 * Returns undefined if neither gives the sides their traffic shares, or if the split has changed.
 */
function continueScale(
  exact: readonly Entry[],
  { split, factors: exactFactors }: Scale,
  { scale, entries }: EffectiveView,
): [readonly Entry[], Scale] | undefined {
  if (scale === undefined || !isSameSplit(scale.split, split)) return undefined;
  const target = computeSideTotals(exact, split);
  const applyScale = (entry: Entry, factors: BySide<number>, rescaled?: Side): Entry => {
    const { registered, sent } = entry;
    if (!receivesTraffic(sent)) return entry;
    const side = getSide(sent, split);
    const before = entries.get(sent.id);
    if (side !== rescaled && before?.registered === registered && before.sent.weight > 0)
      return before;
    const weight = Math.max(1, Math.round((registered.weight || 1) * factors[side]));
    return { registered, sent: { ...registered, weight } };
  };
  const unchangedScale = exact.map((entry) => applyScale(entry, scale.factors));
  const totals = computeSideTotals(unchangedScale, split);
  if (isAcceptable(totals, target)) return [unchangedScale, scale];

  const [smaller, larger] =
    target.new.count <= target.old.count ? (['new', 'old'] as const) : SIDES;
  const factor = (exactFactors[smaller] * totals[larger].sent) / target[larger].sent;
  const factors = { ...scale.factors, [smaller]: factor };
  const rescaled = exact.map((entry) => applyScale(entry, factors, smaller));
  if (!isAcceptable(computeSideTotals(rescaled, split), target)) return undefined;
  return [rescaled, { split, factors }];
}

function isSameSplit(a: Split, b: Split): boolean {
  return a.tag === b.tag && a.value === b.value && a.weight === b.weight;
}

function isAcceptable(totals: Totals, target: Totals): boolean {
  const drift = Math.max(totals.old.largest, totals.new.largest) / WEIGHT_MAX;
  if (drift > SCALE_DRIFT_MAX || drift < 1 / SCALE_DRIFT_MAX) return false;
  const computeShare = (sideTotals: Totals, side: Side) =>
    sideTotals[side].sent / (sideTotals.old.sent + sideTotals.new.sent);
  return SIDES.every(
    (side) =>
      Math.abs(computeShare(totals, side) / computeShare(target, side) - 1) <= SHARE_TOLERANCE,
  );
}

const changeCacheFor = memoizeWeak(
  (_: EffectiveView) => new WeakMap<EffectiveView, readonly InstanceChange[]>(),
);

/**
 * Returns the changes that turn one view into another. All subscribers get the same array. `to` is
 * a view of `service`, and `missed` holds the registered changes in between, if they are still
 * known. An instance that is still registered leaves with the reason `filtered`.
 */
export function changesBetween(
  from: EffectiveView,
  to: EffectiveView,
  {
    service,
    missed = [],
  }: { readonly service: Service; readonly missed: readonly InstanceChange[] | undefined },
): readonly InstanceChange[] {
  const cachedChanges = changeCacheFor(to).get(from);
  if (cachedChanges !== undefined) return cachedChanges;
  const revision = to.lastChangeRevision;
  const reasons = new Map<string, InstanceLeaveReason>();
  for (const change of missed.toReversed())
    if (change.type === 'leave') reasons.set(change.instance.id, change.reason);
  const changes: InstanceChange[] = [];
  for (const instance of from.instances) {
    const nextEntry = to.entries.get(instance.id);
    if (nextEntry !== undefined && compareByCreation(nextEntry.sent, instance) === 0) continue;
    const current = instancesById(service.instances).get(instance.id);
    const isRegistered = current !== undefined && compareByCreation(current, instance) === 0;
    const reason = isRegistered ? 'filtered' : (reasons.get(instance.id) ?? 'unknown');
    changes.push({ type: 'leave', instance, revision, reason });
  }
  for (const { registered, sent: instance } of to.entries.values()) {
    const before = from.entries.get(instance.id);
    if (before === undefined || compareByCreation(before.sent, instance) !== 0)
      changes.push({ type: 'join', instance, revision });
    else if (before.registered !== registered || before.sent.weight !== instance.weight)
      changes.push({ type: 'change', instance, revision });
  }
  changeCacheFor(to).set(from, changes);
  return changes;
}
