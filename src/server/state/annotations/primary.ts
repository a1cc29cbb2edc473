/**
 * Decides which instance of a service has the primary role, and annotates every claimant. If
 * `rollcall promote` has recorded an instance ID, only that instance has it. Otherwise it is the
 * claimant that last gained the tag. If none has, the primary keeps the role until it is unhealthy
 * while another claimant is healthy, and the longest-registered claimant succeeds it. A primary
 * that a gain has replaced is superseded, and never succeeds another. Without a record, an ID also
 * gains the tag by returning with it (`tag-returns.ts`).
 *
 * Invariant: only instances with the tag have the annotation `primary`, and at most one of
 * them is `current`. Only the record, former primaries and the tag history outlive a registration.
 */
import { isCurrentPrimary } from '../../../common/catalog/roles.js';
import { decodeInstance, decodeSpec, isInstancePath } from '../../../common/codec/instance.js';
import { mayHavePrimaryTag } from '../../../common/codec/primary-tag.js';
import { FORMER_PRIMARIES_VERSION } from '../../../common/model/cluster-version.js';
import type { Cause, TreeEvent } from '../../../common/model/event.js';
import { hasNoResponse } from '../../../common/model/health-check.js';
import { NO_SESSION } from '../../../common/model/id-types.js';
import { isHealthy } from '../../../common/model/instance.js';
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
import {
  type DecodedSpec,
  hasSameEndpoint,
  hasSameOwner,
  isRetained,
  recordTagHistory,
} from './tag-returns.js';

type Claim = 'registered' | 'kept' | 'gained';

const DEREGISTRATION_CAUSES: readonly Cause[] = ['client', 'close', 'operator'];

export function updatePrimaries(context: ApplyContext): void {
  const { events, state } = context;
  const claims = events.filter(
    ({ path, data, extension }) =>
      isInstancePath(path) &&
      (extension?.health.annotations?.primary ||
        mayHavePrimaryTag(data) ||
        hadClaim(path, context)),
  );
  const claimsByService = Map.groupBy(claims, ({ path }) => parentPath(path)!);
  const returned = recordTagHistory(context, claimsByService);
  for (const [service, changes] of claimsByService) {
    const nodes = [...new Set(changes.flatMap(({ path }) => state.nodes.get(path) ?? []))];
    const changedHolder = findChangedHolder(changes, nodes, context);
    const remembers =
      state.version.current >= FORMER_PRIMARIES_VERSION &&
      state.primaries.get(service) === undefined;
    const gainers = nodes.filter(
      (node) => recordClaim(node, remembers && returned.has(node.path), context) === 'gained',
    );
    // A replica that is away may have got the tag for an earlier attempt at this failover.
    if (gainers.length > 0) state.tagHistory.forgetUntagged(service, context.revision);
    const supersedes = remembers && gainers.length > 0;
    if (supersedes) supersede(service, changedHolder, gainers, state);
    // Superseding one ID can displace the oldest, whose instance has not changed.
    const hasPrimary = electPrimary(service, context, supersedes ? undefined : nodes);
    if (remembers)
      recordVacancy(service, hasPrimary ? undefined : { changedHolder, changes }, state);
  }
  if (state.formerPrimaries.size === 0) return;
  for (const { type, path } of events) if (type === 'deleted') state.formerPrimaries.removeAt(path);
}

/** Returns the ID that had the role before this entry, if the entry has changed that instance. */
function findChangedHolder(
  changes: readonly TreeEvent[],
  nodes: readonly NodeRecord[],
  context: ApplyContext,
): string | undefined {
  const isCurrent = (it: Partial<Pick<PreviousVersion, 'extension'>> | undefined) =>
    it?.extension?.health.annotations?.primary === 'current';
  const holder =
    changes.find((event) => event.type === 'deleted' && isCurrent(event)) ??
    nodes.find((node) => isCurrent(context.getPreviousVersion(node)));
  return holder && lastPathSegment(holder.path);
}

/**
 * Supersedes the ID that last had the role. If that was forgotten with the service's node, it
 * supersedes every ID that is known to have had the tag. The gainers themselves are cleared.
 */
