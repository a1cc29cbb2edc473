/**
 * Decides which instance of a service has the primary role, and annotates every claimant. If
 * `rollcall promote` has recorded an instance ID, only that instance has it. Otherwise it is the
 * claimant that last gained the tag. If none has, the primary keeps the role until it is unhealthy
 * while another claimant is healthy, and the longest-registered claimant succeeds it.
 *
 * Invariant: only instances with the tag have the annotation `primary`, and at most one of
 * them is `current`. Only the record outlives a registration.
 */
import { isCurrentPrimary } from '../../../common/catalog/roles.js';
import { decodeInstance, decodeSpec, isInstancePath } from '../../../common/codec/instance.js';
import { mayHavePrimaryTag } from '../../../common/codec/primary-tag.js';
import { groupBy } from '../../../common/lib/collections/group-by.js';
import { hasNoResponse } from '../../../common/model/health-check.js';
import { NO_SESSION } from '../../../common/model/id-types.js';
import { type InstanceSpec, isHealthy } from '../../../common/model/instance.js';
import { comparePaths, lastPathSegment, parentPath } from '../../../common/model/path.js';
import {
  hasPrimaryTag,
  hasValuelessPrimaryTag,
  type PrimaryStatus,
} from '../../../common/model/primary.js';
import type { ApplyContext, PreviousVersion } from '../apply-context.js';
import { toTreeNode } from '../instance-nodes.js';
import { isInstance, iterateInstances, type NodeRecord } from '../node-table.js';
import type { TreeState } from '../state-tables.js';

type DecodedSpec = NonNullable<ReturnType<typeof decodeSpec>>;

export function updatePrimaries(context: ApplyContext): void {
  const { events, state } = context;
  const claims = events.filter(
    ({ path, data, extension }) =>
      isInstancePath(path) &&
      (extension?.health.annotations?.primary ||
        mayHavePrimaryTag(data) ||
        hadClaim(path, context)),
  );
  for (const [service, changes] of groupBy(claims, ({ path }) => parentPath(path)!)) {
    const nodes = [...new Set(changes.flatMap(({ path }) => state.nodes.get(path) ?? []))];
    for (const node of nodes) recordClaim(node, context);
    electPrimary(service, context, nodes);
  }
}

function hadClaim(path: string, context: ApplyContext): boolean {
  const node = context.state.nodes.get(path);
  const previous = node && context.getPreviousVersion(node);
  return previous?.extension?.health.annotations?.primary !== undefined;
}

/**
 * Records since when a written instance has the tag, and whether it has gained it. Only a claim that
 * is kept also keeps its status: a relisted suspect has the annotations from before its timeout.
 */
function recordClaim(node: NodeRecord, context: ApplyContext): void {
  const previous = context.getPreviousVersion(node);
  if (previous === undefined && node.createRevision !== context.revision) return;
  const claim = classifyClaim(node, previous, context);
  const { primary, primarySince, primaryGained } =
    claim === 'kept'
      ? (previous!.extension?.health.annotations ?? {})
      : {
          primary: undefined,
          primarySince: claim && String(context.revision),
          primaryGained: claim === 'gained' ? ('true' as const) : undefined,
        };
  context.annotate(node, 'primary', primary);
  context.annotate(node, 'primarySince', primarySince);
  context.annotate(node, 'primaryGained', primaryGained);
  const [{ primaries }, service] = [context.state, node.parent!.path];
  if (claim === 'gained' && primaries.get(service) !== undefined)
    primaries.set(service, lastPathSegment(node.path));
}

/** Returns how a write has given the instance the tag, or undefined if it does not have it. */
function classifyClaim(
  node: NodeRecord,
  previous: PreviousVersion | undefined,
  { revision, state }: ApplyContext,
): 'registered' | 'kept' | 'gained' | undefined {
  const after = decodeSpec('', '', node.data);
  if (after === undefined || !hasPrimaryTag(after.tags)) return undefined;
  const before = previous && decodeSpec('', '', previous.data);
  if (previous === undefined || before === undefined) return 'registered';
  const isUpdate = node.stat.incarnation !== revision;
  if (hasPrimaryTag(before.tags) && isSameRegistration(before, after)) return 'kept';
  if (!isUpdate && !(hasSameEndpoint(before, after) && hasSameOwner(previous, node, state)))
    return 'registered';
  if (hasPrimaryTag(before.tags)) return 'kept';
  // A process that is starting or has restarted may have an outdated configuration.
  const wasSilent =
    node.owner === NO_SESSION && previous.extension?.health.checks.some(hasNoResponse);
  const isStarting = before.state === 'STARTING' || after.state === 'STARTING';
  return isStarting || isRetained(before) || (wasSilent && !isUpdate) ? 'registered' : 'gained';
}

