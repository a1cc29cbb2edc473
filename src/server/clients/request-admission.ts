/**
 * Admission control for client requests. Each request either gets a slot or is rejected before
 * anything is proposed, so a rejection here is guaranteed to have no effect. After a write is
 * rejected, all later writes of its session on that connection are rejected until it is resent
 * (contract C5).
 */

import { mayHaveMore, type Shared } from '../../admission/fair-share.js';
import { encodeBody, hashBody } from '../../codec/command.js';
import { unreachable } from '../../lib/assert.js';
import type { Clock } from '../../lib/environment.js';
import { sinceVersion } from '../../model/cluster-version.js';
import type { CommandBody, CommandKind, Envelope } from '../../model/command.js';
import { NO_INDEX, NO_SESSION } from '../../model/ids.js';
import {
  ATTACHMENT_REQUESTS_MAX,
  PENDING_BYTES_MAX,
  PENDING_REQUESTS_MAX,
  POINT_READS_MAX,
  REQUEST_TIMEOUT_MS_DEFAULT,
  REQUEST_TIMEOUT_MS_MAX,
  RULES_MAX,
} from '../../model/limits.js';
import { fullPath, namespaceOf } from '../../model/namespace.js';
import { pathProblem, ROOT } from '../../model/path.js';
import type { State } from '../../state/state-machine.js';
import type {
  AttachSessionRequest,
  Failure,
  OpenSessionRequest,
  ReadRequest,
  Request,
  ShareSessionRequest,
  WatchStart,
  WriteRequest,
} from '../service.js';
import type { Tuning } from '../tuning.js';
import type { WatchHub } from '../watches/watch-hub.js';
import type { SecondAsking } from './authz-precheck.js';
import type { Calls } from './call-stats.js';
import { type ClientConnection, notApplied, type Slot, type Speaker } from './connection.js';
import type { Gate } from './read-authorizer.js';
import type { Reads } from './reads.js';
import type { SessionReports, Sessions } from './sessions.js';

/** The queue of writes that have been admitted but not applied yet. */
interface ChangeQueue {
  readonly count: number;
  readonly bytes: number;
  isFullFor(holder: string, isOperator: () => boolean): boolean;
  add(sender: Omit<Envelope, 'origin'>, body: Uint8Array, slot: Slot): void;
}

export interface IntakePorts {
  readonly state: State;
  readonly clock: Clock;
  readonly changes: ChangeQueue;
  readonly reads: Reads;
  readonly reports: SessionReports;
  readonly sessions: Pick<Sessions, 'attached'>;
  readonly watches: WatchHub;
  readonly calls: Pick<Calls, 'take'>;
  readonly gate: Pick<Gate, 'strangerProblem' | 'isOperator'>;
  readonly secondAsking: SecondAsking;
}

type Timed = Pick<ReadRequest, 'id' | 'timeoutMs'>;

/**
 * Requests time out this much before the client's deadline, because deadlines are checked only once
 * per Raft tick (15 ms).
 */
const ANSWER_LEAD_MS = 40;

export class Intake {
  readonly #ports: IntakePorts;
  readonly #limits: Pick<Tuning, 'sessionsMax' | 'watchesMax'>;
  #isLeaving = false;
  #closed: Failure | undefined;

  constructor(ports: IntakePorts, limits: Pick<Tuning, 'sessionsMax' | 'watchesMax'>) {
    this.#ports = ports;
    this.#limits = limits;
  }

  /**
   * Usage and limits of the resources that all clients share: sessions and rules (cluster-wide),
   * and watches (on this member).
   */
  get shared(): Readonly<Record<'sessions' | 'rules' | 'watches', Pick<Shared, 'used' | 'limit'>>> {
    const { state, watches } = this.#ports;
    const { sessionsMax, watchesMax } = this.#limits;
    return {
      sessions: { used: state.tree.sessionCount, limit: sessionsMax },
      rules: { used: state.tree.rights.size, limit: RULES_MAX },
      watches: { used: watches.count, limit: watchesMax },
    };
  }

