/** Applies `catalog/capacity-guard.ts` to the state, for drains and for their dry runs. */

import {
  describeRemedy,
  findCapacityLoss,
  type ServiceDrain,
} from '../../common/catalog/capacity-guard.js';
import { withFailover } from '../../common/catalog/region-view.js';
import { isCapacity, route } from '../../common/catalog/routing.js';
import { getVersionPolicy } from '../../common/catalog/version-policy.js';
import { decodeInstance } from '../../common/codec/instance.js';
import { decodeServiceNode } from '../../common/codec/service-node.js';
import { CANARY_GUARD_VERSION } from '../../common/model/cluster-version.js';
import type { RejectedOutcome } from '../../common/model/command-outcome.js';
import type { DrainImpact } from '../../common/model/hosts.js';
import type { Instance } from '../../common/model/instance.js';
import type { Override } from '../../common/model/node.js';
import { lastPathSegment } from '../../common/model/path.js';
import { rejected } from './apply-context.js';
import { toTreeNode } from './instance-nodes.js';
import { iterateInstances, type NodeRecord } from './node-table.js';
import { findFailover } from './regions/failover.js';
import type { TreeState } from './state-tables.js';

/** Maximum number of services that a rejection names. */
const WARNINGS_MAX = 5;

/** Returns CONFIRMATION_REQUIRED if draining these instances takes a service's last capacity. */
export function checkCapacity(
  state: TreeState,
  nodes: readonly NodeRecord[],
): RejectedOutcome | undefined {
  const warnings = [...Map.groupBy(nodes, ({ parent }) => parent!)].flatMap(
    ([service, drained]) => findCapacityLoss(toServiceDrain(state, service, drained)) ?? [],
  );
  if (warnings.length === 0) return undefined;
  const moreCount = warnings.length - WARNINGS_MAX;
  const listed = [
    ...warnings.slice(0, WARNINGS_MAX),
    ...(moreCount > 0 ? [`${moreCount} more`] : []),
  ];
  const text = `${listed.join('; ')}: ${describeRemedy(warnings)}, or force the drain`;
  return rejected('CONFIRMATION_REQUIRED', text);
}

/** Returns CONFIRMATION_REQUIRED if a drain until this time would shorten the one that it replaces. */
export function checkReplacement(
  subject: string,
  previous: Pick<Override, 'until' | 'actor' | 'reason'> | undefined,
  until: number,
): RejectedOutcome | undefined {
  if (previous === undefined || until === 0 || (previous.until !== 0 && previous.until <= until))
    return undefined;
  const text = `${subject} is already drained for longer by ${describeAuthor(previous)}: force the drain to shorten that`;
  return rejected('CONFIRMATION_REQUIRED', text);
}

/** Returns BAD_VERSION if a command expects another override than the current one. */
export function checkOverrideRevision(
  subject: string,
  current: Pick<Override, 'revision' | 'actor' | 'reason'> | undefined,
  expected: number | undefined,
): RejectedOutcome | undefined {
  if (expected === undefined || expected === (current?.revision ?? 0)) return undefined;
  const change = current
    ? `a newer drain or block by ${describeAuthor(current)}`
    : 'no drain or block';
  return rejected('BAD_VERSION', `${subject} has ${change}`);
}

function describeAuthor({ actor, reason }: Pick<Override, 'actor' | 'reason'>): string {
  return `${actor || 'an unknown user'}${reason && ` (${reason})`}`;
}

/** Returns the impact on a service of draining these of its instances. It decodes all of them. */
export function computeImpact(
  state: TreeState,
  service: NodeRecord,
  nodes: readonly NodeRecord[],
): DrainImpact {
  const drain = toServiceDrain(state, service, nodes);
  const others = [...drain.others];
  const remaining = others.filter(isCapacity).length;
  const up = remaining + drain.drained.filter(isCapacity).length;
  const warning = findCapacityLoss({ ...drain, others }) ?? '';
  const endpoints = drain.failover?.after ? [] : route(others, drain.versions).endpoints;
  const withoutTraffic = remaining - endpoints.filter(isCapacity).length;
  return { service: drain.service, up, remaining, withoutTraffic, warning };
}

function toServiceDrain(
  state: TreeState,
  service: NodeRecord,
  nodes: readonly NodeRecord[],
): ServiceDrain {
  const drained = new Set(nodes);
  return {
    service: lastPathSegment(service.path),
    versions: getVersionPolicy(decodeServiceNode(service.data).release),
    countsCanary: state.version.current < CANARY_GUARD_VERSION,
    failover: { before: findFailover(state, service), after: findFailover(state, service, nodes) },
    drained: [...decodeNodes(state, drained)],
    others: decodeNodes(state, iterateInstances(service), drained),
  };
}

function* decodeNodes(
  state: TreeState,
  nodes: Iterable<NodeRecord>,
  excluded?: ReadonlySet<NodeRecord>,
): Iterable<Instance> {
  for (const node of nodes) {
    const instance = excluded?.has(node) ? undefined : decodeInstance(toTreeNode(node, state));
    if (instance !== undefined) yield withFailover(instance, undefined);
  }
}
