/**
 * Reads the cluster's status through one member, which forwards the requests to the others. It also
 * reports whether each member is directly reachable from this machine, but for information only,
 * because the local network may be at fault.
 */

import type * as api from '../client/index.js';
import { findPinnedPrimary, isPinnedPrimary, isSuperseded } from '../common/catalog/roles.js';
import { annotateSurvivors, mergeEvents } from '../common/format/cluster-events.js';
import {
  type ClusterStatus,
  isAbsent,
  isWithoutQuorum,
  type MemberView,
  type Reachability,
} from '../common/format/member-health.js';
import { sleep } from '../common/lib/time/timeout.js';
import { type FailureOutcome, isRollcallError, RollcallError } from '../common/model/errors.js';
import { isHealthy } from '../common/model/instance.js';
import { hasPrimaryTag } from '../common/model/primary.js';
import { LOCAL_ONLY } from '../common/model/regions.js';
import { compareRollouts, type ServiceRollout } from '../common/model/rollout.js';
import { compareHealth } from '../common/model/service-health.js';
import { isAboveWeight, type VersionSummary } from '../common/model/split.js';
import { getCommandDeps, wallMs } from './command-deps.js';
import { readUnservedGroups, type UnservedGroup } from './explain-queue.js';
import type { InstanceName } from './option-parsers.js';
import { note } from './output.js';

/** The timeout for a direct request to a member. */
const MEMBER_TIMEOUT_MS = 1_500;
/**
 * The timeout for a request that one member forwards to another. The forwarding member waits for
 * the target for half of this time.
 */
const FORWARDED_TIMEOUT_MS = 2_000;

/** The longest time for which the other members may still report a failed member as healthy. */
const FAILURE_DETECTION_MS = 3_000;
const RETRY_INTERVAL_MS = 250;

/**
 * Reads the status of every member. If one does not respond although its peers report it as healthy,
 * it may have failed just now, so this retries until the peers would have detected that.
 */
export async function readClusterStatus(client: api.Client): Promise<ClusterStatus> {
  const { time } = getCommandDeps();
  const firstFailureMs = new Map<string, number>();
  for (;;) {
    const startMs = time.nowMs();
    const status = await queryMembers(client);
    const names = status.members.flatMap((row) =>
      row.view || isAbsent(row) ? [] : row.member.name,
    );
    for (const name of names) if (!firstFailureMs.has(name)) firstFailureMs.set(name, startMs);
    if (names.every((name) => startMs - firstFailureMs.get(name)! >= FAILURE_DETECTION_MS))
      return status;
    await sleep(time, RETRY_INTERVAL_MS);
  }
}

/** Reads the status of every member, without retries. A member that has just failed may appear healthy. */
export async function queryMembers(
  client: api.Client,
  options: api.MemberCallOptions = {},
): Promise<ClusterStatus> {
  const connectedStatus = await client.status(options);
  const memberList = await client.members(options);
  const rows = await Promise.all(
    memberList.map((member) => inspectMember(client, member, connectedStatus)),
  );
  const statuses = rows.flatMap(({ view }) => view ?? []);
  // Prefer the status of a member that has a quorum, since a partitioned member has stale
  // information. If several have a quorum, use the one with the highest Raft term.
  const [reference = connectedStatus] = [connectedStatus, ...statuses]
    .filter(({ hasQuorum }) => hasQuorum)
    .sort((a, b) => b.term - a.term);
  const { leader } = reference;
  const reporterName = leader ?? reference.name;
  if (reporterName === connectedStatus.name) return { reference, members: rows };
  // Ask the leader for the member list, because it knows best which members follow it. A follower
  // may be unable to reach a member that the leader can reach.
  const reportedMembers = await callMember(
    rows.find(({ member }) => member.name === reporterName)?.member,
    (callOptions) => client.members(callOptions),
  ).catch(() => undefined);
  if (reportedMembers === undefined) return { reference, members: rows };
  const members = rows.map((row) => {
    const member = reportedMembers.find(({ id }) => id === row.member.id);
    return member === undefined ? row : { ...row, member, reportedBy: reporterName };
  });
  return { reference, members };
}

/**
 * Sends a request to one member through the connected member, or directly to its address if
 * forwarding fails.
 */
