/**
 * The read-only query interface of the state machine: nodes, services, sessions, records and the
 * event history. Every list is returned in bounded pages.
 */

import { isServicesRoot, SERVICES_ROOT, servicePath } from '../../common/codec/instance.js';
import { readServiceNode } from '../../common/codec/service-node.js';
import type { ExpiringToken } from '../../common/model/access.js';
import type { Departure, NodeVersion } from '../../common/model/audit-records.js';
import type { TreeEvent } from '../../common/model/event.js';
import type { InstanceHealth } from '../../common/model/health-check.js';
import type { MemberId, Revision, SessionId } from '../../common/model/id-types.js';
import { UNPAGED_RESPONSE_BYTES_MAX } from '../../common/model/limits.js';
import {
  extractNamespaceRoot,
  qualifyName,
  qualifyPath,
  toNamespaceName,
} from '../../common/model/namespace.js';
import {
  type AclEntry,
  type InstanceOverride,
  type NameList,
  NO_NAMES,
  type NodeStat,
  type QuotaLimits,
  type QuotaUsage,
  READ,
  type TreeNode,
} from '../../common/model/node.js';
import {
  comparePaths,
  lastPathSegment,
  parentPath,
  pathByteLength,
  ROOT,
} from '../../common/model/path.js';
import type { RegionReader } from '../../common/model/regions.js';
import type { ServiceNode } from '../../common/model/release.js';
import { isTtlSessionName, type SessionInfo, type TtlSession } from '../../common/model/session.js';
import { getVisibleAcl, isAllowedByAcl } from './acl.js';
import type { AuditRequest } from './audit.js';
import { isReapable } from './commands/node-writes.js';
import type { RecordedDeparture } from './departed-instances.js';
import type { EventHistoryPage } from './event-history.js';
import type { HiddenNodes } from './hidden-nodes.js';
import { findHostMaintenance } from './hosts/agent-permissions.js';
import {
  countAgentProblems,
  type HostsPage,
  type HostsRequest,
  listHosts,
} from './hosts/host-listing.js';
import { getExpiry, type HostRef } from './hosts/host-table.js';
import type { ReadonlyExtensionTable } from './instance-extensions.js';
import { toTreeNode } from './instance-nodes.js';
import type { OverridesRequest } from './instance-overrides.js';
import type { LockReader } from './key-locks/reader.js';
import {
  type AclPrincipal,
  type ChildrenRequest,
  countBelow,
  type NodePage,
  readChildren,
  readServices,
  readSubtree,
  type ServicesRequest,
  type SubtreeRequest,
} from './node-listing.js';
import { iterateChildren } from './node-table.js';
import type { RbacPolicy } from './rbac/policy.js';
import { type OwnerReview, reviewOwners, reviewSession } from './rbac/revocation.js';
import { previewRule, type RuleChange, type RulePreview } from './rbac/rule-preview.js';
import { findFailover } from './regions/failover.js';
import { ServiceMembers } from './service-instance-reader.js';
import type { PlaceholderKind, SessionRecord } from './sessions.js';
import type { Registrant, TreeState } from './state-tables.js';
import type { StorageUsage } from './storage-usage.js';
import { findExpiringTokens } from './token-expiry.js';
import type { ChangesRequest } from './value-history.js';
import {
  type DeletedNodesRequest,
  listDeletedNodes,
  listVisibleValues,
} from './value-history-reader.js';

/**
 * An empty container or TTL node, which the leader deletes automatically once it has stayed
 * unchanged for long enough.
 */
export interface Reapable {
  readonly path: string;
  readonly kind: 'container' | 'ttl';
  readonly createRevision: Revision;
  readonly modifyRevision: Revision;
  readonly childrenRevision: Revision;
  readonly createCount: number;
  readonly ttlMs: number;
  /** The full name of the service, for the node of one. */
  readonly service?: string;
  /** Set for the node of a service that has lost an instance. */
  readonly hasLostInstance?: true;
}

