/**
 * Keeps the primary record of each service up to date, and derives the annotation `primary` from
 * it. This file classifies writes, and `primary-rules.ts` decides what they mean.
 *
 * Invariant: unless a service has `singlePrimary=off`, exactly its instances with the tag have the
 * annotation, and at most one of them is `current`.
 */
import { isSinglePrimary } from '../../codec/balancing-fields.js';
import { decodeSpec, deriveState, isInstancePath, isServicePath } from '../../codec/instance.js';
import { mayHavePrimaryTag } from '../../codec/primary-record.js';
import { decodeSettings } from '../../codec/service-settings.js';
import type { TreeEvent } from '../../model/event.js';
import { hasNoResponse } from '../../model/health-check.js';
import { NO_SESSION } from '../../model/id-types.js';
import { extractNamespaceRoot } from '../../model/namespace.js';
import { childPath, comparePaths, lastPathSegment, parentPath } from '../../model/path.js';
import { type Claimant, hasPrimaryTag, type PrimaryRecord } from '../../model/primary.js';
import type { ApplyContext, PreviousVersion } from '../apply-context.js';
import { RESTORE_CONTEST_MS } from '../limits.js';
import { isInstance, iterateInstances, type NodeRecord } from '../node-table.js';
import { toStoredAddress } from '../suspect-instances.js';
import {
  decideClaim,
  decideUnorderedClaims,
  EMPTY_RECORD,
  getStatus,
  hasSameEndpoint,
  isSameClaimant,
  move,
  promote,
  withdraw,
} from './primary-rules.js';

/** What one version of an instance's data says about the primary role. */
interface Observation {
  readonly claimant: Claimant;
  readonly hasTag: boolean;
  /** True if the cluster kept the data after a lost session or a restore, so it may be outdated. */
  readonly isRetained: boolean;
  /**
   * True if the instance is known to run without the tag. One that is STARTING may not have applied
   * its configuration yet.
   */
  readonly hasWithdrawn: boolean;
}

export function updatePrimaries(context: ApplyContext): void {
  const { events, state } = context;
  let unconfirmedServices: Set<string> | undefined;
  // The events that this function appends need no examination.
  for (let i = 0, count = events.length; i < count; i++) {
    const event = events[i]!;
    if (event.type === 'overridden') continue;
    if (isServicePath(event.path)) applySettingsChange(event, context);
    else if (isInstancePath(event.path)) {
      const node = event.type === 'healthChanged' ? undefined : state.nodes.get(event.path);
      if (node !== undefined) applyInstanceWrite(node, context);
      if (state.primaries.size === 0) continue;
      const parent = parentPath(event.path)!;
      reviewDuplicates(parent, event.path, context);
      if (!state.primaries.get(parent)?.isUnconfirmed) continue;
      unconfirmedServices ??= new Set();
      unconfirmedServices.add(parent);
    }
  }
  for (const path of unconfirmedServices ?? []) confirmPrimary(path, context);
}

/** Stops trusting the records of a restored state, which may have missed later promotions. */
export function distrustPrimaries(context: ApplyContext): void {
  const { primaries, lastRestore, nodes } = context.state;
  lastRestore.set({ table: 'restore', revision: context.revision, time: context.time });
  for (const path of [...primaries.records()].map(({ row }) => row.path).sort(comparePaths)) {
    const record = primaries.get(path)!;
    if (record.primary === undefined) continue;
    storeRecord(path, { ...record, isUnconfirmed: true }, context);
    // Static instances never register again, so their claims are examined now.
    for (const node of listInstances(nodes.get(path))) applyInstanceWrite(node, context);
  }
}

function applyInstanceWrite(node: NodeRecord, context: ApplyContext): void {
  const service = node.parent!;
  const record = context.state.primaries.get(service.path);
  const isAnnotated = context.state.extensions.get(node.path)?.health.annotations?.primary;
  if (!isAnnotated && !mayHavePrimaryTag(node.data) && !isRecorded(record, node)) return;
  if (!hasSinglePrimary(service)) return;
  const observation = observe(node);
  if (observation !== undefined && !observation.isRetained)
    storeRecord(service.path, decide(node, observation, context), context);
  annotateInstance(node, context);
}