export async function callMember<Result>(
  member: Pick<api.MemberSummary, 'name' | 'address'> | undefined,
  call: (options: api.MemberCallOptions) => Promise<Result>,
  timeoutMs = FORWARDED_TIMEOUT_MS,
): Promise<Result> {
  if (member === undefined) throw new Error('no such member');
  try {
    return await call({ member: member.name, timeoutMs });
  } catch (error) {
    if (isRollcallError(error, 'DENIED')) throw error;
    return call({ endpoint: member.address, timeoutMs: MEMBER_TIMEOUT_MS }).catch(() => {
      throw error;
    });
  }
}

async function inspectMember(
  client: api.Client,
  member: api.MemberSummary,
  connectedStatus: api.MemberStatusView,
): Promise<MemberView> {
  const fetchStatus = async (options: api.MemberCallOptions) => {
    const sentAt = wallMs();
    const view = await client.status(options);
    const withinMs = (wallMs() - sentAt) / 2;
    return { view, clock: { aheadMs: view.time - sentAt - withinMs, withinMs } };
  };
  const { name, address: endpoint } = member;
  const row = { member, reportedBy: connectedStatus.name };
  const forwardedStatus = fetchStatus({ member: name, timeoutMs: FORWARDED_TIMEOUT_MS }).catch(
    () => undefined,
  );
  // This member has just responded, even if only through a forwarded port, so it is reachable.
  if (name === connectedStatus.name)
    return {
      ...row,
      clock: undefined,
      view: connectedStatus,
      ...(await forwardedStatus),
      reachability: 'yes',
    };
  const [forwardedReport, directResult] = await Promise.all([
    forwardedStatus,
    fetchStatus({ endpoint, timeoutMs: MEMBER_TIMEOUT_MS }).catch((error: unknown) =>
      toReachability(error),
    ),
  ]);
  if (typeof directResult === 'string')
    return { ...row, ...toSelfReport(forwardedReport), reachability: directResult };
  const { clusterId } = directResult.view;
  if (clusterId !== connectedStatus.clusterId)
    return {
      ...row,
      ...toSelfReport(forwardedReport),
      reachability: 'another cluster',
      otherClusterId: clusterId,
    };
  return { ...row, ...toSelfReport(forwardedReport ?? directResult), reachability: 'yes' };
}

type SelfReport = Pick<MemberView, 'view' | 'clock'>;

const toSelfReport = (report: SelfReport | undefined): SelfReport =>
  report ?? { view: undefined, clock: undefined };

/** Classifies a failed direct request. A member that rejects the request is running. */
function toReachability(error: unknown): Reachability {
  const isRejected = isRollcallError(error, 'UNAUTHENTICATED') || isRollcallError(error, 'DENIED');
  return isRejected ? 'rejected' : 'no response';
}

interface MemberResponses<Result> {
  readonly responses: readonly Result[];
  /** The names of the members that did not respond, each with the reason. */
  readonly unreachableMembers: readonly string[];
}

/**
 * Sends the same request to every member. Rejects with the first error if none responds, because an
 * empty result would wrongly suggest that there is nothing.
 */
export async function callEachMember<Result extends object>(
  client: api.Client,
  call: (options: api.MemberCallOptions) => Promise<Result>,
): Promise<MemberResponses<Result>> {
  const members = await client.members();
  const outcomes = await Promise.all(
    members.map((member) =>
      callMember(member, call).then(
        (response) => ({ response }),
        (error: Error) => ({ name: member.name, error }),
      ),
    ),
  );
  const responses = outcomes.flatMap((outcome) =>
    'response' in outcome ? [outcome.response] : [],
  );
  const failures = outcomes.flatMap((outcome) => ('error' in outcome ? [outcome] : []));
  if (responses.length === 0 && failures[0] !== undefined) throw failures[0].error;
  return {
    responses,
    unreachableMembers: failures.map(({ name, error }) => `${name} (${error.message})`),
  };
}

/** Warns the user that the output may be incomplete because some members did not respond. */
export function warnIfIncomplete({
  unreachableMembers,
}: Pick<MemberResponses<unknown>, 'unreachableMembers'>): void {
  if (unreachableMembers.length > 0)
    note(
      `the output is incomplete because these members did not respond: ${unreachableMembers.join(', ')}`,
    );
}

/** The timeout for the quorum check. It is short because members respond from memory. */
const QUORUM_CHECK_TIMEOUT_MS = 1_000;

/**
 * Refines the `error` of a failed request by checking the quorum at every reachable member, since a
 * single member may be partitioned while the others work.
 */
