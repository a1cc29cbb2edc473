/**
 * What the tree answers, as it stands: nodes, services, sessions, records, history. Nothing here changes
 * anything. Every list comes in bounded pages.
 */

import { SERVICES_ROOT, servicePath } from '../codec/instance.js';
import { decodeSettings } from '../codec/settings.js';
import type { ExpiringToken } from '../model/access.js';
import type { Departure, NodeVersion } from '../model/audit-records.js';
import type { TreeEvent } from '../model/event.js';
import { type MemberId, NO_INDEX, type Revision, type SessionId } from '../model/ids.js';
import { WHOLE_ANSWER_BYTES_MAX } from '../model/limits.js';
import { namespaceOf } from '../model/namespace.js';
import {
  type AclEntry,
  type NameList,
  NO_NAMES,
  type NodeStat,
  type OverrideOf,
  type QuotaLimits,
  type QuotaUsage,
  READ,
  type TreeNode,
} from '../model/node.js';
import { comparePaths, parentPath, ROOT, textBytes } from '../model/path.js';
import { isTtlSessionName, type SessionInfo, type TtlSession } from '../model/session.js';
import { NO_SETTINGS, type ServiceSettings } from '../model/settings.js';
import { allows, permits, shownAcl } from './acl.js';
import type { AuditRequest } from './audit.js';
import { isReapable } from './commands/nodes.js';
import type { RecordedDeparture } from './departures.js';
import type { HistoryPage } from './event-history.js';
import type { HiddenNodes } from './hidden.js';
import {
  type ChildrenRequest,
  countBelow,
  type NodePage,
  nodeOf,
  type Reader,
  readChildren,
  readServices,
  readSubtree,
  type ServicesRequest,
  type SubtreeRequest,
} from './listing.js';
import type { OverridesRequest } from './overrides.js';
import type { Rights } from './rbac/policy.js';
import {
  previewRule,
  type Review,
  type RuleChange,
  reviewsOf,
  type ServiceLoss,
} from './rbac/revocation.js';
import { ServiceMembers } from './service-members.js';
import type { Keeping, SessionRecord } from './sessions.js';
import type { Registrant, TreeState } from './tables.js';
import { findExpiringTokens } from './token-expiry.js';
import { type ChangesRequest, valueIn } from './value-history.js';

export interface SettingsView {
  readonly settings: ServiceSettings;
  /** Of the service's node: for compare-and-set. */
  readonly version: number;
  /** Of their latest change; 0: never set. */
  readonly revision: Revision;
}

/** A node that may go by itself, once the leader has seen it idle for long enough. */
export interface Reapable {
  readonly path: string;
  readonly kind: 'container' | 'ttl';
  readonly createRevision: Revision;
  readonly modifyRevision: Revision;
  readonly childrenRevision: Revision;
  readonly createCount: number;
  readonly ttlMs: number;
}

export interface NamespaceView {
  /** Empty: the default one. */
  readonly name: string;
  /** Besides its root. */
  readonly nodes: number;
  readonly sessions: number;
  /** Of the whole of it; 0: no bound of that kind. */
  readonly limits: QuotaLimits;
}

const NO_LIMITS: QuotaLimits = { nodes: 0, bytes: 0 };

export interface SessionsRequest {
  /** Left out: the default one. */
  readonly namespace?: string;
  readonly after: SessionId;
  readonly limit: number;
}

export interface PathsRequest {
  /** The last path seen, or empty. */
  readonly after: string;
  readonly limit: number;
  /** The others are passed over: a page holds as many of these as it may. */
  readonly isShown?: (path: string) => boolean;
}

/** A session that keeps suspects for nobody (`placeholder-sessions.ts`). */
export interface KeeperView {
  readonly session: SessionId;
  readonly epoch: number;
  readonly lastRevision: Revision;
  readonly keeping: Keeping;
  /** Milliseconds since 1970, the leader's stamp. */
  readonly since: number;
  /** None: all were claimed. */
  readonly paths: readonly string[];
}

/** Nobody changes them but the entries of the log. */
type RightsView = Omit<Rights, 'set' | 'remove' | 'removeAll' | 'load' | 'changed'>;

export type TreeFigures = TreeView['figures'];

const SCAN_BATCHES_MAX = 4096;
/** What tells the length of each text in a list. */
const LENGTH_BYTES = 4;

export class TreeView {
  protected readonly state: TreeState;
  readonly members: ServiceMembers;

  constructor(state: TreeState) {
    this.state = state;
    this.members = new ServiceMembers(state);
  }

  get hidden(): HiddenNodes {
    return this.state.hidden;
  }

  /** The last entry applied or passed over. */
  get revision(): Revision {
    return this.state.revision;
  }

