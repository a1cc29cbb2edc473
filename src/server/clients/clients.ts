/**
 * Wires up the client-facing part of a member: connections, requests, sessions and watches. The
 * member core drives it, and feeds applied entries into the components that it exposes.
 */

import { SERVICES_ROOT } from '../../codec/instance.js';
import type { Clock } from '../../lib/environment.js';
import { fullPath } from '../../model/namespace.js';
import type { State } from '../../state/state-machine.js';
import type { Peers } from '../peers.js';
import type { AttachOptions, MembersFound, MemberView, Sink } from '../service.js';
import type { Tuning } from '../tuning.js';
import { mayWatch } from '../watches/acl-filter.js';
import { WatchHub } from '../watches/watch-hub.js';
import { createCertainty, SecondAsking } from './authz-precheck.js';
import { ClusterCallCounts } from './call-counts.js';
import { Calls } from './call-stats.js';
import { ClientConnection, type ConnectionHost, type Slot, unknownOutcome } from './connection.js';
import { RollCounts } from './instance-counts.js';
import { Gate, type Lack } from './read-authorizer.js';
import { DueConnections, Reads, type Rounds } from './reads.js';
import { Intake, type IntakePorts } from './request-admission.js';
import { RoutingIndex } from './routing-index.js';
import { createHealthReader } from './service-health.js';
import { SessionReports, Sessions, type SessionsPorts } from './sessions.js';

interface ClientsPorts {
  readonly state: State;
  readonly clock: Clock;
  readonly rounds: Rounds;
  readonly peers: Pick<Peers, 'statuses' | 'isReachable'>;
  readonly changes: IntakePorts['changes'] & PulsePorts['changes'];
  readonly countdowns: SessionsPorts['countdowns'];
  readonly events: {
    /** Schedules processing at the end of this event-loop iteration or in a later one. */
    wake(): void;
    sessionEnded(cause: string): void;
    lacked(lack: Lack): void;
    isUnsound(): boolean;
  };
  members(): readonly MemberView[];
}

export function joinClients(
  ports: ClientsPorts,
  { boot, watchesToldAtOnceMax, bookmarkMs, ...limits }: Tuning & { readonly boot: number },
) {
  const { state, clock, events } = ports;
  const { wake, isUnsound } = events;
  const connections = new Set<ClientConnection>();
  const watches = new WatchHub(state.tree, watchesToldAtOnceMax);
  const reports = new SessionReports(boot, () => state.tree.revision);
  const whenCertain = (judge: () => void): void => certainty.ask(judge);
  const gate = new Gate(state, { noted: events.lacked, whenCertain });
  const counts = new RollCounts(state);
  const routing = new RoutingIndex(state);
  const calls = new Calls({ state, gate, clock });
  const callCounts = new ClusterCallCounts({ ...ports, calls });
  const healthOf = createHealthReader({ counts, callCounts, clock });
  const reads = new Reads({ ...ports, watches, gate, counts, routing, healthOf, wake });
  const sessions = new Sessions({ ...ports, reports, ended: events.sessionEnded });
  const pulse = new Pulse({ ...ports, connections, reads, reports, gate, isUnsound }, bookmarkMs);
  const flushing = new Flushing({ ...ports, watches, wake });
  const host: ConnectionHost = {
    handle: (connection, request) => {
      intake.handle(connection, request);
      wake();
    },
    markDirty: (connection) => flushing.add(connection),
    closed: (connection) => {
      watches.stopAll(connection);
      reads.closed();
      sessions.closed(connection);
      connections.delete(connection);
      flushing.delete(connection);
    },
  };
  const secondAsking = new SecondAsking({ ...ports, host });
  const certainty = createCertainty({ ...ports, reads, host });
  const shared = { gate, reads, reports, sessions, watches, calls };
  const intake = new Intake({ ...ports, ...shared, secondAsking }, limits);
  return {
    ...shared,
    counts,
    intake,
    certainty,
    pulse,
    routing,
    callCounts,
    healthOf,
    connections: connections as ReadonlySet<ClientConnection>,
    /** Connection host for the member's internal requests, which have no client. */
    host,
    attach(options: AttachOptions, sink: Sink): ClientConnection {
      const openedAtMs = clock.nowMs();
      const connection = new ClientConnection({ ...options, openedAtMs }, sink, host);
      connections.add(connection);
      pulse.greet(connection, openedAtMs);
      return connection;
    },
    /**
     * Runs at the end of an event-loop iteration: serves all reads that are ready and flushes
     * pending deliveries.
     */
    answer(): void {
      reads.run(flushing.due);
      flushing.run();
    },
    /**
     * Called after the state machine was replaced. Watches resync to the new state as their
     * connections have capacity.
     */
    stateReplaced(): void {
      watches.replaceTree(state.tree);
      for (const connection of connections)
        if (connection.laggingCount > 0) flushing.add(connection);
    },
  };
}