export interface NamespaceView {
  /** The namespace's name. Empty for the default namespace. */
  readonly name: string;
  /** The number of nodes, excluding the namespace root. */
  readonly nodes: number;
  readonly sessions: number;
  /** The quota of the whole namespace. A limit of 0 means unlimited. */
  readonly limits: QuotaLimits;
}

const NO_LIMITS: QuotaLimits = { nodes: 0, bytes: 0 };

export interface SessionsRequest {
  /** The namespace whose sessions to list. Defaults to the default namespace. */
  readonly namespace?: string;
  readonly after: SessionId;
  readonly limit: number;
}

export interface PathsRequest {
  /** The last path of the previous page, or empty for the first page. */
  readonly after: string;
  readonly limit: number;
  /** Filter for the paths to return. Skipped paths do not count against the page limit. */
  readonly isVisible?: (path: string) => boolean;
}

/**
 * A placeholder session: a session without a client, which owns instances that timed out or were
 * restored from a backup (`placeholder-sessions.ts`).
 */
export interface PlaceholderSessionView {
  readonly session: SessionId;
  readonly epoch: number;
  readonly lastRevision: Revision;
  readonly placeholderKind: PlaceholderKind;
  /** When the placeholder was created, in Unix milliseconds by the leader's clock. */
  readonly since: number;
  /**
   * The number of instances that the placeholder session owns. It is 0 once all of them have
   * registered again or were removed.
   */
  readonly instanceCount: number;
}

/** The RBAC policy without its mutators. Only log entries may change it. */
type ReadonlyRbacPolicy = Omit<
  RbacPolicy,
  'set' | 'remove' | 'removeAll' | 'load' | 'withRuleChanged'
>;

export type TreeStats = TreeView['stats'];

const SCAN_BATCHES_MAX = 4096;
/** Size of the length prefix of each string in an encoded list. */
const LENGTH_BYTES = 4;

export class TreeView {
  protected readonly state: TreeState;
  readonly members: ServiceMembers;

  constructor(state: TreeState) {
    this.state = state;
    this.members = new ServiceMembers(state);
  }

  get regions(): RegionReader & Pick<TreeState['regions'], 'countLocal' | 'importWriteCount'> {
    return this.state.regions;
  }

  /** Returns the selection of a service that has failed over to another region. */
  getFailover(service: string) {
    return findFailover(this.state, this.state.nodes.get(servicePath(service)));
  }

  get extensions(): ReadonlyExtensionTable {
    return this.state.extensions;
  }

  /** Yields the nodes of the managed instances of all namespaces. */
  *managedNodes(): Iterable<TreeNode> {
    for (const { row } of this.state.extensions.records())
      if (row.extension.owner !== undefined) yield this.get(row.path)!;
  }

  /** Yields the path and the health of every instance that has an extension. */
  *instanceHealth(): Iterable<readonly [string, InstanceHealth]> {
    for (const { row } of this.state.extensions.records()) yield [row.path, row.extension.health];
  }

  /** Returns the reason if the host is in maintenance mode for this client. */
  hostMaintenance(root: string, host: string, identities: readonly string[]): string | undefined {
    return findHostMaintenance(this.state, host, { root, identities })?.reason;
  }

  hosts(request: HostsRequest): HostsPage {
    return listHosts(this.state, request);
  }

  /** See `HostIndex.advance`. */
  advanceHostIndex(root: string, limit: number): boolean {
    return this.state.hostIndex.advance(root, limit);
  }

  countAgentProblems(): Generator<undefined, Record<string, number>> {
    return countAgentProblems(this.state);
  }

  /** Yields the hosts for which the leader must propose an expiry at `time`, in Unix milliseconds. */
  *expiringHosts(): Iterable<HostRef & { readonly time: number }> {
    for (const row of this.state.hosts.expiring())
      yield { root: row.root, name: row.name, time: getExpiry(row) };
  }