  /** The cluster version: what may be written into log and state (`model/cluster-version.ts`). */
  get version(): number {
    return this.state.version.current;
  }

  /** It rises without an operator. */
  get isVersionAuto(): boolean {
    return this.state.version.isAuto;
  }

  get(path: string): TreeNode | undefined {
    const node = this.state.nodes.get(path);
    return node === undefined ? undefined : nodeOf(node, this.state);
  }

  /** undefined: there is no such parent. */
  children(path: string, request: ChildrenRequest & Reader): NodePage | 'denied' | undefined;
  children(path: string, request: ChildrenRequest): NodePage | undefined;
  children(path: string, request: ChildrenRequest): NodePage | 'denied' | undefined {
    return readChildren(this.state, path, request);
  }

  /** In the order of `comparePaths`: parents first, a subtree in one piece. */
  subtree(path: string, request: SubtreeRequest & Reader): NodePage | 'denied';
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

  /** Of all children. */
  names(path: string): NameList {
    const children = this.state.nodes.get(path)?.children;
    return children === undefined ? NO_NAMES : children.names();
  }

  /** Nodes below one, those excepted that a listing would not show; undefined: there is no such node. */
  countBelow(path: string, reader: Reader): number | 'tooLarge' | undefined {
    return countBelow(this.state, path, reader);
  }

  /** A session's ephemeral nodes whose paths begin so, in no order; undefined: more than one answer holds. */
  ephemeralsFrom(id: SessionId, prefix: string): readonly string[] | undefined {
    const paths: string[] = [];
    let bytes = 0;
    for (const { path } of this.state.sessions.get(id)?.ephemerals ?? []) {
      if (!path.startsWith(prefix)) continue;
      bytes += LENGTH_BYTES + textBytes(path);
      if (bytes > WHOLE_ANSWER_BYTES_MAX) return undefined;
      paths.push(path);
    }
    return paths;
  }

  get nodeCount(): number {
    return this.state.nodes.size;
  }

  /** undefined: there is no such service. What does not decode is as if unset. */
  settings(service: string): SettingsView | undefined {
    const node = this.state.nodes.get(servicePath(service));
    if (node === undefined) return undefined;
    const settings = decodeSettings(node.data) ?? NO_SETTINGS;
    const { version, dataLength, modifyRevision } = node.stat;
    const wasSet = version > 0 || dataLength > 0;
    return { settings, version, revision: wasSet ? modifyRevision : NO_INDEX };
  }

  session(id: SessionId): SessionInfo | undefined {
    const session = this.state.sessions.get(id);
    return session && infoOf(session);
  }

  /** Open ones that this holder has (`admission/fair-share.ts`). */
  sessionsOf(holder: string): number {
    return this.state.sessions.held.of(holder);
  }

  sessionWith(secretHash: Uint8Array): SessionInfo | undefined {
    const session = this.state.sessions.withSecret(secretHash);
    return session && infoOf(session);
  }

  expiringTokens(now: number): readonly ExpiringToken[] {
    return findExpiringTokens(this.state, now);
  }

  /** The session that owns the node, if it is that of a TTL registration. */
  ttlSessionAt(path: string): TtlSession | undefined {
    const node = this.state.nodes.get(path);
    const session = node && this.state.ownerOf(node);
    if (session === undefined || !isTtlSessionName(session.secretHash)) return undefined;
    const { id, secretHash: name, identities, timeoutMs, lastSeq } = session;
    return { id, name, identities, timeoutMs, lastSeq };
  }

  *sessions(): Iterable<SessionInfo> {
    for (const session of this.state.sessions.values()) yield infoOf(session);
  }

  /** Sessions that keep suspects for nobody. */
  *keepers(): Iterable<KeeperView> {
    const { keepers } = this.state.sessions;
    for (const { id, epoch, lastRevision, keeping, openedTime, ephemerals } of keepers) {
      const paths = [...ephemerals].map(({ path }) => path);
      yield { session: id, epoch, lastRevision, keeping: keeping!, since: openedTime, paths };
    }
  }

  previewRule(root: string, change: RuleChange): ServiceLoss[] {
    return previewRule(this.state, root, change);
  }

  /** Each session, and whether its owner has lost the right to something of it. They may come and go meanwhile. */
  reviews(time: number): Iterable<Review> {
    return reviewsOf(this.state, time);
  }

  get sessionCount(): number {
    return this.state.sessions.size;
  }

  /** How much there is of everything; bytes are those of all paths and data. */
  get figures() {
    const { nodes, sessions, ephemeralCount, dataBytes } = this.state;
    const services = nodes.get(SERVICES_ROOT)?.childCount ?? 0;
    const counts = { nodes: nodes.size, sessions: sessions.size, services };
    return { ...counts, ephemerals: ephemeralCount, dataBytes };
  }

