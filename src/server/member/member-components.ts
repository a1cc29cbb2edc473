/**
 * The composition root of a member: creates its components (consensus, state machine, leader duties,
 * client handling) and injects their dependencies. It contains no logic of its own.
 */

import { ClientMemory } from '../../common/admission/client-memory.js';
import type { Clock } from '../../common/lib/environment.js';
import type { CommandBody } from '../../common/model/command.js';
import type { MemberId, Revision } from '../../common/model/id-types.js';
import type { MemberDescription, PeerMessage } from '../../common/model/peer-messages.js';
import { Raft, type RaftOptions } from '../raft/raft.js';
import type { Tree } from '../state/state-machine.js';
import { createClientSubsystem } from './clients/client-subsystem.js';
import { ReadIndexRounds } from './clients/read-scheduler.js';
import { ClusterDisks } from './disk/cluster-disks.js';
import { createServiceIndexes } from './indexes/service-indexes.js';
import {
  createQuarantine,
  DigestMarkerScheduler,
  IntegrityMonitor,
} from './integrity/divergence-detection.js';
import {
  LeaderDuties,
  type LeaderLog,
  Leadership,
  MonotonicTimestamps,
  ProposalSizes,
} from './leader/leader-duties.js';
import type { MemberView } from './member-api.js';
import {
  ClusterUpgrades,
  MemberChanges,
  type MembershipChangesDeps,
  MembershipRequestForwarder,
} from './membership/membership-changes.js';
import { OverloadDetector, type OverloadDetectorDeps } from './overload-detector.js';
import { PeerOutbox, Peers } from './peers.js';
import type { AccessDenial } from './read-authorizer.js';
import { type AppliedAt, Applier } from './replica/log-applier.js';
import { RolloutController } from './rollouts/rollout-controller.js';
import type { Tuning } from './tuning-parameters.js';
import { MemberClocks } from './writes/member-clocks.js';
import {
  OriginQueue,
  type Proposer,
  WriteAdmission,
  WriteForwarder,
} from './writes/write-forwarding.js';

export interface CoreOptions extends OverloadDetectorDeps {
  readonly self: MemberId;
  readonly boot: number;
  readonly raft: RaftOptions;
  /** The state machine at `raft.initial.appliedIndex`. A snapshot replaces and frees `tree`. */
  readonly state: { tree: Tree };
  /** The term and cluster configuration at the initial applied index. */
  readonly appliedAt: AppliedAt;
  /**
   * The reason for quarantine, if the disk was damaged. The member does not vote or serve clients
   * until it has refetched the state.
   */
  readonly quarantine?: string | undefined;
  readonly clock: Clock;
  readonly tuning: Tuning;
  /** The budget that the member shares with its listeners. Unlimited by default. */
  readonly clientMemory?: ClientMemory | undefined;
  /** The largest storage quota that fits this member's memory. */
  readonly storageCapacityBytes?: number | undefined;
  readonly describeSelf: () => MemberDescription;
  readonly sessionEnded: (cause: string) => void;
  /** Called when a client lacks a grant, whether or not the denial is enforced. */
  readonly accessDenied: (denial: AccessDenial) => void;
  /** Called after events were pushed to subscribers, with the latency since their local commit. */
  readonly pushed: (ms: number) => void;
  /**
   * Signals that there are inputs, so that `settle` is called at the end of this event-loop
   * iteration.
   */
  readonly wake: () => void;
}

/** Callbacks from the components into the core. */
interface CoreCallbacks {
  members(): readonly MemberView[];
  /** Delivers a message that this member sends to itself. */
  receiveFromSelf(message: PeerMessage): void;
}

export type CoreComponents = ReturnType<typeof createComponents>;

/**
 * Returns this member's identity for proposals. The name is read lazily, because the
 * self-description is complete only once the listeners are open.
 */
function createProposer({ self, boot, describeSelf }: CoreOptions): Proposer {
  return {
    self,
    boot,
    get name() {
      return describeSelf().name;
    },
  };
}