export async function refineQuorumError(
  client: api.Client,
  error: RollcallError,
): Promise<RollcallError> {
  const survey = await surveyQuorum(client);
  if (survey.quorate.length === 0) return toNoQuorumError(survey, error.outcome) ?? error;
  if (error.code !== 'NO_QUORUM') return error;
  const text = `the member that received the request is partitioned from the others, of which ${survey.quorate.join(', ')} still have a quorum`;
  return new RollcallError('BEHIND', text, { outcome: error.outcome, cause: error });
}

/**
 * Returns a NO_QUORUM error if no responding member has a quorum. Returns undefined if one has, or
 * if none responds.
 */
export async function findQuorumError(client: api.Client): Promise<RollcallError | undefined> {
  const survey = await surveyQuorum(client);
  return survey.quorate.length === 0 ? toNoQuorumError(survey) : undefined;
}

type QuorumSurvey = Awaited<ReturnType<typeof surveyQuorum>>;

async function surveyQuorum(client: api.Client) {
  const clusterStatus = await queryMembers(client, {
    timeoutMs: QUORUM_CHECK_TIMEOUT_MS,
  }).catch(() => undefined);
  const views = clusterStatus?.members.flatMap(({ view }) => view ?? []) ?? [];
  return {
    /** The names of the members that respond. */
    responding: views.map(({ name }) => name),
    /** The names of the responding members that have a quorum. */
    quorate: views.filter(({ hasQuorum }) => hasQuorum).map(({ name }) => name),
    /**
     * Whether the loss of quorum is certain, because a majority of voters report it. Otherwise the
     * members that did not respond might still form a quorum.
     */
    isCertain:
      clusterStatus !== undefined &&
      isWithoutQuorum(clusterStatus.reference, clusterStatus.members),
  };
}

function toNoQuorumError(
  { responding, isCertain }: QuorumSurvey,
  outcome?: FailureOutcome,
): RollcallError | undefined {
  if (responding.length === 0) return undefined;
  const names = responding.join(', ');
  const verbs = responding.length === 1 ? 'responds, but has' : 'respond, but have';
  const location = isCertain ? '' : ` at ${names}`;
  const text = `no quorum${location}: ${names} ${verbs} no leader backed by a majority`;
  return new RollcallError('NO_QUORUM', text, { ...(outcome && { outcome }) });
}

/** Reads the merged events of all members since `since`, in Unix milliseconds. */
export async function readRecentEvents(client: api.Client, since: number) {
  const { diagnosis } = client.admin;
  const [{ responses: members, unreachableMembers }, auditEntries] = await Promise.all([
    callEachMember(client, (options) => diagnosis.events({ ...options, since })),
    readAuditSince(client, since),
  ]);
  // Use the member's local state, since there may be no quorum.
  const readInstances = async (service: string) =>
    (await client.instances(service, { ...LOCAL_ONLY, consistency: 'session' })).instances;
  return {
    events: await annotateSurvivors(readInstances, mergeEvents({ members, auditEntries, since })),
    unreachableMembers,
  };
}

/**
 * Reads recent audit entries from the connected member's local state, which works even without a
 * quorum.
 */
async function readAuditSince(client: api.Client, since: number): Promise<api.AuditView[]> {
  const auditEntries: api.AuditView[] = [];
  for await (const entry of client.admin.audit({ consistency: 'session' })) {
    if (entry.time < since) break;
    auditEntries.push(entry);
  }
  return auditEntries;
}

/** All fields are missing without a quorum or read permission. */
export interface ServicesStatus {
  /** Why the services could not be read, although there is a quorum. */
  readonly servicesError?: string | undefined;
  readonly regions?: api.Regions | undefined;
  readonly unservedGroups?: readonly UnservedGroup[] | undefined;
  readonly registeredIntoDrain?: readonly DrainedRegistration[] | undefined;
  /** The healthy claimants that a record excludes while their service has no primary. */
  readonly superseded?: readonly InstanceName[] | undefined;
  /** The primaries that have gained the tag, and that a standby therefore cannot succeed. */
  readonly pinned?: readonly InstanceName[] | undefined;
  /** The unhealthy services, worst first. */
  readonly unhealthy?: readonly api.ServiceSummary[] | undefined;
  /** The rollouts in progress, the held ones first. */
  readonly rollouts?: readonly ServiceRollout[] | undefined;
  /** The services whose versions need attention. Those that only have idle instances come last. */
  readonly versions?: readonly (VersionSummary & { readonly service: string })[] | undefined;
  /** The readers that a service's drain does not wait for, slowest first. */
  readonly cutOffReaders?: readonly ServiceReader[] | undefined;
}