/** A registration keeps its time when it moves to another session, as for a rotated token. */
function isSameRegistration(before: DecodedSpec, after: DecodedSpec): boolean {
  const hasSameTime = before.registeredAt > 0 && before.registeredAt === after.registeredAt;
  return hasSameTime && hasSameEndpoint(before, after) && !isRetained(before);
}

function hasSameEndpoint(a: InstanceSpec, b: InstanceSpec): boolean {
  return a.address === b.address && a.port === b.port;
}

/** Returns whether the node has the same session as before, or was registered from the same host. */
function hasSameOwner({ owner, extension }: PreviousVersion, node: NodeRecord, state: TreeState) {
  return (
    owner === node.owner && extension?.owner?.host === state.extensions.get(node.path)?.owner?.host
  );
}

/** Returns whether the cluster has kept the data after a lost session or a restore. */
function isRetained({ marker }: DecodedSpec): boolean {
  return marker === 'session' || marker === 'restored';
}

/**
 * Annotates the claimants of a service. `changed` are the instances that this entry has changed, or
 * all of them by default. A sharded service can have thousands of claimants, so the others are
 * decoded only if the primary itself has changed.
 */
export function electPrimary(
  service: string,
  context: ApplyContext,
  changed?: readonly NodeRecord[],
): void {
  const { state } = context;
  const getStatus = ({ path }: NodeRecord) =>
    state.extensions.get(path)?.health.annotations?.primary;
  const instances = [...iterateInstances(state.nodes.get(service))];
  const current = instances.find((node) => getStatus(node) === 'current');
  const isCurrentUnchanged = changed && current && !changed.includes(current);
  const candidates = isCurrentUnchanged ? [current, ...changed] : instances;
  const statuses = decideClaims(service, candidates, state);
  for (const node of candidates)
    if (statuses.has(node) || getStatus(node))
      context.annotate(node, 'primary', statuses.get(node));
}

/** Returns the status of each of the nodes that has the tag. */
export function decideClaims(
  service: string,
  nodes: readonly NodeRecord[],
  state: TreeState,
): Map<NodeRecord, PrimaryStatus> {
  const claimants = nodes.flatMap((node) => readClaimant(node, state) ?? []);
  const recordedId = state.primaries.get(service);
  const primaryId = recordedId ?? claimants.sort(compareClaimants)[0]?.id;
  const otherStatus = recordedId === undefined ? 'standby' : 'superseded';
  const statuses = new Map<NodeRecord, PrimaryStatus>(
    claimants.map(({ node, id }) => [node, id === primaryId ? 'current' : otherStatus]),
  );
  if (recordedId === undefined) return statuses;
  // Beside another role the valueless tag is no claim, but names under `.consul` select it.
  for (const node of nodes) {
    if (statuses.has(node) || !isInstance(node) || !mayHavePrimaryTag(node.data)) continue;
    if (hasValuelessPrimaryTag(decodeSpec('', '', node.data)?.tags ?? {}))
      statuses.set(node, 'superseded');
  }
  return statuses;
}

interface Claimant {
  readonly node: NodeRecord;
  readonly id: string;
  readonly isHealthy: boolean;
  /** Whether it has had the role until now. */
  readonly isCurrent: boolean;
  /** The revision since which its registration has the tag. */
  readonly since: number;
  /** Equal to `since` if it has gained the tag and its registration has not ended, otherwise 0. */
  readonly gainedAt: number;
}

function compareClaimants(a: Claimant, b: Claimant): number {
  return (
    b.gainedAt - a.gainedAt ||
    Number(b.isHealthy) - Number(a.isHealthy) ||
    Number(b.isCurrent) - Number(a.isCurrent) ||
    a.since - b.since ||
    comparePaths(a.node.path, b.node.path)
  );
}

/** Returns undefined unless the node holds an instance with the primary tag. */
export function readClaimant(node: NodeRecord, state: TreeState): Claimant | undefined {
  if (!isInstance(node) || !mayHavePrimaryTag(node.data)) return undefined;
  const instance = decodeInstance(toTreeNode(node, state));
  if (instance === undefined || !hasPrimaryTag(instance.tags)) return undefined;
  const { primarySince, primaryGained } = instance.annotations ?? {};
  const since = Number(primarySince ?? 0);
  const gainedAt = primaryGained && !isRetained(decodeSpec('', '', node.data)!) ? since : 0;
  return {
    node,
    id: lastPathSegment(node.path),
    isHealthy: isHealthy(instance),
    isCurrent: isCurrentPrimary(instance),
    since,
    gainedAt,
  };
}

/** Empties every recorded ID, because a restored or recovered state may have missed a promotion. */
export function clearRecordedPrimaries(context: ApplyContext): void {
  const { primaries } = context.state;
  for (const service of primaries.listServices()) {
    primaries.set(service, '');
    electPrimary(service, context);
  }
}