  get locks(): LockReader {
    return this.state.locks;
  }

  get hidden(): HiddenNodes {
    return this.state.hidden;
  }

  /** The revision of the last entry that was applied or skipped. */
  get revision(): Revision {
    return this.state.revision;
  }

  /**
   * Returns for how long the cluster has been running since its last restore or recovery, at a time
   * in Unix milliseconds. Returns 0 if there was none.
   */
  getEpochAgeMs(wallMs: number): number {
    const startTime = this.state.epochStart.get()?.time ?? 0;
    return startTime === 0 ? 0 : Math.max(0, Math.floor(wallMs - startTime));
  }

  /**
   * The cluster version, which determines the formats that may be written to the log and the state
   * (`model/cluster-version.ts`).
   */
  get version(): number {
    return this.state.version.current;
  }

  /**
   * Whether the cluster upgrades to the next cluster version automatically, without an operator
   * request.
   */
  get isVersionAuto(): boolean {
    return this.state.version.isAuto;
  }

  get(path: string): TreeNode | undefined {
    const node = this.state.nodes.get(path);
    return node === undefined ? undefined : toTreeNode(node, this.state);
  }

  /** Returns a page of a node's children, or undefined if the node does not exist. */
  children(path: string, request: ChildrenRequest & AclPrincipal): NodePage | 'denied' | undefined;
  children(path: string, request: ChildrenRequest): NodePage | undefined;
  children(path: string, request: ChildrenRequest): NodePage | 'denied' | undefined {
    return readChildren(this.state, path, request);
  }

  /**
   * Returns a page of a subtree in `comparePaths` order: parents first, and each nested subtree
   * contiguous.
   */
  subtree(path: string, request: SubtreeRequest & AclPrincipal): NodePage | 'denied';
  subtree(path: string, request: SubtreeRequest): NodePage;
  subtree(path: string, request: SubtreeRequest): NodePage | 'denied' {
    return readSubtree(this.state, path, request);
  }

  services(request: ServicesRequest) {
    return readServices(this.state, request);
  }

  stat(path: string): NodeStat | undefined {
    const node = this.state.nodes.get(path);
    return node?.stat;
  }

  /** Returns the names of all children of a node. */
  names(path: string): NameList {
    const children = this.state.nodes.get(path)?.children;
    return children === undefined ? NO_NAMES : children.names();
  }

  /**
   * Counts the descendants of a node that a listing would return to this client. Returns undefined
   * if the node does not exist.
   */
  countBelow(path: string, principal: AclPrincipal): number | 'tooLarge' | undefined {
    return countBelow(this.state, path, principal);
  }

  /**
   * Returns the paths of a session's ephemeral nodes that have this prefix, unordered. Returns
   * undefined if they do not fit into one response.
   */
  listEphemeralsWithPrefix(id: SessionId, prefix: string): readonly string[] | undefined {
    const paths: string[] = [];
    let bytes = 0;
    for (const { path } of this.state.sessions.get(id)?.ephemerals ?? []) {
      if (!path.startsWith(prefix)) continue;
      bytes += LENGTH_BYTES + pathByteLength(path);
      if (bytes > UNPAGED_RESPONSE_BYTES_MAX) return undefined;
      paths.push(path);
    }
    return paths;
  }

  get nodeCount(): number {
    return this.state.nodes.size;
  }

  /** Returns a service's settings and release state. Both are empty if it does not exist. */
  settings(service: string): ServiceNode {
    return readServiceNode(this.state.nodes.get(servicePath(service)));
  }

  session(id: SessionId): SessionInfo | undefined {
    const session = this.state.sessions.get(id);
    return session && toSessionInfo(session, this.state);
  }

  /**
   * Returns the number of open sessions that count against the quota of the client identified by
   * `key` (`admission/fair-share.ts`).
   */
  countSessionsForQuotaKey(key: string): number {
    return this.state.sessions.countByQuotaKey.get(key);
  }