export interface ServiceReader extends api.CutOffReader {
  readonly service: string;
}

/** An instance that is younger than its drain, which may have been meant for a predecessor. */
export interface DrainedRegistration extends Pick<api.Instance, 'service' | 'id'> {
  /** The drained host, or null if the drain is that of the instance's ID. */
  readonly host: string | null;
}

/** Maximum number of services whose instances are read in parallel. */
const PARALLEL_READS_MAX = 16;

async function* readLists(
  client: api.Client,
  services: readonly api.ServiceSummary[],
  states?: readonly api.InstanceState[],
): AsyncIterable<readonly api.Instance[]> {
  const filter = { ...LOCAL_ONLY.filter, states };
  for (let i = 0; i < services.length; i += PARALLEL_READS_MAX) {
    const batch = services.slice(i, i + PARALLEL_READS_MAX);
    const lists = await Promise.all(batch.map((it) => client.instances(it.service, { filter })));
    yield* lists.map((it) => it.instances);
  }
}

async function readRegisteredIntoDrain(
  client: api.Client,
  services: readonly api.ServiceSummary[],
): Promise<DrainedRegistration[]> {
  const affected = services.filter(({ draining }) => draining > 0);
  const found: DrainedRegistration[] = [];
  for await (const instances of readLists(client, affected, ['DRAINING']))
    for (const { service, id, override, ...instance } of instances)
      if (override && Math.max(instance.createRevision, instance.incarnation) > override.revision)
        found.push({ service, id, host: override.host ?? null });
  return found;
}

async function readClaims(client: api.Client, services: readonly api.ServiceSummary[]) {
  const toName = ({ service, id }: api.Instance): InstanceName => ({ service, id });
  const claims = { superseded: [] as InstanceName[], pinned: [] as InstanceName[] };
  for (const reason of ['no_primary', 'primary_conflict']) {
    const affected = services.filter((it) => it.reason === reason);
    for await (const instances of readLists(client, affected)) {
      const pinned = findPinnedPrimary(instances);
      if (pinned !== undefined) claims.pinned.push(toName(pinned));
      // A healthy claimant can end an outage. After a gain of the tag, any may need a reset.
      const candidates = reason === 'no_primary' ? instances.filter(isHealthy) : [];
      for (const it of instances.some(isPinnedPrimary) ? instances : candidates)
        if (isSuperseded(it) && hasPrimaryTag(it.tags)) claims.superseded.push(toName(it));
    }
  }
  return claims;
}

export async function readServicesStatus(
  client: api.Client,
  hasQuorum: boolean,
): Promise<ServicesStatus> {
  if (!hasQuorum) return {};
  let servicesError: string | undefined;
  const [services, regions, unservedGroups] = await Promise.all([
    client.services().catch((error: Error) => {
      servicesError = error.message;
      return undefined;
    }),
    client.admin.regions().catch(() => undefined),
    readUnservedGroups(client).catch(() => undefined),
  ]);
  return {
    servicesError,
    regions,
    unservedGroups,
    registeredIntoDrain:
      services && (await readRegisteredIntoDrain(client, services).catch(() => undefined)),
    ...(services && (await readClaims(client, services).catch(() => undefined))),
    unhealthy: services?.filter(({ health }) => health !== 'healthy').sort(compareHealth),
    rollouts: services
      ?.flatMap(({ service, rollout }) => (rollout ? { service, ...rollout } : []))
      .sort(compareRollouts),
    versions: services
      ?.flatMap(({ service, rollout, versions }) =>
        versions && (isMisrouted(versions) || (!rollout && versions.idle > 0))
          ? { service, ...versions }
          : [],
      )
      .sort((a, b) => Number(isMisrouted(b)) - Number(isMisrouted(a))),
    cutOffReaders: services
      ?.flatMap(({ service, cutOffReader }) => (cutOffReader ? { service, ...cutOffReader } : []))
      .sort((a, b) => b.lagMs - a.lagMs),
  };
}

/** Returns whether a version has traffic that the service's settings do not give it. */
function isMisrouted({ unapproved, split }: VersionSummary): boolean {
  return unapproved.length > 0 || isAboveWeight(split);
}

/** Counts the instances that are UP. Suspects are not counted. */
export function countUp(instances: readonly api.Instance[]): number {
  return instances.filter(isHealthy).length;
}