  /** Of that namespace. */
  sessionInfo(id: SessionId, namespace = ''): SessionInfo | undefined {
    const session = this.state.sessions.get(id);
    return session?.namespace === namespace ? infoOf(session) : undefined;
  }

  /** In the order of their ids: these rise, and the table is in the order of opening. */
  sessionInfos({ namespace = '', after, limit }: SessionsRequest) {
    const sessions: SessionInfo[] = [];
    for (const session of this.state.sessions.values()) {
      if (session.id <= after || session.namespace !== namespace) continue;
      if (sessions.length >= limit) return { sessions, more: true };
      sessions.push(infoOf(session));
    }
    return { sessions, more: false };
  }

  /**
   * Paths of a session's nodes in the order of `comparePaths`; `after` empty: from the first. It may own many more than a page:
   * they are not all sorted.
   */
  ephemeralsPage(id: SessionId, { after, limit, isShown }: PathsRequest) {
    let paths: string[] = [];
    let last: string | undefined;
    for (const { path } of this.state.sessions.get(id)?.ephemerals ?? []) {
      const isSeen = after !== '' && comparePaths(path, after) <= 0;
      if (isSeen || (last !== undefined && comparePaths(path, last) > 0)) continue;
      if (isShown?.(path) === false) continue;
      paths.push(path);
      if (paths.length < 2 * (limit + 1)) continue;
      paths = paths.sort(comparePaths).slice(0, limit + 1);
      last = paths.at(-1);
    }
    paths.sort(comparePaths);
    return { paths: paths.slice(0, limit), more: paths.length > limit };
  }

  /** Registrations of a service that ended, or of one of its ids: oldest first. */
  departures(service: string, id?: string): Departure[] {
    return this.state.departures.of(service, id);
  }

  /** Those of all services after a revision that are on record, oldest first. */
  departuresSince(revision: Revision): Iterable<RecordedDeparture> {
    return this.state.departures.since(revision);
  }

  /**
   * What stands at a path, whatever its list says, and what stood there before, the latest first: up to what they may not read by
   * the list that it had.
   */
  valuesAt(path: string, { identities }: Reader): NodeVersion[] {
    const { nodes, rights } = this.state;
    const isAdmin = rights.isAdmin(identities, path);
    const node = nodes.get(path);
    const all = [...(node === undefined ? [] : [valueIn(node)]), ...this.pastOf(path)];
    const hidden = all.findIndex(({ acl, end }) => end && !permits(acl, READ, identities));
    const shown = isAdmin || hidden < 0 ? all : all.slice(0, hidden);
    return isAdmin ? shown : shown.map((value) => withShownAcl(value, identities));
  }

  /** What stood there before, the latest first. Whoever may not read all of it is asked about by `valuesAt`. */
  pastOf(path: string): NodeVersion[] {
    const values = this.state.past.of(path).map((record) => record.value());
    return values.reverse();
  }

  /** Of all paths. */
  get pastFigures(): { readonly values: number; readonly bytes: number } {
    const { size, bytes } = this.state.past;
    return { values: size, bytes };
  }

  /** Operators' acts before a revision, newest first; before 0 stands for all. */
  audit(request: AuditRequest) {
    return this.state.audit.page(request);
  }

  /** Changes that ended values which are kept, the latest first. */
  changes(request: ChangesRequest) {
    return this.state.past.changes(request);
  }

  /** In the order of "service/id". */
  overridesPage(request: OverridesRequest) {
    return this.state.overrides.page(request);
  }

  /** Those that end by themselves: for the leader to watch. */
  timedOverrides(): Iterable<OverrideOf> {
    return this.state.overrides.timed();
  }

  /** Where somebody comes from may decide what he may do. */
  get namesAddresses(): boolean {
    const { access, rights } = this.state;
    return access.namesAddresses || rights.namesAddresses;
  }

  /** Why somebody is not let into the namespace with this root. */
  closedProblem(root: string, identities: readonly string[]): string | undefined {
    return this.state.closedProblem(root, identities);
  }

  /** The default one first, then by name. */
  namespaces(): NamespaceView[] {
    const { nodes, sessions, quotas } = this.state;
    return [nodes.root, ...nodes.roots].map(({ path }) => {
      const name = namespaceOf(path);
      const count = { nodes: nodes.countIn(path) - 1, sessions: sessions.countIn(name) };
      return { name, ...count, limits: quotas.get(path)?.row.limits ?? NO_LIMITS };
    });
  }

  quotas(): QuotaUsage[] {
    return this.state.quotas.usages();
  }

