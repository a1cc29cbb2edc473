/** What the instances of one service contribute to the checks of their nodes. */
import { receivesTraffic } from '../../common/catalog/routing.js';
import { memoizeWeak } from '../../common/lib/collections/group-by.js';
import { isHostEntry } from '../../common/model/host-checks.js';
import { toHostKey } from '../../common/model/hosts.js';
import { toConsulChecks, toSerfChecks } from './check-entries.js';
import { type ListedInstance, toNodeName } from './json-entries.js';

/** A reference to a check of a node. Few are listed, so the check itself is not retained. */
export interface NodeCheck {
  /** Identifies the node and the check's ID. */
  readonly key: string;
  readonly instance: ListedInstance;
  readonly index: number;
  readonly isServed: boolean;
}

interface NodeSummary {
  readonly checks: NodeCheck[];
  /** The keys of the nodes on which an instance receives traffic. */
  readonly servedNodes: string[];
  hasMaintenance: boolean;
}

const summaries = new WeakMap<readonly ListedInstance[], NodeSummary>();

function listNodeChecks(instance: ListedInstance) {
  const own = isHostEntry(instance) || instance.maintenance?.length ? toConsulChecks(instance) : [];
  return [...toSerfChecks(instance), ...own.filter(({ ServiceID }) => ServiceID === '')];
}

export const resolveNodeCheck = memoizeWeak(({ instance, index }: NodeCheck) => {
  const check = listNodeChecks(instance)[index]!;
  return { check, text: JSON.stringify(check) };
});

/** Returns the summary of a list. The first call yields an empty piece for each instance. */
export function* summarizeNodes(instances: readonly ListedInstance[]) {
  const cached = summaries.get(instances);
  if (cached !== undefined) return cached;
  const summary: NodeSummary = { checks: [], servedNodes: [], hasMaintenance: false };
  for (const instance of instances) {
    const node = toHostKey(toNodeName(instance));
    const isServed = !isHostEntry(instance) && receivesTraffic(instance);
    if (isServed && !instance.isPoolMember) summary.servedNodes.push(node);
    summary.hasMaintenance ||= Boolean(instance.maintenance?.length);
    for (const [index, { CheckID }] of listNodeChecks(instance).entries())
      summary.checks.push({ key: `${node}\n${CheckID}`, instance, index, isServed });
    yield '';
  }
  summaries.set(instances, summary);
  return summary;
}

/**
 * Returns the instances, with node maintenance turned into service maintenance on each node that still
 * has a served instance. Clients skip all services of a node that has `_node_maintenance`.
 */
export function narrowMaintenance(
  instances: readonly ListedInstance[],
  servedNodes: ReadonlySet<string>,
): ListedInstance[] {
  return instances.map((instance) => {
    const last = instance.maintenance?.at(-1);
    if (last === undefined || !servedNodes.has(toHostKey(toNodeName(instance)))) return instance;
    return {
      ...instance,
      maintenance: isHostEntry(instance) ? [] : [{ ...last, scope: 'instance' }],
    };
  });
}