  findSessionBySecret(secretHash: Uint8Array): SessionInfo | undefined {
    const session = this.state.sessions.findBySecret(secretHash);
    return session && toSessionInfo(session, this.state);
  }

  expiringTokens(now: number): readonly ExpiringToken[] {
    return findExpiringTokens(this.state, now);
  }

  isTtlSession(id: SessionId): boolean {
    const session = this.state.sessions.get(id);
    return session !== undefined && isTtlSessionName(session.secretHash);
  }

  /** Returns the session that owns the node, if it belongs to a TTL registration. */
  ttlSessionAt(path: string): TtlSession | undefined {
    const node = this.state.nodes.get(path);
    const session = node && this.state.ownerOf(node);
    if (session === undefined || !isTtlSessionName(session.secretHash)) return undefined;
    const { id, secretHash: name, identities, timeoutMs, lastSeq } = session;
    return { id, name, identities, timeoutMs, lastSeq };
  }

  *sessions(): Iterable<SessionInfo> {
    for (const session of this.state.sessions.values()) yield toSessionInfo(session, this.state);
  }

  /**
   * Yields the placeholder sessions, which have no client and own instances that timed out or were
   * restored from a backup.
   */
  *placeholderSessions(): Iterable<PlaceholderSessionView> {
    const { placeholders } = this.state.sessions;
    for (const {
      id,
      epoch,
      lastRevision,
      placeholderKind,
      openedTime,
      ephemerals,
    } of placeholders) {
      yield {
        session: id,
        epoch,
        lastRevision,
        placeholderKind: placeholderKind!,
        since: openedTime,
        instanceCount: ephemerals.size,
      };
    }
  }

  previewRule(root: string, change: RuleChange): RulePreview {
    return previewRule(this.state, root, change);
  }

  /**
   * Yields the commands that remove the sessions and instances that the current access rules no
   * longer allow, and undefined for each of the others. The state may change during the iteration.
   */
  reviewOwners(time: number): Iterable<OwnerReview> {
    return reviewOwners(this.state, time);
  }

  /** Like `reviewOwners`, for one session, which may have ended. */
  reviewSession(id: SessionId, time: number): OwnerReview {
    const session = this.state.sessions.get(id);
    return session && reviewSession(session, this.state, time);
  }

  get sessionCount(): number {
    return this.state.sessions.size;
  }

  /**
   * Counts of nodes, sessions, services and ephemeral nodes. `dataBytes` is the total size of all
   * paths and data.
   */
  get stats() {
    const { nodes, sessions, ephemeralCount, dataBytes, storage } = this.state;
    const services = nodes.get(SERVICES_ROOT)?.childCount ?? 0;
    const counts = { nodes: nodes.size, sessions: sessions.size, services };
    return { ...counts, ephemerals: ephemeralCount, dataBytes, storage };
  }

  /** Returns a session's details if it belongs to the given namespace. */
  sessionInfo(id: SessionId, namespace = ''): SessionInfo | undefined {
    const session = this.state.sessions.get(id);
    return session?.namespace === namespace ? toSessionInfo(session, this.state) : undefined;
  }

  /**
   * Returns a page of sessions sorted by id. No sort is needed, because ids increase and the table
   * is in insertion order.
   */
  sessionInfos({ namespace = '', after, limit }: SessionsRequest) {
    const sessions: SessionInfo[] = [];
    for (const session of this.state.sessions.values()) {
      if (session.id <= after || session.namespace !== namespace) continue;
      if (sessions.length >= limit) return { sessions, more: true };
      sessions.push(toSessionInfo(session, this.state));
    }
    return { sessions, more: false };
  }