function supersede(
  service: string,
  changedHolder: string | undefined,
  gainers: readonly NodeRecord[],
  state: TreeState,
): void {
  const { lastHolder, superseded } = state.formerPrimaries.get(service);
  const current = [...iterateInstances(state.nodes.get(service))].find(
    (node) => getStatus(node, state) === 'current',
  );
  const holder = changedHolder ?? (current ? lastPathSegment(current.path) : lastHolder);
  const gainerIds = new Set(gainers.map(({ path }) => lastPathSegment(path)));
  const predecessors =
    holder ?? state.tagHistory.get(service).flatMap(({ id, hadTag }) => (hadTag ? id : []));
  const ids = superseded.concat(predecessors).filter((id) => !gainerIds.has(id));
  state.formerPrimaries.set(service, { lastHolder: undefined, superseded: ids });
}

/**
 * Remembers who last had the role while it is vacant, because the next gain may come later. A former
 * primary that deregisters during a vacancy is forgotten: it has no successor left to protect.
 */
function recordVacancy(
  service: string,
  vacancy: { changedHolder: string | undefined; changes: readonly TreeEvent[] } | undefined,
  { formerPrimaries }: TreeState,
): void {
  const { lastHolder, superseded } = formerPrimaries.get(service);
  if (vacancy === undefined) {
    formerPrimaries.set(service, { lastHolder: undefined, superseded });
    return;
  }
  const deregisteredIds = vacancy.changes
    .filter(({ type, cause }) => type === 'deleted' && DEREGISTRATION_CAUSES.includes(cause))
    .map(({ path }) => lastPathSegment(path));
  formerPrimaries.set(service, {
    lastHolder: vacancy.changedHolder ?? lastHolder,
    superseded: superseded.filter((id) => !deregisteredIds.includes(id)),
  });
}

function getStatus({ path }: NodeRecord, { extensions }: TreeState): PrimaryStatus | undefined {
  return extensions.get(path)?.health.annotations?.primary;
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
function recordClaim(
  node: NodeRecord,
  hasReturnedWithTag: boolean,
  context: ApplyContext,
): Claim | undefined {
  const previous = context.getPreviousVersion(node);
  if (previous === undefined && node.createRevision !== context.revision) return undefined;
  const claim = hasReturnedWithTag ? 'gained' : classifyClaim(node, previous, context);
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
  return claim;
}

/** Returns how a write has given the instance the tag, or undefined if it does not have it. */
function classifyClaim(
  node: NodeRecord,
  previous: PreviousVersion | undefined,
  { revision, state }: ApplyContext,
): Claim | undefined {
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

/**
 * Annotates the claimants of a service. `changed` are the instances that this entry has changed, or
 * all of them by default. A sharded service can have thousands of claimants, so the others are
 * decoded only if the primary itself has changed. Returns whether the service has a primary.
 */
export function electPrimary(
  service: string,
  context: ApplyContext,
  changed?: readonly NodeRecord[],
): boolean {
  const { state } = context;
  const instances = [...iterateInstances(state.nodes.get(service))];
  const current = instances.find((node) => getStatus(node, state) === 'current');
  const isCurrentUnchanged = changed && current && !changed.includes(current);
  const candidates = isCurrentUnchanged ? [current, ...changed] : instances;
  const statuses = decideClaims(service, candidates, state);
  for (const node of candidates)
    if (statuses.has(node) || getStatus(node, state))
      context.annotate(node, 'primary', statuses.get(node));
  return [...statuses.values()].includes('current');
}

/** Returns the status of each of the nodes that has the tag. */
export function decideClaims(
  service: string,
  nodes: readonly NodeRecord[],
  state: TreeState,
): Map<NodeRecord, PrimaryStatus> {
  const claimants = nodes.flatMap((node) => readClaimant(node, state) ?? []);
  const recordedId = state.primaries.get(service);
  const { superseded } = state.formerPrimaries.get(service);
  const isEligible = (id: string) => recordedId === undefined && !superseded.includes(id);
  const primaryId =
    recordedId ?? claimants.sort(compareClaimants).find(({ id }) => isEligible(id))?.id;
  const getOtherStatus = (id: string) => (isEligible(id) ? 'standby' : 'superseded');
  const statuses = new Map<NodeRecord, PrimaryStatus>(
    claimants.map(({ node, id }) => [node, id === primaryId ? 'current' : getOtherStatus(id)]),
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