/** After a change of the primary, decides again about the other registrations at its endpoint. */
function reviewDuplicates(service: string, changedPath: string, context: ApplyContext): void {
  const { primaries, nodes } = context.state;
  const primary = primaries.get(service)?.primary;
  if (primary === undefined || primary.id !== lastPathSegment(changedPath)) return;
  for (const node of listInstances(nodes.get(service))) {
    const claimant = node.path === changedPath ? undefined : readClaim(node);
    if (claimant && hasSameEndpoint(claimant, primary)) applyInstanceWrite(node, context);
  }
}

function isRecorded(record: PrimaryRecord | undefined, { path }: NodeRecord): boolean {
  if (record === undefined) return false;
  const id = lastPathSegment(path);
  return record.primary?.id === id || record.excluded.some((other) => other.id === id);
}

/** Returns the record after a client has written an instance. */
function decide(node: NodeRecord, current: Observation, context: ApplyContext): PrimaryRecord {
  const { state, revision } = context;
  const record = state.primaries.get(node.parent!.path) ?? EMPTY_RECORD;
  const { claimant } = current;
  if (!current.hasTag) return current.hasWithdrawn ? withdraw(record, claimant) : record;
  const version = context.getPreviousVersion(node);
  const previous = version && observe({ path: node.path, data: version.data });
  const isUpdate = node.stat.incarnation !== revision;
  if (previous && !previous.isRetained) {
    const isContinued =
      isUpdate ||
      (isSameClaimant(previous.claimant, claimant) && isSameRegistrant(version, node, context));
    if (isContinued && previous.hasWithdrawn) return promote(record, claimant, revision);
    if (isUpdate && previous.hasTag) return move(record, previous.claimant, claimant);
  }
  const restore = state.lastRestore.get();
  return decideClaim(record, claimant, {
    hasPrimaryFailed: hasPrimaryFailed(record, node, context),
    mayBeOutdated:
      restore !== undefined &&
      restore.revision > record.promotionRevision &&
      (record.isUnconfirmed || context.time < restore.time + RESTORE_CONTEST_MS),
  });
}

/**
 * Returns whether a registration comes from the process that made the previous one. A process that
 * has restarted may have an outdated configuration.
 */
function isSameRegistrant(
  { owner, extension }: PreviousVersion,
  node: NodeRecord,
  { state }: ApplyContext,
): boolean {
  if (owner !== NO_SESSION || node.owner !== NO_SESSION) return owner === node.owner;
  const hasSameHost = extension?.owner?.host === state.extensions.get(node.path)?.owner?.host;
  return hasSameHost && !extension?.health.checks.some(hasNoResponse);
}

/**
 * Returns whether the primary is DOWN, fails open, has timed out or is gone. A drain does not count.
 * If the claimant has just taken over the primary's id, the replaced registration is examined.
 */
function hasPrimaryFailed(
  { primary }: PrimaryRecord,
  claimantNode: NodeRecord,
  context: ApplyContext,
): boolean {
  const { nodes, extensions } = context.state;
  const node = primary && nodes.get(childPath(claimantNode.parent!.path, primary.id));
  if (node === undefined) return true;
  const version: PreviousVersion | undefined =
    node === claimantNode
      ? context.getPreviousVersion(node)
      : { data: node.data, owner: node.owner, extension: extensions.get(node.path) };
  const observation = version && observe({ path: node.path, data: version.data });
  if (!observation || observation.hasWithdrawn || !isSameClaimant(primary, observation.claimant))
    return true;
  const { state, suspect, restored } = decodeSpec('', '', version.data)!;
  const health = version.extension?.health;
  if ((suspect && !restored) || health?.annotations?.failOpen) return true;
  return deriveState(state, health) === 'DOWN';
}

/**
 * Confirms the primary of a restored record once it has registered again, and every other restored
 * instance has done so too or has expired. Until then, one of those may bring a competing claim.
 */