interface FlushingPorts {
  readonly clock: Clock;
  readonly watches: WatchHub;
  /** Schedules another event-loop iteration for the remaining work. */
  wake(): void;
}

/**
 * Flushes connections at the end of an event-loop iteration, and sends lagging watches their next
 * page of history or snapshot. The work is time-sliced, so ticks and heartbeats continue however
 * many clients must be notified.
 */
export class Flushing {
  readonly #ports: FlushingPorts;
  readonly #due: DueConnections;

  constructor(ports: FlushingPorts) {
    this.#ports = ports;
    this.#due = new DueConnections(ports.clock);
  }

  add(connection: ClientConnection): void {
    this.#due.add(connection);
    this.#ports.wake();
  }

  delete(connection: ClientConnection): void {
    this.#due.delete(connection);
  }

  /** The connections that have pending deliveries or have made progress. */
  get due(): Iterable<ClientConnection> {
    return this.#due;
  }

  run(): void {
    const { clock, wake } = this.#ports;
    const nowMs = clock.nowMs();
    if (this.#due.run((connection) => this.#flush(connection, nowMs))) wake();
  }

  #flush(connection: ClientConnection, nowMs: number): void {
    const isLagging = connection.laggingCount > 0 && !connection.isBlocked;
    if (isLagging) this.#ports.watches.catchUp(connection);
    const hadRoom = connection.hasRoom;
    connection.flush(nowMs);
    if (connection.isBlocked) return;
    // Send one page per iteration. The next one follows unless the send buffer is full by then.
    const isBehind = connection.laggingCount > 0;
    const mayReadOn = (isLagging || !hadRoom) && connection.workCount > 0;
    if (isBehind || mayReadOn) this.add(connection);
  }
}

export interface PulsePorts {
  readonly state: State;
  readonly clock: Clock;
  readonly connections: ReadonlySet<ClientConnection>;
  readonly reads: Reads;
  readonly changes: { takeOverdue(nowMs: number): Slot[] };
  readonly reports: SessionReports;
  readonly gate: Pick<Gate, 'note' | 'isStranger'>;
  /**
   * Returns true if this member's state may be wrong or stuck: its disk has stalled, or member
   * states have diverged.
   */
  isUnsound(): boolean;
  members(): readonly MemberView[];
}

/**
 * How long a newly started member waits to learn the other members' client addresses. Members that
 * have not reported by then are treated as down.
 */
const MEMBERS_TOLD_MS = 2_000;

/**
 * Periodic work for client connections. On every tick, it fails requests whose deadline has passed.
 * On every session tick, it sends STALE or LIVE, member addresses, bookmarks and keepalives.
 */
export class Pulse {
  readonly #ports: PulsePorts;
  readonly #bookmarkMs: number;
  #bookmarkAtMs = 0;
  #isStale = true;
  /** Version of the access rules against which the connections were last checked. */
  #era: object;
  readonly #startedMs: number;
  #members: MembersFound = { type: 'members', addresses: [] };

  constructor(ports: PulsePorts, bookmarkMs: number) {
    this.#ports = ports;
    this.#bookmarkMs = bookmarkMs;
    this.#era = ports.state.tree.rights.era;
    this.#startedMs = ports.clock.nowMs();
  }

