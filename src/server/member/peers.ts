/**
 * Tracks the other members: each one's last reported status and the time of its last message. Also
 * ranks them as candidates for a leadership transfer.
 */

import { FIRST_VERSION } from '../../common/model/cluster-version.js';
import {
  asIndex,
  type Index,
  type MemberId,
  NO_INDEX,
  NO_TERM,
  type Term,
} from '../../common/model/id-types.js';
import type {
  MemberStatus,
  PeerMessage,
  RememberedProgress,
} from '../../common/model/peer-messages.js';
import type { Configuration, ConfiguredMember } from '../../common/model/raft-log.js';
import type { RaftMessage } from '../../common/model/raft-messages.js';
import type { Raft } from '../raft/raft.js';
import { RESPONSIVE_SILENCE_MS_MAX } from './limits.js';

interface ReceivedStatus {
  readonly status: MemberStatus;
  readonly atMs: number;
  /** Later than `atMs` if the next status has since been waiting behind a slow message. */
  aliveAtMs: number;
}

interface MemberIds {
  readonly configuration: Configuration;
  readonly all: readonly MemberId[];
  readonly voters: readonly MemberId[];
  readonly others: readonly MemberId[];
}

type RaftView = Pick<
  Raft,
  'configuration' | 'committedConfiguration' | 'leader' | 'term' | 'followers' | 'commitIndex'
>;

/** Returns whether a message is sent only after the sender has persisted its term. */
function impliesDurableTerm(message: RaftMessage): boolean {
  switch (message.type) {
    case 'append':
    case 'commit':
    case 'heartbeat':
      return true;
    case 'appendResponse':
      return message.accepted;
    case 'voteRequest':
    case 'voteResponse':
      return !message.pre;
    default:
      return false;
  }
}

/** A member that has been silent for this long is reported as unreachable. */
const UNREACHABLE_MS = 2_000;

const HOST_PORT = /^\S+:\d+$/;

export class Peers {
  readonly #self: MemberId;
  readonly #raft: RaftView;
  readonly #ownAddress: () => string;
  readonly #statuses = new Map<MemberId, ReceivedStatus>();
  readonly #lastContactMs = new Map<MemberId, number>();
  readonly #terms = new Map<MemberId, Term>();
  /**
   * The highest index that each member reported as applied, which implies that it was on its disk.
   */
  readonly #applied = new Map<MemberId, Index>();
  /**
   * Addresses at which members were found that differ from their known ones. An entry is kept until
   * that member reports its own address in a status message.
   */
  readonly #discoveredAddresses = new Map<MemberId, string>();
  /**
   * The configuration for which `takeLinkTargets` last returned the members. Reset when a member's
   * address changes.
   */
  #lastLinkedConfig: Configuration | undefined;
  #ids: MemberIds | undefined;
  /** Number of times that a peer reported that it has stopped because the log has forked. */
  fencings = 0;

  /** `ownAddress` returns the peer address that this member advertises. */
  constructor(self: MemberId, raft: RaftView, ownAddress: () => string) {
    this.#self = self;
    this.#ownAddress = ownAddress;
    this.#raft = raft;
  }

  /** The IDs of all configured members except this one. */
  get others(): readonly MemberId[] {
    return this.#getIds().others;
  }