function confirmPrimary(path: string, context: ApplyContext): void {
  const { primaries, nodes, lastRestore } = context.state;
  const record = primaries.get(path);
  if (!record?.isUnconfirmed) return;
  const node = nodes.get(childPath(path, record.primary!.id));
  if (node === undefined) return;
  // A passing check shows that a managed instance is alive, but its tags are those of the backup.
  if ((node.stat.incarnation || node.createRevision) <= lastRestore.get()!.revision) return;
  const observation = observe(node);
  if (!observation?.hasTag || observation.isRetained) return;
  if (!isSameClaimant(record.primary, observation.claimant)) return;
  if (listInstances(node.parent).some(({ data }) => decodeSpec('', '', data)?.restored)) return;
  storeRecord(path, { ...record, isUnconfirmed: false }, context);
}

function applySettingsChange(event: TreeEvent, context: ApplyContext): void {
  const service = context.state.nodes.get(event.path);
  const previous =
    event.type === 'deleted' ? event : service && context.getPreviousVersion(service);
  if (previous === undefined || hasSinglePrimary(previous) === hasSinglePrimary(service)) return;
  if (hasSinglePrimary(service)) reviewClaims(event.path, context);
  else for (const node of listInstances(service)) context.annotate(node, 'primary', undefined);
}

/** Decides all claims of a service at once, when the record has not followed them. */
export function reviewClaims(path: string, context: ApplyContext): void {
  const { primaries, nodes } = context.state;
  const instances = listInstances(nodes.get(path));
  const observations = instances.flatMap((node) => observe(node) ?? []);
  const record = observations
    .filter(({ hasWithdrawn, isRetained }) => hasWithdrawn && !isRetained)
    .map(({ claimant }) => claimant)
    .reduce(withdraw, primaries.get(path) ?? EMPTY_RECORD);
  const claimants = observations.flatMap(({ hasTag, claimant }) => (hasTag ? claimant : []));
  storeRecord(path, decideUnorderedClaims(record, claimants), context);
  for (const node of instances) annotateInstance(node, context);
}

/**
 * Stores a record, and annotates the instances whose status it changes. Returns false if the table
 * is full, in which case all claims of the service stay refused.
 */
export function storeRecord(path: string, record: PrimaryRecord, context: ApplyContext): boolean {
  const { primaries, nodes } = context.state;
  const previous = primaries.get(path) ?? EMPTY_RECORD;
  if (record === previous) return true;
  if (previous === EMPTY_RECORD && !primaries.hasCapacity(extractNamespaceRoot(path))) return false;
  primaries.set(path, record);
  const affected = [
    previous.primary,
    ...previous.excluded.filter((entry) => !record.excluded.includes(entry)),
    ...record.excluded.filter((entry) => !previous.excluded.includes(entry)),
    record.primary,
  ];
  for (const claimant of affected) {
    const node = claimant && nodes.get(childPath(path, claimant.id));
    if (node !== undefined) annotateInstance(node, context);
  }
  return true;
}

function annotateInstance(node: NodeRecord, context: ApplyContext): void {
  const record = context.state.primaries.get(node.parent!.path) ?? EMPTY_RECORD;
  const claimant = hasSinglePrimary(node.parent) ? readClaim(node) : undefined;
  context.annotate(node, 'primary', claimant && getStatus(record, claimant));
}

/** Returns the claimant if the node holds an instance with the primary tag. */
export function readClaim(node: NodeRecord): Claimant | undefined {
  const observation = isInstance(node) && mayHavePrimaryTag(node.data) ? observe(node) : undefined;
  return observation?.hasTag ? observation.claimant : undefined;
}

/** Returns whether the settings in the data of a service's node allow only one primary. */
export function hasSinglePrimary(service: Pick<NodeRecord, 'data'> | undefined): boolean {
  return service === undefined || isSinglePrimary(decodeSettings(service.data)?.fields ?? {});
}

function observe({ path, data }: Pick<NodeRecord, 'path' | 'data'>): Observation | undefined {
  const spec = decodeSpec('', lastPathSegment(path), data);
  if (spec === undefined) return undefined;
  const hasTag = hasPrimaryTag(spec.tags);
  return {
    claimant: { id: spec.id, address: toStoredAddress(spec.address), port: spec.port },
    hasTag,
    isRetained: spec.suspect === true && spec.isProbeSuspect !== true,
    hasWithdrawn: !hasTag && spec.state !== 'STARTING',
  };
}

function listInstances(service: NodeRecord | undefined): readonly NodeRecord[] {
  return [...iterateInstances(service)];
}