  /**
   * Returns a page of the paths of a session's nodes in `comparePaths` order. An empty `after`
   * starts at the first. A session may own far more than one page, so only the candidates for this
   * page are sorted.
   */
  ephemeralsPage(id: SessionId, { after, limit, isVisible }: PathsRequest) {
    let paths: string[] = [];
    let lastCandidatePath: string | undefined;
    for (const { path } of this.state.sessions.get(id)?.ephemerals ?? []) {
      const isOnEarlierPage = after !== '' && comparePaths(path, after) <= 0;
      if (
        isOnEarlierPage ||
        (lastCandidatePath !== undefined && comparePaths(path, lastCandidatePath) > 0)
      )
        continue;
      if (isVisible?.(path) === false) continue;
      paths.push(path);
      if (paths.length < 2 * (limit + 1)) continue;
      paths = paths.sort(comparePaths).slice(0, limit + 1);
      lastCandidatePath = paths.at(-1);
    }
    paths.sort(comparePaths);
    return { paths: paths.slice(0, limit), more: paths.length > limit };
  }

  /**
   * Returns the records of when and why a service's instances were deregistered, oldest first,
   * optionally only for one instance id.
   */
  departures(service: string, id?: string): Departure[] {
    return this.state.departures.listForService(service, id);
  }

  /** Returns the records of all instances that were deregistered after a revision, oldest first. */
  departuresSince(revision: Revision): Iterable<RecordedDeparture> {
    return this.state.departures.since(revision);
  }

  listVisibleValues(path: string, { identities }: AclPrincipal): NodeVersion[] {
    return listVisibleValues(this.state, path, identities);
  }

  listDeletedNodes(request: DeletedNodesRequest) {
    return listDeletedNodes(this.state, request);
  }

  /**
   * Returns the old values at a path, newest first, without ACL checks. Use `listVisibleValues` for
   * clients that may not read all of them.
   */
  listOldValues(path: string): NodeVersion[] {
    return this.state.valueHistory.listValues(path);
  }

  /** The number of values and the total size of the value history across all paths. */
  get valueHistoryStats(): { readonly values: number; readonly bytes: number } {
    const { size, bytes } = this.state.valueHistory;
    return { values: size, bytes };
  }

  /**
   * Returns the audit log entries before a revision, newest first. A `before` of 0 starts at the
   * newest entry.
   */
  audit(request: AuditRequest) {
    return this.state.audit.page(request);
  }

  /** Returns the changes that replaced values retained in the value history, newest first. */
  changes(request: ChangesRequest) {
    return this.state.valueHistory.changes(request);
  }

  /** Returns the sorted paths of the services of all namespaces that have a primary record. */
  listPrimaryRecords(): string[] {
    return this.state.primaries.listServices();
  }

  hasPrimaryRecord(service: string): boolean {
    return this.state.primaries.get(servicePath(service)) !== undefined;
  }

  /** Returns a page of operator overrides, sorted by "service/id". */
  overridesPage(request: OverridesRequest) {
    return this.state.overrides.page(request);
  }

  /** Returns the overrides that have an expiry time, so that the leader can expire them. */
  expiringOverrides(): Iterable<InstanceOverride> {
    return this.state.overrides.expiring();
  }

  /** Whether any ACL or role binding makes permissions depend on the client's IP address. */
  get dependsOnClientAddress(): boolean {
    const { access, rbac } = this.state;
    return access.hasSeenIpEntry || rbac.hasIpBindings;
  }

  /** Returns an error message if the client may not use the namespace with this root. */
  checkNamespaceAccess(root: string, identities: readonly string[]): string | undefined {
    return this.state.checkNamespaceAccess(root, identities);
  }

  /** Yields the paths of the services that have settings or release state, in all namespaces. */
  *pathsWithSettings(): Iterable<string> {
    const { nodes } = this.state;
    for (const root of [nodes.root, ...nodes.roots])
      for (const service of iterateChildren(nodes.get(qualifyPath(root.path, SERVICES_ROOT))))
        if (service.dataLength > 0) yield service.path;
  }

