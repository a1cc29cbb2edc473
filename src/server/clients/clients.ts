/**
 * Everything that a member keeps for its clients, put together: connections, their requests, sessions and watches.
 * The core tells it when to work; what is applied reaches it through the parts that it shows.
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
    /** There is something to do at the end of this turn, or in another one. */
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
    /** For requests of the member itself, which come from no client. */
    host,
    attach(options: AttachOptions, sink: Sink): ClientConnection {
      const openedAtMs = clock.nowMs();
      const connection = new ClientConnection({ ...options, openedAtMs }, sink, host);
      connections.add(connection);
      pulse.greet(connection, openedAtMs);
      return connection;
    },
    /** The end of a turn: whatever can be answered is, and all that there is to tell is handed over. */
    answer(): void {
      reads.run(flushing.due);
      flushing.run();
    },
    /** Another state is in force: watches are shown it when their connections take it. */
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
  /** There is more to do in another turn. */
  wake(): void;
}

/**
 * The end of a turn for the connections: which of them have something to hand over, and the next page of
 * history or snapshot for those that lag. However many are told of a change, ticks and heartbeats go on meanwhile.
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

  /** Connections with something to hand over, or that moved on. */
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
    // One page a turn: the next one follows, unless the sink is full by then.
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
  /** What this member shows may be wrong, or not move on: its disk has stalled, or the states differ. */
  isUnsound(): boolean;
  members(): readonly MemberView[];
}

/** The others tell a member that has just started where they are. One that has not by then is away. */
const MEMBERS_TOLD_MS = 2_000;

/**
 * What a member does by the clock for those connected to it. On every tick: ends requests whose deadline has come.
 * On every session tick: says STALE or LIVE and where the members are, sends bookmarks and signs of life.
 */
export class Pulse {
  readonly #ports: PulsePorts;
  readonly #bookmarkMs: number;
  #bookmarkAtMs = 0;
  #isStale = true;
  /** Of the rules of access when connections were last looked at. */
  #era: object;
  readonly #startedMs: number;
  #members: MembersFound = { type: 'members', addresses: [] };

  constructor(ports: PulsePorts, bookmarkMs: number) {
    this.#ports = ports;
    this.#bookmarkMs = bookmarkMs;
    this.#era = ports.state.tree.rights.era;
    this.#startedMs = ports.clock.nowMs();
  }

  /** A new connection learns at once that no leader stands behind this member. */
  greet(connection: ClientConnection, nowMs: number): void {
    this.#isStale = this.#mayMislead(nowMs);
    if (this.#isStale) this.#tell(connection, nowMs);
  }

  tick(nowMs: number): void {
    this.#ports.reads.sweep(nowMs);
    for (const slot of this.#ports.changes.takeOverdue(nowMs)) {
      const failure = unknownOutcome(
        'TIMEOUT',
        'not applied by the deadline; it may still be applied',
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
   * After a change of the rules: a client that may no longer watch is told so, or it would trust its old view. Before rules are
   * enforced it is reported: who only watches asks for nothing again, and would be missed.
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

  /** Tells everyone connected whether a leader with a quorum stands behind this member (contract 8). */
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

  /** A client may stay for months, while one member after the other is replaced: when its own goes, it must know those that are there. */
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