  /** Starts rejecting new requests because the member is shutting down. */
  leave(): void {
    this.#isLeaving = true;
  }

  /** Rejects all requests, including pending reads, until `reopen` is called. */
  close(why: Failure): void {
    this.#closed = why;
    this.#ports.reads.failAll(why);
  }

  reopen(): void {
    this.#closed = undefined;
  }

  handle(connection: ClientConnection, request: Request): void {
    if (this.#closed !== undefined && 'id' in request)
      return connection.refuse(request.id, this.#closed);
    this.#noteActivity(connection);
    if (this.#ports.secondAsking.takes(connection, request)) return;
    switch (request.type) {
      case 'write':
        return this.#write(connection, request);
      case 'openSession':
        return this.#openSession(connection, request);
      case 'attachSession':
        return this.#attachSession(connection, request);
      case 'shareSession':
        return this.#shareSession(connection, request);
      case 'read':
        return this.#read(connection, request);
      case 'touch':
        return this.#touch(connection, request.number);
      case 'calls':
        return this.#ports.calls.take(connection.reporter, connection.speaker, request.services);
      case 'watch':
        return this.#watch(connection, request);
      case 'unwatch':
        return this.#unwatch(connection, request.watch);
      default:
        return unreachable(request);
    }
  }

  /** Any request on a session counts as a heartbeat (contract S7). */
  #noteActivity({ speaker }: ClientConnection): void {
    if (speaker.session === NO_SESSION) return;
    this.#ports.reports.touch(speaker.session, speaker.epoch, this.#ports.clock.nowMs());
  }

  #write(connection: ClientConnection, request: WriteRequest): void {
    const { kind, seq } = request;
    const { speaker } = connection;
    const { secondAsking, changes } = this.#ports;
    const refusal =
      this.#overload(connection) ??
      this.#versionProblem(kind) ??
      speaker.seqProblem(seq) ??
      // A session's writes must always be admitted, or its later writes would wait forever for the
      // missing sequence number.
      (seq === 0 ? this.#strangerProblem(connection) : undefined) ??
      secondAsking.harm(connection, request);
    if (refusal === 'waiting') return;
    if (refusal !== undefined) return connection.refuse(request.id, refusal);
    const inSession = seq > 0;
    const sender = {
      kind,
      seq,
      session: inSession ? speaker.session : NO_SESSION,
      epoch: inSession ? speaker.epoch : 0,
      ackedSeq: inSession ? speaker.ackedSeq : 0,
      ...whoAsks(speaker),
      ...(speaker.hidesSuspects && { hidesSuspects: true as const }),
    };
    const denial = secondAsking.refusal(connection, request, sender);
    if (denial === 'waiting') return;
    speaker.took(seq);
    const slot = connection.open(request.id, this.#deadline(request.timeoutMs));
    if (denial === undefined) return changes.add(sender, request.body, slot);
    const bodyHash = hashBody(kind, request.body);
    const body = encodeBody({ kind: 'refuse', bodyHash, refusal: denial });
    changes.add({ ...sender, kind: 'refuse' }, body, slot);
  }

  #openSession(connection: ClientConnection, request: OpenSessionRequest): void {
    const { secretHash, graceMs, label } = request;
    const full = this.#sessionProblem(connection.speaker, secretHash);
    if (full !== undefined) return connection.refuse(request.id, full);
    const timeoutMs = request.timeoutMsWanted;
    const body = { kind: 'openSession', secretHash, timeoutMs, graceMs, label } as const;
    this.#command(connection, request, body);
  }

  #attachSession(connection: ClientConnection, request: AttachSessionRequest): void {
    const { session, secretHash } = request;
    this.#command(connection, request, { kind: 'attachSession', session, secretHash });
  }

  #shareSession(connection: ClientConnection, request: ShareSessionRequest): void {
    const slot = this.#admit(connection, request);
    if (slot === undefined) return;
    const { tree } = this.#ports.state;
    const found = tree.sessionWith(request.secretHash);
    if (found === undefined)
      return connection.fail(slot, notApplied('SESSION_EXPIRED', 'session not found on this member'));
    const { id: session, epoch, timeoutMs, graceMs, lastSeq } = found;
    const outcome = { type: 'attached', session, epoch, timeoutMs, graceMs, lastSeq } as const;
    this.#ports.sessions.attached(connection, outcome);
    const { revision } = tree;
    connection.complete(slot, { type: 'outcome', id: request.id, outcome, revision });
  }