  /** Lists all namespaces: the default one first, then the others by name. */
  namespaces(): NamespaceView[] {
    const { nodes, sessions, quotas } = this.state;
    return [nodes.root, ...nodes.roots].map(({ path }) => {
      const name = toNamespaceName(path);
      const count = { nodes: nodes.countIn(path) - 1, sessions: sessions.countIn(name) };
      return { name, ...count, limits: quotas.get(path)?.row.limits ?? NO_LIMITS };
    });
  }

  get storageUsage(): Pick<StorageUsage, 'listLargest' | 'findLargestClient'> {
    return this.state.tracker.usage;
  }

  quotas(): QuotaUsage[] {
    return this.state.quotas.usages();
  }

  /** Yields the empty container and TTL nodes that the leader may delete automatically. */
  *reapables(): Iterable<Reapable> {
    for (const node of this.state.reapCandidates) {
      if (!isReapable(node)) continue;
      const { createRevision, modifyRevision, childrenRevision, createCount, ttlMs, kind } =
        node.stat;
      const observedStat = { createRevision, modifyRevision, childrenRevision, createCount };
      const { path } = node;
      const service = isServicesRoot(node.parent?.path)
        ? qualifyName(extractNamespaceRoot(path), lastPathSegment(path))
        : undefined;
      const hasLoss = service !== undefined && this.state.departures.hasLoss(service);
      const serviceFields = service && { service, ...(hasLoss && { hasLostInstance: hasLoss }) };
      const fields = { path, ...observedStat, ttlMs, ...serviceFields };
      yield { ...fields, kind: kind === 'ttl' ? 'ttl' : 'container' };
    }
  }

  /**
   * Returns the number of the last applied request that a member forwarded since its restart
   * numbered `boot`. Returns 0 if the last applied request came from a different run of that
   * member.
   */
  originNumber(member: MemberId, boot: number): number {
    const origin = this.state.origins.get(member);
    return origin?.boot === boot ? origin.number : 0;
  }

  /**
   * Returns the boot number (restart counter) that a member had when it forwarded its last applied
   * request, or 0 if it has forwarded none.
   */
  originBoot(member: MemberId): number {
    return this.state.origins.get(member)?.boot ?? 0;
  }

  /** Returns the ACL entries for the interned ACL id of an event or node. */
  acl(aclId: number): readonly AclEntry[] {
    return this.state.access.get(aclId)?.entries ?? [];
  }

  /** The RBAC policy, for role-based permission checks. */
  get rbac(): ReadonlyRbacPolicy {
    return this.state.rbac;
  }

  /**
   * Whether any client may be denied reads: by the ACL of a node or a recent event, or by enforced
   * roles.
   */
  get isRestricted(): boolean {
    return this.hasAnyAcl || this.state.rbac.mode === 'enforce';
  }

  get hasAnyAcl(): boolean {
    return this.state.access.size > 0;
  }

  get lastAclChange() {
    return this.state.lastAclChange;
  }

  /** An opaque object whose identity changes whenever a node's ACL is replaced. */
  get aclVersionToken(): object {
    return this.state.lastAclChange ?? this.state;
  }

  /**
   * Returns true if the node exists, and the event history reaches back to `revision` and has no
   * later event for it.
   */
  isUnchangedSince(path: string, revision: Revision): boolean {
    const node = this.state.nodes.get(path);
    if (node === undefined || revision < this.compactRevision) return false;
    return node.lastEventRevision <= revision;
  }

  /** Returns the ACL id and the creation revision of the node at a path. */
  accessAt(path: string): { readonly aclId: number; readonly since: Revision } | undefined {
    const node = this.state.nodes.get(path);
    return node && { aclId: node.access.id, since: node.createRevision };
  }

  /** Returns a node's ACL as the client may see it. The client needs READ or ADMIN on the node. */
  getVisibleAcl(path: string, { identities }: AclPrincipal) {
    const node = this.state.nodes.get(path);
    if (node === undefined) return undefined;
    const isAdmin = this.state.rbac.isAdmin(identities, path);
    const acl = isAdmin ? node.access.entries : getVisibleAcl(node.access.entries, identities);
    return acl === undefined ? 'denied' : { acl, stat: node.stat };
  }