  /** For the leader to watch; costs a look at containers and ttl nodes only. */
  *reapables(): Iterable<Reapable> {
    for (const node of this.state.fading) {
      if (!isReapable(node)) continue;
      const { createRevision, modifyRevision, childrenRevision, createCount, ttlMs, kind } =
        node.stat;
      const seen = { createRevision, modifyRevision, childrenRevision, createCount };
      yield { path: node.path, kind: kind === 'ttl' ? 'ttl' : 'container', ...seen, ttlMs };
    }
  }

  /** Last applied request of that boot; 0 while a boot (or a newer one) has not been seen. */
  originNumber(member: MemberId, boot: number): number {
    const origin = this.state.origins.get(member);
    return origin?.boot === boot ? origin.number : 0;
  }

  /** The latest boot of a member of which a request was applied; 0 when none was. */
  originBoot(member: MemberId): number {
    return this.state.origins.get(member)?.boot ?? 0;
  }

  /** The access list behind an event's or a node's id. */
  acl(aclId: number): readonly AclEntry[] {
    return this.state.access.get(aclId)?.entries ?? [];
  }

  /** Who may do what by his roles. */
  get rights(): RightsView {
    return this.state.rights;
  }

  /** Whether there is anything that somebody may not see: by a list of a node or of an event not long ago, or by roles. */
  get isRestricted(): boolean {
    return this.state.access.size > 0 || this.state.rights.mode === 'enforce';
  }

  /** The list of what stands there, and when that was made. */
  accessAt(path: string): { readonly aclId: number; readonly since: Revision } | undefined {
    const node = this.state.nodes.get(path);
    return node && { aclId: node.access.id, since: node.createRevision };
  }

  /** As it is shown to somebody; asked with READ or ADMIN. */
  aclOf(path: string, { identities }: Reader) {
    const node = this.state.nodes.get(path);
    if (node === undefined) return undefined;
    const isAdmin = this.state.rights.isAdmin(identities, path);
    const acl = isAdmin ? node.access.entries : shownAcl(node.access.entries, identities);
    return acl === undefined ? 'denied' : { acl, stat: node.stat };
  }

  /**
   * Whether these identities have a permission (ZooKeeper's bits) under an access list, of a node in the namespace of
   * `path`. A list that no node and no event of the history uses is forgotten, and permits nothing.
   */
  allows(aclId: number, permission: number, identities: readonly string[], path = ROOT): boolean {
    const list = this.state.access.get(aclId);
    if (list === undefined) return false;
    return allows(list, permission, identities) || this.state.rights.isAdmin(identities, path);
  }

  /** Whether he has registered it in his session, and may still do so. */
  isOwnInstance(path: string, registrant: Registrant): boolean {
    return this.state.isOwnInstance(registrant, path);
  }

  /** By roles and by its list. */
  mayRead(path: string, identities: readonly string[]): boolean {
    const { rights } = this.state;
    if (rights.mode === 'enforce' && !rights.may(identities, 'read', path)) return false;
    return this.isListedFor(path, identities);
  }

  /**
   * Whether the node's own list lets them read it, or do something else. True for what does not exist: there is nothing to
   * hide, and saying so is another's.
   */
  isListedFor(path: string, identities: readonly string[], permission = READ): boolean {
    return (
      this.isListedAlone(path, identities, permission) ||
      this.state.rights.isAdmin(identities, path)
    );
  }

  /** The same without regard to admins, whom no list binds. */
  isListedAlone(path: string, identities: readonly string[], permission: number): boolean {
    const node = this.state.nodes.get(path);
    const list = node && this.state.access.get(node.access.id);
    return node === undefined || (list !== undefined && allows(list, permission, identities));
  }

  /** Whether its name may be told, where nobody asked for it by name: as a listing of its parent would. */
  mayFind(path: string, identities: readonly string[]): boolean {
    const parent = parentPath(path);
    if (parent !== undefined && !this.mayRead(parent, identities)) return false;
    return this.mayRead(path, identities);
  }

  /** Matching events above `revision`, a bounded piece at a time. */
  since(
    revision: Revision,
    matches: (event: TreeEvent) => boolean,
    scanMax = SCAN_BATCHES_MAX,
  ): HistoryPage | 'compacted' {
    return this.state.history.since(revision, matches, { now: this.revision, scanMax });
  }

  /** History is complete above this revision. */
  get compactRevision(): Revision {
    return this.state.history.floor;
  }

  get historyEvents(): number {
    return this.state.history.events;
  }

  get historyBytes(): number {
    return this.state.history.bytes;
  }
}

function withShownAcl(value: NodeVersion, identities: readonly string[]): NodeVersion {
  return { ...value, acl: shownAcl(value.acl, identities) ?? [] };
}

function infoOf(session: SessionRecord): SessionInfo {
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
    isKeeper: session.keeping !== undefined,
  };
}