  /** Submits a command that has no session sequence number. */
  #command(connection: ClientConnection, request: Timed, body: CommandBody): void {
    const stranger = this.#strangerProblem(connection);
    if (stranger !== undefined) return connection.refuse(request.id, stranger);
    const slot = this.#admit(connection, request);
    if (slot === undefined) return;
    const nobody = { session: NO_SESSION, epoch: 0, seq: 0, ackedSeq: 0 };
    const sender = { ...nobody, kind: body.kind, ...whoAsks(connection.speaker) };
    this.#ports.changes.add(sender, encodeBody(body), slot);
  }

  #read(connection: ClientConnection, request: ReadRequest): void {
    const { query } = request;
    if (query.type === 'several' && query.queries.length > POINT_READS_MAX)
      return connection.refuse(
        request.id,
        notApplied(
          'TOO_LARGE',
          `too many queries in one request: ${query.queries.length}, the limit is ${POINT_READS_MAX}`,
        ),
      );
    const slot = this.#admit(connection, request, request);
    if (slot !== undefined) this.#ports.reads.add(slot, request);
  }

  #touch(connection: ClientConnection, number: number): void {
    const { session } = connection.speaker;
    if (session === NO_SESSION) return;
    this.#ports.reports.awaitTouch(connection, session, (isAlive) => {
      if (isAlive) connection.pushUrgent({ type: 'touched', number });
    });
  }

  #watch(connection: ClientConnection, request: WatchStart): void {
    const problem = pathProblem(request.path) ?? revisionProblem(request.start);
    if (problem !== undefined)
      return connection.refuse(request.id, notApplied('INVALID_ARGUMENT', problem));
    const full = this.#watchProblem(connection.speaker);
    if (full !== undefined) return connection.refuse(request.id, full);
    const placed = this.#placedWatch(request, connection.speaker.root);
    const slot = this.#admit(connection, request, placed);
    if (slot !== undefined) this.#ports.reads.addWatch(slot, placed);
  }

  /**
   * Converts a watch to its full path. A start revision from before the namespace was created
   * refers to an earlier namespace with that name, and forces a resync.
   */
  #placedWatch(request: WatchStart, root: string): WatchStart {
    if (root === ROOT) return request;
    const since = this.#ports.state.tree.stat(root)?.createRevision ?? NO_INDEX;
    const isEarlier = typeof request.start === 'number' && request.start < since;
    const start = isEarlier ? 'foreign' : request.start;
    return { ...request, path: fullPath(root, request.path), start };
  }

  /** Stops a watch immediately, and cancels its start request if that is still queued. */
  #unwatch(connection: ClientConnection, watch: number): void {
    this.#ports.watches.stop(connection, watch);
    if (connection.workCount === 0) return;
    for (const slot of connection.openWork())
      if (slot.work?.type === 'watch' && slot.work.watch === watch)
        this.#ports.reads.fail(slot, notApplied('ABORTED', 'the watch was cancelled before it started'));
  }

  /** Returns a slot for the request, or rejects the request and returns undefined. */
  #admit(
    connection: ClientConnection,
    request: Timed,
    work?: ReadRequest | WatchStart,
  ): Slot | undefined {
    const refusal = this.#overload(connection) ?? this.#closedProblem(connection);
    if (refusal === undefined)
      return connection.open(request.id, this.#deadline(request.timeoutMs), work);
    connection.refuse(request.id, refusal);
    return undefined;
  }

  #overload(connection: ClientConnection): Failure | undefined {
    const { changes, secondAsking, gate } = this.#ports;
    const bytes = changes.bytes + secondAsking.bytes;
    if (this.#isLeaving)
      return notApplied('UNAVAILABLE', 'this member is shutting down: try another one');
    if (connection.openCount >= ATTACHMENT_REQUESTS_MAX)
      return notApplied('OVERLOADED', 'too many pending requests on this connection');
    if (changes.count >= PENDING_REQUESTS_MAX || bytes >= PENDING_BYTES_MAX)
      return notApplied(
        'OVERLOADED',
        'this member has too many pending writes: try again shortly',
      );
    const { holder, identities } = connection.speaker;
    if (changes.isFullFor(holder, () => gate.isOperator(identities)))
      return notApplied(
        'OVERLOADED',
        `most pending writes on this member come from ${holder || 'clients like this one'}: try again shortly`,
      );
    return undefined;
  }

  /**
   * Checks the session limit. A retry for a session that is already open always passes, because the
   * client may have missed the response.
   */
  #sessionProblem(speaker: Speaker, secretHash: Uint8Array): Failure | undefined {
    const { tree } = this.#ports.state;
    const own = tree.sessionsOf(speaker.holder);
    const shared = { limit: this.#limits.sessionsMax, used: tree.sessionCount, own };
    const problem = this.#crowding(speaker, shared);
    if (problem === undefined || tree.sessionWith(secretHash) !== undefined) return undefined;
    return notApplied('OVERLOADED', `the cluster's session limit is reached: ${problem}`);
  }

  #watchProblem(speaker: Speaker): Failure | undefined {
    const { watches } = this.#ports;
    const own = watches.heldBy(speaker.holder);
    const shared = { limit: this.#limits.watchesMax, used: watches.count, own };
    const problem = this.#crowding(speaker, shared);
    if (problem === undefined) return undefined;
    return notApplied('OVERLOADED', `this member's watch limit is reached: ${problem}`);
  }

  /**
   * Returns an error message if the client has used up its fair share of the resource, otherwise
   * undefined.
   */
  #crowding({ identities, holder }: Speaker, shared: Shared): string | undefined {
    if (mayHaveMore(shared, () => this.#ports.gate.isOperator(identities))) return undefined;
    const { limit, used, own } = shared;
    return `${used} of ${limit} in use, ${own} by ${holder || 'clients like this one'}`;
  }

  #closedProblem({ speaker }: ClientConnection): Failure | undefined {
    const problem = this.#ports.state.tree.closedProblem(speaker.root, speaker.identities);
    return problem === undefined ? undefined : notApplied('DENIED', problem);
  }

  /** Rejects a client that has no role, so that it cannot add entries to the Raft log. */
  #strangerProblem({ speaker }: ClientConnection): Failure | undefined {
    const problem = this.#ports.gate.strangerProblem(speaker.identities, speaker.root);
    return problem === undefined ? undefined : notApplied('DENIED', problem);
  }

  /**
   * Rejects a command that needs a newer cluster version, because some members may be unable to
   * decode it.
   */
  #versionProblem(kind: CommandKind): Failure | undefined {
    const { version } = this.#ports.state.tree;
    const needed = sinceVersion(kind);
    if (needed <= version) return undefined;
    const text = `${kind} requires cluster version ${needed}, but this cluster is at version ${version}: upgrade all members, then run \`rollcall upgrade\``;
    return notApplied('NEWER_VERSION', text);
  }

  #deadline(timeoutMs: number): number {
    const wanted = Math.min(
      timeoutMs > 0 ? timeoutMs : REQUEST_TIMEOUT_MS_DEFAULT,
      REQUEST_TIMEOUT_MS_MAX,
    );
    return this.#ports.clock.nowMs() + wanted - Math.min(ANSWER_LEAD_MS, wanted / 4);
  }
}

function whoAsks({ identities, root }: Speaker): Pick<Envelope, 'identities' | 'namespace'> {
  return root === ROOT ? { identities } : { identities, namespace: namespaceOf(root) };
}

function revisionProblem(start: WatchStart['start']): string | undefined {
  if (typeof start === 'string') return undefined;
  return Number.isSafeInteger(start) && start >= 0
    ? undefined
    : 'revision must be a non-negative integer';
}