  /**
   * Returns whether these identities have a permission (ZooKeeper's bits) under an ACL, for a node
   * in the namespace of `path`. An ACL that no node and no retained event uses has been evicted,
   * and permits nothing.
   */
  allows(aclId: number, permission: number, identities: readonly string[], path = ROOT): boolean {
    const list = this.state.access.get(aclId);
    if (list === undefined) return false;
    return (
      isAllowedByAcl(list, permission, identities) ||
      this.#bypassesAcl(path, identities, permission)
    );
  }

  /**
   * Returns whether the client registered this instance in its session and still has permission to
   * do so.
   */
  isOwnInstance(path: string, registrant: Registrant): boolean {
    return this.state.isOwnInstance(registrant, path);
  }

  /** Returns whether both the client's roles and the node's ACL allow it to read the node. */
  canRead(path: string, identities: readonly string[]): boolean {
    const { rbac } = this.state;
    if (rbac.mode === 'enforce' && !rbac.isAllowed(identities, 'read', path)) return false;
    return this.isAllowedByNodeAcl(path, identities);
  }

  /**
   * Returns whether the node's ACL grants the permission (READ by default) or the client is an
   * admin. Returns true for a missing node: there is nothing to hide, and the caller reports that
   * it is missing.
   */
  isAllowedByNodeAcl(path: string, identities: readonly string[], permission = READ): boolean {
    return (
      this.isAllowedByAclOnly(path, identities, permission) ||
      this.#bypassesAcl(path, identities, permission)
    );
  }

  #bypassesAcl(path: string, identities: readonly string[], permission: number): boolean {
    const { rbac } = this.state;
    return permission === READ
      ? rbac.bypassesReadAcls(identities, path)
      : rbac.isAdmin(identities, path);
  }

  /** Returns whether the node's ACL grants the permission, without the exception for admins. */
  isAllowedByAclOnly(path: string, identities: readonly string[], permission: number): boolean {
    const node = this.state.nodes.get(path);
    const list = node && this.state.access.get(node.access.id);
    return (
      node === undefined || (list !== undefined && isAllowedByAcl(list, permission, identities))
    );
  }

  /**
   * Returns whether a path may be revealed to a client that did not name it, as in search results.
   * The client must be able to read both the node and its parent.
   */
  canDiscover(path: string, identities: readonly string[]): boolean {
    const parent = parentPath(path);
    if (parent !== undefined && !this.canRead(parent, identities)) return false;
    return this.canRead(path, identities);
  }

  /** Returns one bounded page of the matching events above `revision`. */
  since(
    revision: Revision,
    matches: (event: TreeEvent) => boolean,
    scanMax = SCAN_BATCHES_MAX,
  ): EventHistoryPage | 'compacted' {
    return this.state.history.since(revision, matches, { now: this.revision, scanMax });
  }

  /** The event history contains all events above this revision. */
  get compactRevision(): Revision {
    return this.state.history.compactRevision;
  }

  get historyEvents(): number {
    return this.state.history.events;
  }

  get historyBytes(): number {
    return this.state.history.bytes;
  }
}

function toSessionInfo(session: SessionRecord, { lockSessions, keys }: TreeState): SessionInfo {
  return {
    id: session.id,
    timeoutMs: session.timeoutMs,
    graceMs: session.graceMs,
    epoch: session.epoch,
    detached: session.detached,
    lastSeq: session.lastSeq,
    lastRevision: session.lastRevision,
    ephemeralCount: session.ephemerals.size,
    label: session.label,
    openedTime: session.openedTime,
    member: session.member,
    isPlaceholder: session.placeholderKind !== undefined,
    ...(lockSessions.get(session.id) && { lockCount: keys.pathsOf(session.id).size }),
  };
}