  /** Every heartbeat needs some of these lists, so they are derived once for each configuration. */
  #getIds(): MemberIds {
    const { configuration } = this.#raft;
    if (this.#ids?.configuration !== configuration) {
      const all = this.#members.map(({ id }) => id);
      const voters = configuration.voters.map(({ id }) => id);
      this.#ids = { configuration, all, voters, others: all.filter((id) => id !== this.#self) };
    }
    return this.#ids;
  }

  get #members(): readonly ConfiguredMember[] {
    const { voters, learners } = this.#raft.configuration;
    return [...voters, ...learners];
  }

  /** The IDs of all voters, including this member if it is one. */
  get voters(): readonly MemberId[] {
    return this.#getIds().voters;
  }

  /**
   * The members to connect to: all configured peers at their last reported address, plus the
   * current leader if it is not in the local configuration yet. A voter is omitted if its
   * replacement (a learner) now uses its address; should that voter return, it connects to this
   * member itself.
   */
  get #linkTargets(): readonly ConfiguredMember[] {
    const { configuration, leader } = this.#raft;
    const withAddresses = (members: readonly ConfiguredMember[]) =>
      members
        .filter(({ id }) => id !== this.#self)
        .map((member) => ({ ...member, peerAddress: this.#resolveAddress(member) }))
        .filter(({ peerAddress }) => peerAddress !== this.#ownAddress());
    const learners = withAddresses(configuration.learners);
    const learnerAddresses = new Set(learners.map(({ peerAddress }) => peerAddress));
    const voters = withAddresses(configuration.voters).filter(
      ({ peerAddress }) => !learnerAddresses.has(peerAddress),
    );
    const configuredPeers = [...voters, ...learners];
    const status = leader === undefined ? undefined : this.#statuses.get(leader)?.status;
    if (status === undefined || this.isConfigured(status.id)) return configuredPeers;
    const { id, name, peerAddress } = status;
    return [...configuredPeers, { id, name, peerAddress }];
  }

  /**
   * Returns a peer's best known address. If this member now uses that address itself, the two may
   * have swapped addresses, so this member's previous address is returned instead.
   */
  #resolveAddress({ id, peerAddress: configuredAddress }: ConfiguredMember): string {
    const address =
      this.#discoveredAddresses.get(id) ?? this.#reportedAddress(id) ?? configuredAddress;
    if (address !== this.#ownAddress()) return address;
    return this.#members.find((member) => member.id === this.#self)?.peerAddress ?? address;
  }

  /**
   * Records that an unreachable member responded at an unexpected address, which means that it has
   * moved.
   */
  recordDiscoveredAddress(id: MemberId, address: string, nowMs: number): void {
    if (id === this.#self || !this.isConfigured(id) || this.isReachable(id, nowMs)) return;
    if (this.#discoveredAddresses.get(id) === address) return;
    this.#discoveredAddresses.set(id, address);
    this.#lastLinkedConfig = undefined;
  }

  /**
   * Returns the members to connect to if they may have changed since the last call, otherwise
   * undefined.
   */
  takeLinkTargets(): readonly ConfiguredMember[] | undefined {
    const { configuration, leader } = this.#raft;
    const isLeaderUnknown = leader !== undefined && !this.isConfigured(leader);
    if (configuration === this.#lastLinkedConfig && !isLeaderUnknown) return undefined;
    this.#lastLinkedConfig = configuration;
    return this.#linkTargets;
  }

  /** Returns a member's name, or its ID if it is not in the local configuration. */
  nameOf(id: MemberId): string {
    return this.#members.find((member) => member.id === id)?.name ?? id;
  }

  isConfigured(id: MemberId): boolean {
    return this.#getIds().all.includes(id);
  }

  recordContact(from: MemberId, nowMs: number): void {
    this.#lastContactMs.set(from, nowMs);
  }

  /** Records that the bytes of a slow message arrive, so that the member stays reachable. */
  recordReceiving(from: MemberId, nowMs: number): void {
    const received = this.#statuses.get(from);
    if (received === undefined) return;
    received.aliveAtMs = nowMs;
    this.recordContact(from, nowMs);
  }

  recordStatus(from: MemberId, status: MemberStatus, nowMs: number): void {
    if (status.id !== from) return;
    const previousStatus = this.#statuses.get(from);
    // A status from an earlier connection can arrive after a newer one.
    const previousTime = previousStatus?.status.time;
    if (previousTime?.boot === status.time.boot && previousTime.ms > status.time.ms) return;
    if (status.role === 'fenced' && previousStatus?.status.role !== 'fenced') this.fencings++;
    if (previousStatus === undefined) this.#pruneUnconfigured();
    const wasDiscovered = this.#discoveredAddresses.delete(from);
    if (wasDiscovered || previousStatus?.status.peerAddress !== status.peerAddress)
      this.#lastLinkedConfig = undefined;
    this.#statuses.set(from, { status, atMs: nowMs, aliveAtMs: nowMs });
    const { appliedIndex } = status;
    if (appliedIndex > (this.#applied.get(from) ?? NO_INDEX)) this.#applied.set(from, appliedIndex);
  }

  #pruneUnconfigured(): void {
    for (const id of this.#statuses.keys()) {
      if (this.isConfigured(id)) continue;
      this.#statuses.delete(id);
      this.#lastContactMs.delete(id);
    }
  }

  /**
   * Records the term that a peer has persisted. Call after Raft has processed the message: a term
   * above Raft's own was rejected and is ignored.
   */
  recordRaftMessage(from: MemberId, message: RaftMessage): void {
    const { term } = message;
    if (term <= (this.#terms.get(from) ?? NO_TERM) || term > this.#raft.term) return;
    if (impliesDurableTerm(message)) this.#terms.set(from, term);
  }

  /**
   * Returns the term and committed index that a peer is known to have persisted, so that it can
   * detect a stale disk when it reconnects. The record is kept only in memory and is lost when this
   * member restarts.
   */
  getPeerRecord(id: MemberId): RememberedProgress {
    const { followers, commitIndex } = this.#raft;
    const acknowledgedIndex =
      followers.find((follower) => follower.id === id)?.matchIndex ?? NO_INDEX;
    const highestIndex = Math.max(acknowledgedIndex, this.#applied.get(id) ?? NO_INDEX);
    const index = asIndex(Math.min(highestIndex, commitIndex));
    const isRemoved = this.#raft.committedConfiguration.removed?.includes(id) ?? false;
    return { term: this.#terms.get(id) ?? NO_TERM, index, ...(isRemoved && { isRemoved }) };
  }

  lastContactMs(id: MemberId): number | undefined {
    return this.#lastContactMs.get(id);
  }

  /** Returns the peer address that a member advertises, or undefined if it is unreachable. */
  getAdvertisedAddress(id: MemberId, nowMs: number): string | undefined {
    return this.isReachable(id, nowMs) ? this.#reportedAddress(id) : undefined;
  }

  #reportedAddress(id: MemberId): string | undefined {
    const address = this.#statuses.get(id)?.status.peerAddress ?? '';
    return HOST_PORT.test(address) ? address : undefined;
  }

  get statuses(): ReadonlyMap<MemberId, ReceivedStatus> {
    return this.#statuses;
  }

  /** Returns for how long a member has sent neither a status nor a part of a slow message. */
  getSilentMs(id: MemberId, nowMs: number): number {
    return nowMs - (this.#statuses.get(id)?.aliveAtMs ?? Number.NEGATIVE_INFINITY);
  }

  isReachable(id: MemberId, nowMs: number): boolean {
    return this.getSilentMs(id, nowMs) <= UNREACHABLE_MS;
  }

  /** Returns whether a reachable peer reports that it is overloaded. */
  isAnyOverloaded(nowMs: number): boolean {
    for (const [id, { status }] of this.#statuses)
      if (status.isOverloaded && this.isReachable(id, nowMs)) return true;
    return false;
  }

  /** Returns the followers whose clients have no reason to move to another member. */
  listResponsive(nowMs: number): readonly MemberId[] {
    return this.others.filter((id) => {
      const status = this.#statuses.get(id)?.status;
      const silentMs = nowMs - (this.#lastContactMs.get(id) ?? Number.NEGATIVE_INFINITY);
      return status !== undefined && isServing(status) && silentMs <= RESPONSIVE_SILENCE_MS_MAX;
    });
  }

  isQuarantined(id: MemberId): boolean {
    return this.#statuses.get(id)?.status.role === 'quarantined';
  }

  /** Returns the newest cluster version that the member reported it supports. */
  maxSupportedVersion(id: MemberId): number {
    return this.#statuses.get(id)?.status.maxSupportedVersion ?? FIRST_VERSION;
  }

  /**
   * Returns the candidates for a leadership transfer, best first: members in contact since
   * `sinceMs`, then those with the most complete log.
   */
  transferCandidates(sinceMs: number): readonly MemberId[] {
    const responsiveScore = (id: MemberId) => Number((this.#lastContactMs.get(id) ?? 0) >= sinceMs);
    return this.#raft.followers
      .filter(({ id }) => this.#canLead(id))
      .sort((a, b) => responsiveScore(b.id) - responsiveScore(a.id) || b.matchIndex - a.matchIndex)
      .map(({ id }) => id);
  }

  #canLead(id: MemberId): boolean {
    const status = this.#statuses.get(id)?.status;
    return status === undefined || (status.role !== 'quarantined' && status.disk === 'ok');
  }
}

/**
 * Returns a placeholder status for a configured member that has sent none since this member
 * started.
 */
export function placeholderStatus({ id, name, peerAddress }: ConfiguredMember): MemberStatus {
  return {
    type: 'status',
    time: { boot: 0, ms: 0 },
    wallMs: 0,
    id,
    name,
    peerAddress,
    role: 'follower',
    disk: 'ok',
    diskWaitMs: 0,
    diskLatencyMs: 0,
    hasClients: false,
    sessionStreams: 0,
    storageCapacityBytes: 0,
    isSaturated: false,
    isOverloaded: false,
    hasQuorum: false,
    term: NO_TERM,
    commitIndex: NO_INDEX,
    appliedIndex: NO_INDEX,
    pid: 0,
    version: '',
    maxSupportedVersion: 0,
    clientAddress: '',
    httpAddress: '',
    peerAuth: 'unknown',
    slowReaders: [],
    callCounts: [],
  };
}

const NO_MESSAGES: ReadonlyMap<MemberId, readonly PeerMessage[]> = new Map();

/**
 * Collects the peer messages of one event-loop iteration, in order per recipient. Messages to this
 * member itself are delivered directly.
 */
export class PeerOutbox {
  readonly #self: MemberId;
  readonly #deliverToSelf: (message: PeerMessage) => void;
  #messages = new Map<MemberId, PeerMessage[]>();

  constructor(self: MemberId, deliverToSelf: (message: PeerMessage) => void) {
    this.#self = self;
    this.#deliverToSelf = deliverToSelf;
  }

  send(to: MemberId, message: PeerMessage): void {
    if (to === this.#self) this.#deliverToSelf(message);
    else this.#add(to, message);
  }

  sendAll(messages: readonly RaftMessage[]): void {
    for (const message of messages) this.#add(message.to, { type: 'raft', message });
  }

  take(): ReadonlyMap<MemberId, readonly PeerMessage[]> {
    const messages = this.#messages;
    if (messages.size === 0) return NO_MESSAGES;
    this.#messages = new Map();
    return messages;
  }

  #add(to: MemberId, message: PeerMessage): void {
    this.#messages.getOrInsertComputed(to, () => []).push(message);
  }
}

/** Returns whether a member reports that it serves its clients without delay. */
export function isServing({ hasQuorum, isOverloaded, disk, role }: MemberStatus): boolean {
  return hasQuorum && !isOverloaded && disk === 'ok' && role !== 'quarantined';
}