  /** Tells a new connection immediately if this member is not confirmed by a leader. */
  greet(connection: ClientConnection, nowMs: number): void {
    this.#isStale = this.#mayMislead(nowMs);
    if (this.#isStale) this.#tell(connection, nowMs);
  }

  tick(nowMs: number): void {
    this.#ports.reads.sweep(nowMs);
    for (const slot of this.#ports.changes.takeOverdue(nowMs)) {
      const failure = unknownOutcome(
        'TIMEOUT',
        'the write was not applied before the deadline; it may still be applied',
      );
      slot.connection.fail(slot, failure);
    }
  }

  sessionTick(nowMs: number): void {
    this.#dismissUnwelcome();
    for (const connection of this.#ports.connections) {
      connection.showProgress(nowMs);
      connection.noteBehind(nowMs);
    }
    this.#showConfirmation(nowMs);
    if (!this.#isStale) this.#showMembers(nowMs);
  }

  /**
   * After a rule change, disconnects clients that may no longer watch, so that they do not keep
   * trusting a stale view. While rules are not yet enforced, the denial is only reported, because a
   * client that only watches sends no requests and would otherwise go unnoticed.
   */
  #dismissUnwelcome(): void {
    const { connections, state } = this.#ports;
    const { rights } = state.tree;
    if (rights.era === this.#era) return;
    this.#era = rights.era;
    for (const connection of connections) {
      const { identities, root } = connection.speaker;
      const problem = state.tree.closedProblem(root, identities);
      if (problem !== undefined) connection.push({ type: 'dismissed', why: problem });
      if (problem !== undefined || rights.mode === 'open') continue;
      const watched = [...connection.watches.values()].map(({ channel }) => channel);
      const closed = watched.find((channel) => !mayWatch(rights, identities, channel))?.path;
      if (closed === undefined && rights.isKnown(identities, root)) continue;
      const { reason } = rights.judge(identities, 'read', closed ?? fullPath(root, SERVICES_ROOT));
      const refused = this.#ports.gate.note(identities, reason);
      if (refused !== undefined) connection.push({ type: 'dismissed', why: refused });
    }
  }

  /**
   * Tells every connection whether this member is confirmed by a leader with a quorum, and sends
   * bookmarks (contract 8).
   */
  #showConfirmation(nowMs: number): void {
    const { connections, state } = this.#ports;
    const { revision } = state.tree;
    this.#isStale = this.#mayMislead(nowMs);
    for (const connection of connections)
      if (connection.isStale !== this.#isStale) this.#tell(connection, nowMs);
    if (this.#isStale || nowMs - this.#bookmarkAtMs < this.#bookmarkMs) return;
    this.#bookmarkAtMs = nowMs;
    for (const connection of connections)
      if (connection.watches.size > 0 && connection.mayAnswer)
        connection.push({ type: 'bookmark', revision });
  }

  /**
   * Sends the current member addresses to clients. A client may stay connected while all other
   * members are replaced, and needs their addresses to fail over.
   */
  #showMembers(nowMs: number): void {
    const { connections, gate, members } = this.#ports;
    const all = members().map(({ status }) => status.clientAddress);
    if (all.includes('') && nowMs - this.#startedMs < MEMBERS_TOLD_MS) return;
    const addresses = all.filter((address) => address !== '').sort();
    if (addresses.join() !== this.#members.addresses.join())
      this.#members = { type: 'members', addresses };
    for (const connection of connections) {
      if (!connection.followsMembers || connection.members === this.#members) continue;
      if (!connection.mayAnswer || gate.isStranger(connection.speaker.identities)) continue;
      connection.members = this.#members;
      connection.push(this.#members);
    }
  }

  #mayMislead(nowMs: number): boolean {
    return !this.#ports.reports.isConfirmed(nowMs) || this.#ports.isUnsound();
  }

  #tell(connection: ClientConnection, nowMs: number): void {
    const { reports, state } = this.#ports;
    if (!this.#isStale) return connection.showLive(state.tree.revision);
    const ageMs = Math.min(reports.confirmationAgeMs(nowMs), Number.MAX_SAFE_INTEGER);
    connection.showStale(ageMs);
  }
}
