/**
 * Fails a service open if its setting `failOpen` is on: while too few of its instances are healthy,
 * those that only fail their checks are served. The usual cause is a dependency that all share.
 */

import { isRoutable } from '../../catalog/routing.js';
import { FAIL_OPEN_FIELD, ON } from '../../codec/balancing-fields.js';
import { decodeInstance, isInstancePath, isServicePath } from '../../codec/instance.js';
import { decodeSettings } from '../../codec/service-settings.js';
import { groupBy } from '../../lib/collections/group-by.js';
import { toAnnotations } from '../../model/annotations.js';
import { EMPTY_EXTENSION } from '../../model/extension-changes.js';
import { hasNoResponse } from '../../model/health-check.js';
import { hasCriticalHostCheck } from '../../model/host-checks.js';
import { parentPath } from '../../model/path.js';
import type { ApplyContext } from '../apply-context.js';
import { toTreeNode } from '../node-listing.js';
import { iterateInstances, type NodeRecord } from '../node-table.js';
import type { TreeState } from '../state-tables.js';

const PERCENT = 100;

/** A `failing` instance responds to its checks. An `unresponsive` one may be dead. */
type Condition = 'healthy' | 'failing' | 'unresponsive';

/** The conditions of a service's instances, so that an event costs constant time. */
class ServiceConditions {
  readonly #byPath = new Map<string, Condition>();
  readonly #counts: Record<Condition, number> = { healthy: 0, failing: 0, unresponsive: 0 };
  readonly #minimumHealthy: number;

  constructor(minimumHealthy: number) {
    this.#minimumHealthy = minimumHealthy;
  }

  /** The condition of the instances that are served besides the healthy ones. */
  get served(): Condition | undefined {
    const { healthy, failing } = this.#counts;
    if (healthy === 0) return failing > 0 ? 'failing' : 'unresponsive';
    return healthy * PERCENT < this.#minimumHealthy * (healthy + failing) ? 'failing' : undefined;
  }

  isServed(path: string): boolean {
    return this.served !== undefined && this.#byPath.get(path) === this.served;
  }

  set(path: string, condition: Condition | undefined): void {
    const previous = this.#byPath.get(path);
    if (previous !== undefined) this.#counts[previous]--;
    if (condition === undefined) this.#byPath.delete(path);
    else this.#counts[condition]++;
    if (condition !== undefined) this.#byPath.set(path, condition);
  }
}

/** By service node. It is derived from the tree, and null stands for a service with the setting off. */
const cache = new WeakMap<NodeRecord, ServiceConditions | null>();

export function annotateFailOpen(context: ApplyContext): void {
  const { state } = context;
  if (context.events.every(({ path }) => isUnaffected(path, state))) return;
  const pathsByService = groupBy(
    context.events.map(({ path }) => path),
    (path) => (isInstancePath(path) ? parentPath(path)! : path),
  );
  for (const [servicePath, paths] of pathsByService) {
    const service = isServicePath(servicePath) && state.nodes.get(servicePath);
    if (!service) continue;
    const haveSettingsChanged = paths.includes(servicePath);
    const cached = haveSettingsChanged ? undefined : cache.get(service);
    const conditions = cached === undefined ? readConditions(service, state) : cached;
    cache.set(service, conditions);
    const servedBefore = conditions?.served;
    if (cached) for (const path of paths) cached.set(path, getCondition(path, state));
    const affectsAll = cached === undefined || conditions?.served !== servedBefore;
    const nodes = affectsAll
      ? [...iterateInstances(service)]
      : paths.map((path) => state.nodes.get(path));
    for (const node of nodes)
      if (node !== undefined)
        context.annotate(node, 'failOpen', conditions?.isServed(node.path) ? 'true' : undefined);
  }
}

/** The common case: the setting is known to be off, and there is no annotation to remove. */
function isUnaffected(path: string, { nodes, extensions }: TreeState): boolean {
  const service = nodes.get(path)?.parent;
  if (service === undefined || cache.get(service) !== null) return false;
  return extensions.get(path)?.health.annotations?.failOpen === undefined;
}

function readConditions(service: NodeRecord, state: TreeState): ServiceConditions | null {
  const settings = decodeSettings(service.data);
  if (settings?.fields[FAIL_OPEN_FIELD] !== ON) return null;
  const conditions = new ServiceConditions(settings.minimumHealthy);
  for (const { path } of iterateInstances(service)) conditions.set(path, getCondition(path, state));
  return conditions;
}

/** Returns undefined for an instance that is neither healthy nor DOWN only because of its checks. */
function getCondition(path: string, state: TreeState): Condition | undefined {
  const record = state.nodes.get(path);
  if (record === undefined) return undefined;
  const node = toTreeNode(record, state);
  const extension = node.extension ?? EMPTY_EXTENSION;
  const { health, writes } = extension;
  const annotations = toAnnotations({
    ...health.annotations,
    failOpen: undefined,
    hostChecks: undefined,
  });
  const withoutChecks = { ...extension, health: { ...health, checks: [], annotations } };
  const instance = decodeInstance({ ...node, extension: withoutChecks });
  if (instance === undefined || !isRoutable(instance)) return undefined;
  const hasTimedOut = instance.suspect === true && instance.restored !== true;
  const critical = health.checks.filter(({ status }) => status === 'critical');
  if (critical.length === 0 && !hasCriticalHostCheck(health))
    return hasTimedOut ? undefined : 'healthy';
  const hasResponded = critical.every(
    (check) => !hasNoResponse(check) && writes?.get(check.id)?.hasResult !== false,
  );
  return hasResponded && !hasTimedOut ? 'failing' : 'unresponsive';
}