export function createComponents(options: CoreOptions, core: CoreCallbacks) {
  const { self, boot, tuning, clock, wake, sessionEnded, accessDenied } = options;
  const proposer = createProposer(options);
  const baseParts = createBaseParts(options, core);
  const { state, raft, peers, proposals, recentEvents } = baseParts;
  const logClock = { nowMs: () => clock.nowMs(), wallMs: () => baseParts.clocks.wallMs() };
  const timestamps = new MonotonicTimestamps(logClock, () => applier.time);
  const stampMs = (): number => timestamps.next();
  const append = proposals.instrument((batch) => raft.propose(batch, stampMs()) !== undefined);
  const log: LeaderLog = {
    get term() {
      return raft.term;
    },
    stampMs,
    propose: (batch) => integrity.divergence === undefined && append(batch),
  };
  const hasFailedCalls = (name: string): boolean => clients.callCounts.getWindow(name).failures > 0;
  const dutiesDeps = { ...baseParts, proposer, clock, log, hasFailedCalls };
  const leaderDuties = new LeaderDuties(dutiesDeps, tuning);
  const digestMarkers = new DigestMarkerScheduler({ proposer, state, propose: append });

  const isUnhealthy = (): boolean =>
    integrity.divergence !== undefined || baseParts.disks.own.disk === 'stalled';
  const events = { wake, sessionEnded, accessDenied, isUnhealthy };
  const clients = createClientSubsystem(
    { ...baseParts, clock, leaderDuties, events, self, members: core.members },
    { ...tuning, boot },
  );
  const parts = { ...baseParts, ...clients, clock, leaderDuties };

  const setQuarantined = (isOn: boolean): void => leadership.setQuarantined(isOn);
  const quarantine = createQuarantine({ ...parts, changed: setQuarantined });
  const integrity = new IntegrityMonitor({ ...parts, quarantine }, self);
  const onLeaderChanged = (): void => {
    baseParts.forwarding.onLeaderChanged();
    digestMarkers.restart();
    integrity.onLeaderChanged();
    const leader = raft.leader === undefined ? '' : peers.nameOf(raft.leader);
    recentEvents.recordLeader(leader, raft.term, clock.wallMs());
  };
  const leadership = new Leadership({ ...parts, onLeaderChanged }, tuning);

  const upgrades = new ClusterUpgrades(self, parts, tuning);
  const onLeaderCommandApplied = (body: CommandBody, revision: Revision): void => {
    if (body.kind === 'upgrade') return upgrades.applied(revision);
    if (body.kind !== 'markDigest') return leaderDuties.onLeaderCommandApplied(body);
    digestMarkers.applied(revision, clock.nowMs());
    integrity.onMarkerApplied(revision);
  };
  const applierDeps = { ...parts, onLeaderCommandApplied };
  const applier = new Applier(applierDeps, options.appliedAt, tuning.maxSupportedVersion);
  return {
    ...baseParts,
    ...createMembershipComponents(options, baseParts, upgrades),
    clients,
    applier,
    leaderDuties,
    digestMarkers,
    quarantine,
    integrity,
    leadership,
    upgrades,
    rollouts: new RolloutController({ ...parts, ...tuning, self, boot, log }),
  };
}

/** Creates the components that forward membership requests to the leader and handle them there. */
function createMembershipComponents(
  { self, boot, tuning, clock, describeSelf }: CoreOptions,
  { raft, peers, state, outgoing, clocks }: ReturnType<typeof createBaseParts>,
  upgrades: ClusterUpgrades,
) {
  const upgrade: MembershipChangesDeps['upgrade'] = (request, respond) =>
    upgrades.handleRequest(request, respond);
  const membershipDeps = { raft, peers, state, clock, clocks, outgoing, describeSelf, upgrade };
  const memberChanges = new MemberChanges(self, membershipDeps, tuning);
  const membershipForwarder = new MembershipRequestForwarder(
    { self, boot },
    { raft, peers, clock, clocks, outgoing },
  );
  return { memberChanges, membershipForwarder };
}

/**
 * Creates the member's lowest-level components, such as Raft, the peer table and the write queue.
 * The rest of `createComponents` builds on them.
 */
function createBaseParts(options: CoreOptions, core: CoreCallbacks) {
  const { self, boot, tuning, clock } = options;
  const { state } = options;
  const raft = new Raft(options.raft);
  const peers = new Peers(self, raft, () => options.describeSelf().peerAddress);
  const outgoing = new PeerOutbox(self, core.receiveFromSelf);
  const originQueue = new OriginQueue(self, boot, () => state.tree.version);
  const memory = options.clientMemory ?? new ClientMemory(Infinity);
  const writeAdmission = new WriteAdmission(originQueue, memory);
  const readIndexRounds = new ReadIndexRounds((id) => raft.readIndex(id), tuning.readRetryMs);
  const proposals = new ProposalSizes();
  const clocks = new MemberClocks({ self, boot, clock, peers });
  const forwarding = new WriteForwarder({ raft, peers, originQueue, clocks, outgoing }, tuning);
  return {
    raft,
    peers,
    state,
    outgoing,
    originQueue,
    writeAdmission,
    readIndexRounds,
    proposals,
    clocks,
    forwarding,
    memory,
    ...createServiceIndexes(state, clock, { ...tuning, time: options.appliedAt.time }),
    disks: new ClusterDisks({ self, clock, peers }, tuning),
    overload: new OverloadDetector(options),
  };
}
