/**
 * Admission control for client requests. Each request is either accepted or rejected before
 * anything is proposed to Raft, so a rejection here is guaranteed to have no effect. A session's
 * writes must apply in order (guarantee C5). So once a write is rejected, the connection also
 * rejects that session's later writes, until the client resends the first one.
 */

import { type ClientMemory, GUARANTEED } from '../../../common/admission/client-memory.js';
import { type ResourceUsage, withinFairShare } from '../../../common/admission/fair-share.js';
import { encodeBody, hashBody } from '../../../common/codec/command.js';
import { downgradeBody } from '../../../common/codec/command-downgrade.js';
import { validateText } from '../../../common/codec/command-field-codecs.js';
import { instancePath } from '../../../common/codec/instance.js';
import { unreachable } from '../../../common/lib/assert.js';
import type { Clock } from '../../../common/lib/environment.js';
import { minVersionForCommand } from '../../../common/model/cluster-version.js';
import type {
  AttachSession,
  CommandKind,
  Envelope,
  OpenSession,
} from '../../../common/model/command.js';
import { NO_INDEX, NO_SESSION } from '../../../common/model/id-types.js';
import {
  ATTACHMENT_REQUESTS_MAX,
  CHECK_ID_BYTES_MAX,
  PENDING_BYTES_MAX,
  PENDING_REQUESTS_MAX,
  REQUEST_TIMEOUT_MS_DEFAULT,
  REQUEST_TIMEOUT_MS_MAX,
  RULES_MAX,
} from '../../../common/model/limits.js';
import { qualifyPath, toNamespaceName } from '../../../common/model/namespace.js';
import { ROOT, validatePath } from '../../../common/model/path.js';
import type { State } from '../../state/state-machine.js';
import type { ActiveRequestStore } from '../call-stats/active-requests.js';
import type { CallStatsStore } from '../call-stats/call-stats.js';
import { AUTHZ_PRECHECK_BYTES_MIN, HANDSHAKE_RETRY_AFTER_MS, POINT_READS_MAX } from '../limits.js';
import type {
  AttachSessionRequest,
  CheckHeartbeatRequest,
  Failure,
  OpenSessionRequest,
  ReadRequest,
  Request,
  ShareSessionRequest,
  WatchStart,
  WriteRequest,
} from '../member-api.js';
import type { PenaltySignals } from '../penalties/penalty-signals.js';
import type { PenaltyTable } from '../penalties/penalty-table.js';
import type { ReadAuthorizer } from '../read-authorizer.js';
import type { Tuning } from '../tuning-parameters.js';
import { canWatch } from '../watches/acl-filter.js';
import type { WatchHub } from '../watches/watch-dispatcher.js';
import type { AuthzPrecheck } from './authz-precheck.js';
import type { CheckHeartbeatSender } from './check-heartbeats.js';
import { type ClientConnection, notApplied, type SessionBinding, type Slot } from './connection.js';
import type { HandshakeClass, HandshakeQueue } from './handshake-queue.js';
import type { PollReports } from './poll-reports.js';
import type { ReadScheduler } from './read-scheduler.js';
import type { SessionReporter, SessionTracker } from './session-tracking.js';
import { getCallerName } from './subscriber-status.js';

/** The queue of writes that have been admitted but not applied yet. */
interface ChangeQueue {
  readonly count: number;
  readonly bytes: number;
  isFullFor(quotaKey: string, requestBytes: number, isOperator: () => boolean): boolean;
  add(sender: Omit<Envelope, 'origin'>, body: Uint8Array, slot: Slot): void;
}

export interface RequestAdmissionDeps {
  readonly memory: ClientMemory;
  readonly state: State;
  readonly clock: Clock;
  readonly writeAdmission: ChangeQueue;
  readonly handshakes: HandshakeQueue;
  readonly reads: ReadScheduler;
  readonly reports: SessionReporter;
  readonly heartbeats: CheckHeartbeatSender;
  readonly sessions: Pick<SessionTracker, 'attached'>;
  readonly watches: WatchHub;
  readonly ticker: { onTouchAcked(connection: ClientConnection): void };
  readonly calls: Pick<CallStatsStore, 'recordReport'>;
  readonly activeRequests: Pick<ActiveRequestStore, 'record'>;
  readonly polls: Pick<PollReports, 'record'>;
  readonly penalties: Pick<PenaltyTable, 'subscribe'>;
  readonly signals: Pick<PenaltySignals, 'onSignal' | 'enablePings'>;
  readonly authorizer: Pick<ReadAuthorizer, 'checkNamespaceAccess' | 'isOperator'>;
  readonly authzPrecheck: AuthzPrecheck;
}

type TimedRequest = Pick<WriteRequest, 'id' | 'timeoutMs' | 'watchesInstance'>;

/**
 * Requests time out this much before the client's deadline, because deadlines are checked only once
 * per Raft tick (15 ms).
 */
const DEADLINE_MARGIN_MS = 40;

export class RequestAdmission {
  readonly #deps: RequestAdmissionDeps;
  readonly #limits: Pick<Tuning, 'sessionsMax'>;
  #isShuttingDown = false;
  #closedFailure: Failure | undefined;

  constructor(deps: RequestAdmissionDeps, limits: Pick<Tuning, 'sessionsMax'>) {
    this.#deps = deps;
    this.#limits = limits;
  }

  /** Usage and limits of the resources that the clients of all members share. */
  get resourceUsage(): Readonly<
    Record<'sessions' | 'rules', Pick<ResourceUsage, 'used' | 'limit'>>
  > {
    const { state } = this.#deps;
    const { sessionsMax } = this.#limits;
    return {
      sessions: { used: state.tree.sessionCount, limit: sessionsMax },
      rules: { used: state.tree.rbac.size, limit: RULES_MAX },
    };
  }

  /** Starts rejecting new requests because the member is shutting down. */
  beginShutdown(): void {
    this.#isShuttingDown = true;
  }

  /** Rejects all requests, including pending reads, until `reopen` is called. */
  close(failure: Failure): void {
    this.#closedFailure = failure;
    this.#deps.reads.failAll(failure);
  }

  reopen(): void {
    this.#closedFailure = undefined;
  }

  handle(connection: ClientConnection, request: Request): void {
    if (this.#closedFailure !== undefined && 'id' in request)
      return connection.reject(request.id, this.#closedFailure);
    this.#recordActivity(connection);
    if (this.#deps.authzPrecheck.queueIfBlocked(connection, request)) return;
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
      case 'bookmarkOnTouch':
        connection.bookmarksOnTouch = true;
        return;
      case 'label':
        connection.label = request.label;
        return;
      case 'checkHeartbeat':
        return this.#checkHeartbeat(connection, request);
      case 'calls':
        return this.#deps.calls.recordReport(
          connection.reporter,
          connection.binding,
          request.services,
          getCallerName({ label: connection.label, identities: connection.binding.identities }),
        );
      case 'activeRequests':
        return this.#deps.activeRequests.record(connection, request.instances);
      case 'polls':
        return this.#deps.polls.record(connection, request);
      case 'signals':
        for (const signal of request.signals) this.#deps.signals.onSignal(connection, signal);
        return;
      case 'optIn':
        if (request.delivery === 'ping') return this.#deps.signals.enablePings(connection);
        return this.#deps.penalties.subscribe(connection);
      case 'watch':
        return this.#watch(connection, request);
      case 'unwatch':
        return this.#unwatch(connection, request.watch);
      default:
        return unreachable(request);
    }
  }

  /** Any request on a session counts as a heartbeat (guarantee S7). */
  #recordActivity({ binding }: ClientConnection): void {
    if (binding.session === NO_SESSION) return;
    this.#deps.reports.touch(binding.session, binding.epoch, this.#deps.clock.nowMs());
  }

  #write(connection: ClientConnection, request: WriteRequest): void {
    const { kind, seq } = request;
    const { binding } = connection;
    const { authzPrecheck } = this.#deps;
    const rejection =
      this.#checkOverload(connection, request.body.length) ??
      (connection.writes?.hasWaitingWrites ? this.#checkMemory(binding) : undefined) ??
      this.#checkClusterVersion(kind) ??
      binding.validateSeq(seq) ??
      // Reject a client that has no role only if the write is outside a session. A session's write
      // must reach the log and be denied there, or its later writes would wait forever for the
      // missing sequence number.
      (seq === 0 ? this.#checkHasAnyRole(connection) : undefined) ??
      authzPrecheck.checkRuleChange(connection, request);
    if (rejection === 'waiting') return;
    if (rejection !== undefined) return connection.reject(request.id, rejection);
    const inSession = seq > 0;
    const sender = {
      kind,
      seq,
      session: inSession ? binding.session : NO_SESSION,
      epoch: inSession ? binding.epoch : 0,
      ackedSeq: inSession ? binding.ackedSeq : 0,
      ...request.onBehalfOf,
      ...toSenderIdentity(binding),
      ...(binding.hidesSuspects && { hidesSuspects: true as const }),
    };
    const denial = authzPrecheck.checkDenial(connection, request, sender);
    if (denial === 'waiting') return;
    binding.markAccepted(seq);
    const slot = this.#openWriteSlot(connection, request);
    slot.watchesInstance = request.watchesInstance === true;
    if (denial === undefined) return this.#propose(sender, request.body, slot);
    const bodyHash = hashBody(kind, request.body);
    const body = encodeBody({ kind: 'refuse', bodyHash, rejection: denial });
    this.#propose({ ...sender, kind: 'refuse' }, body, slot);
  }

  #propose(sender: Omit<Envelope, 'origin'>, body: Uint8Array, slot: Slot): void {
    const { reads, writeAdmission, state } = this.#deps;
    const readable = downgradeBody(sender.kind, body, state.tree.version);
    reads.addWrite(slot, readable.length, () => writeAdmission.add(sender, readable, slot));
  }

  #openWriteSlot(connection: ClientConnection, request: WriteRequest): Slot {
    const { id, kind, timeoutMs, proposalTimeoutMs = 0 } = request;
    const waitedMs = this.#deps.authzPrecheck.getWaitedMs(request);
    const slot = connection.open(id, this.#computeDeadline(timeoutMs) - waitedMs);
    slot.call = request.call;
    // Closing an unshared session is right however late it is, and its client often does not wait.
    if (kind === 'closeSession' && proposalTimeoutMs === 0)
      slot.proposeByMs = Number.POSITIVE_INFINITY;
    else if (proposalTimeoutMs > 0)
      slot.proposeByMs = Math.min(
        slot.deadlineMs,
        this.#computeDeadline(proposalTimeoutMs) - waitedMs,
      );
    return slot;
  }

  #openSession(connection: ClientConnection, request: OpenSessionRequest): void {
    const { secretHash, graceMs, label, delegator } = request;
    const limitError = this.#checkSessionLimit(connection.binding, secretHash);
    if (limitError !== undefined) return connection.reject(request.id, limitError);
    const timeoutMs = request.requestedTimeoutMs;
    const body = { kind: 'openSession', secretHash, timeoutMs, graceMs, label, delegator } as const;
    const { registration } = request;
    // A large write needs the authorization precheck. Without a leader, the client may well give
    // up before the registration is applied.
    const canRegister =
      registration !== undefined &&
      !connection.isStale &&
      encodeBody(registration.body).length < AUTHZ_PRECHECK_BYTES_MIN;
    this.#submitCommand(connection, request, canRegister ? { ...body, registration } : body);
  }

  #attachSession(connection: ClientConnection, request: AttachSessionRequest): void {
    const { session, secretHash } = request;
    this.#submitCommand(connection, request, { kind: 'attachSession', session, secretHash });
  }

  #shareSession(connection: ClientConnection, request: ShareSessionRequest): void {
    const slot = this.#admit(connection, request);
    if (slot === undefined) return;
    const { tree } = this.#deps.state;
    const existingSession = tree.findSessionBySecret(request.secretHash);
    if (existingSession === undefined)
      return connection.fail(
        slot,
        notApplied('SESSION_EXPIRED', 'session not found on this member'),
      );
    const { id: session, epoch, timeoutMs, graceMs, lastSeq } = existingSession;
    const outcome = { type: 'attached', session, epoch, timeoutMs, graceMs, lastSeq } as const;
    this.#deps.sessions.attached(connection, outcome);
    const { revision } = tree;
    connection.complete(slot, { type: 'outcome', id: request.id, outcome, revision });
  }

  /** Submits a session handshake, which has no sequence number. */
  #submitCommand(
    connection: ClientConnection,
    request: TimedRequest,
    body: OpenSession | AttachSession,
  ): void {
    const { handshakes, state } = this.#deps;
    // The secret decides the priority, so that a client cannot claim it without having a session.
    const kind = state.tree.findSessionBySecret(body.secretHash) === undefined ? 'open' : 'attach';
    const rejection = this.#checkHasAnyRole(connection) ?? this.#shedHandshake(connection, kind);
    if (rejection !== undefined) return connection.reject(request.id, rejection);
    const slot = this.#admit(connection, request);
    if (slot === undefined) return;
    slot.watchesInstance = request.watchesInstance === true;
    const noSession = { session: NO_SESSION, epoch: 0, seq: 0, ackedSeq: 0 };
    const sender = { kind: body.kind, ...noSession, ...toSenderIdentity(connection.binding) };
    handshakes.add(kind, slot, () => this.#propose(sender, encodeBody(body), slot));
  }

  /** Returns the rejection for a handshake if its client has used up its share of the queue. */
  #shedHandshake({ binding }: ClientConnection, kind: HandshakeClass): Failure | undefined {
    const { handshakes } = this.#deps;
    const error = this.#checkFairShare(binding, handshakes.getUsage(kind, binding.quotaKey));
    if (error === undefined) return undefined;
    handshakes.shedCount++;
    const message = `too many sessions are waiting for this member (${error}): try again shortly`;
    return { ...notApplied('OVERLOADED', message), retryAfterMs: HANDSHAKE_RETRY_AFTER_MS };
  }

  #read(connection: ClientConnection, request: ReadRequest): void {
    const { query } = request;
    if (query.type === 'batch' && query.queries.length > POINT_READS_MAX)
      return connection.reject(
        request.id,
        notApplied(
          'TOO_LARGE',
          `too many queries in one request: ${query.queries.length}, the limit is ${POINT_READS_MAX}`,
        ),
      );
    const slot = this.#admit(connection, request, request);
    if (slot !== undefined) this.#deps.reads.add(slot, request);
  }

  #touch(connection: ClientConnection, number: number): void {
    const { session } = connection.binding;
    if (session === NO_SESSION) return;
    connection.pendingTouch = number;
    this.#deps.reports.awaitTouch(connection, session, (isAlive) => {
      if (connection.pendingTouch === number) connection.pendingTouch = undefined;
      if (!isAlive) return;
      connection.pushUrgent({ type: 'touched', number });
      this.#deps.ticker.onTouchAcked(connection);
    });
  }

  #checkHeartbeat(connection: ClientConnection, request: CheckHeartbeatRequest): void {
    const { heartbeats } = this.#deps;
    const { binding } = connection;
    const { checkId, status } = request;
    const relativePath = instancePath(request.service, request.instanceId);
    const error =
      validatePath(relativePath) ?? validateText('check id', checkId, CHECK_ID_BYTES_MAX);
    if (error !== undefined)
      return connection.reject(request.id, notApplied('INVALID_ARGUMENT', error));
    const limitError = this.#checkFairShare(binding, heartbeats.getUsage(binding.quotaKey));
    if (limitError !== undefined)
      return connection.reject(
        request.id,
        notApplied('OVERLOADED', `this member has too many pending heartbeats: ${limitError}`),
      );
    const slot = this.#admit(connection, request);
    if (slot === undefined) return;
    const path = qualifyPath(binding.root, relativePath);
    heartbeats.add(slot, { path, checkId, status, timedOut: request.timedOut === true });
  }

  #watch(connection: ClientConnection, request: WatchStart): void {
    const error = validatePath(request.path) ?? validateStartRevision(request.start);
    if (error !== undefined)
      return connection.reject(request.id, notApplied('INVALID_ARGUMENT', error));
    const limitError = this.#checkMemory(connection.binding);
    if (limitError !== undefined) return connection.reject(request.id, limitError);
    const qualifiedWatch = this.#qualifyWatch(request, connection.binding.root);
    const slot = this.#admit(connection, request, qualifiedWatch);
    if (slot !== undefined) this.#deps.reads.addWatch(slot, qualifiedWatch);
  }

  /**
   * Starts the watch of an instance that the slot's request has just registered. Returns false if
   * the watch is not allowed, or if its events could overtake the response. The client then sends
   * a watch request, which waits or gets the error.
   */
  watchInstance(slot: Slot, relativePath: string): boolean {
    const { connection, id, identities } = slot;
    const { binding } = connection;
    if (!connection.isNext(slot) || this.#checkMemory(binding) !== undefined) return false;
    const { tree } = this.#deps.state;
    const path = qualifyPath(binding.root, relativePath);
    const watch: WatchStart = {
      type: 'watch',
      id,
      timeoutMs: 0,
      watch: id,
      path,
      scope: 'node',
      start: 'now',
    };
    if (tree.rbac.mode !== 'open' && !canWatch(tree.rbac, identities, watch)) return false;
    if (!tree.isAllowedByNodeAcl(path, identities)) return false;
    this.#deps.watches.start(connection, watch);
    return true;
  }

  /**
   * Converts a watch to its full path. A start revision from before the namespace was created
   * refers to an earlier namespace with that name, and forces a resync.
   */
  #qualifyWatch(request: WatchStart, root: string): WatchStart {
    if (root === ROOT) return request;
    const namespaceCreateRevision = this.#deps.state.tree.stat(root)?.createRevision ?? NO_INDEX;
    const isEarlier = typeof request.start === 'number' && request.start < namespaceCreateRevision;
    const start = isEarlier ? 'epochChanged' : request.start;
    return { ...request, path: qualifyPath(root, request.path), start };
  }

  /** Stops a watch immediately, and cancels its start request if that is still queued. */
  #unwatch(connection: ClientConnection, watch: number): void {
    this.#deps.watches.stop(connection, watch);
    if (connection.workCount === 0) return;
    for (const slot of connection.openWork())
      if (slot.work?.type === 'watch' && slot.work.watch === watch)
        this.#deps.reads.fail(
          slot,
          notApplied('ABORTED', 'the watch was cancelled before it started'),
        );
  }

  /**
   * Registers the request as pending on its connection and returns its response slot. If the member
   * is overloaded or the client may not use the namespace, rejects it and returns undefined.
   */
  #admit(
    connection: ClientConnection,
    request: TimedRequest,
    work?: ReadRequest | WatchStart,
  ): Slot | undefined {
    const needsMemory = work !== undefined && connection.workCount >= GUARANTEED.calls;
    const rejection =
      this.#checkOverload(connection) ??
      (needsMemory ? this.#checkMemory(connection.binding) : undefined) ??
      this.#checkNamespaceAccess(connection);
    if (rejection === undefined)
      return connection.open(request.id, this.#computeDeadline(request.timeoutMs), work);
    connection.reject(request.id, rejection);
    return undefined;
  }

  #checkOverload(connection: ClientConnection, requestBytes = 0): Failure | undefined {
    const { writeAdmission, authzPrecheck, authorizer } = this.#deps;
    const bytes = writeAdmission.bytes + authzPrecheck.bytes;
    if (this.#isShuttingDown)
      return notApplied('UNAVAILABLE', 'this member is shutting down: try another one');
    if (connection.openCount >= ATTACHMENT_REQUESTS_MAX)
      return notApplied('OVERLOADED', 'too many pending requests on this connection');
    if (writeAdmission.count >= PENDING_REQUESTS_MAX || bytes >= PENDING_BYTES_MAX)
      return notApplied('OVERLOADED', 'this member has too many pending writes: try again shortly');
    const { quotaKey, identities } = connection.binding;
    if (writeAdmission.isFullFor(quotaKey, requestBytes, () => authorizer.isOperator(identities)))
      return notApplied(
        'OVERLOADED',
        `most pending writes on this member come from ${quotaKey || 'clients like this one'}: try again shortly`,
      );
    return undefined;
  }

  /**
   * Checks the session limit. A retry for a session that is already open always passes, because the
   * client may have missed the response.
   */
  #checkSessionLimit(binding: SessionBinding, secretHash: Uint8Array): Failure | undefined {
    const { tree } = this.#deps.state;
    const usedByClient = tree.countSessionsForQuotaKey(binding.quotaKey);
    const usage = { limit: this.#limits.sessionsMax, used: tree.sessionCount, usedByClient };
    const error = this.#checkFairShare(binding, usage);
    if (error === undefined || tree.findSessionBySecret(secretHash) !== undefined) return undefined;
    return notApplied('OVERLOADED', `the cluster's session limit is reached: ${error}`);
  }

  #checkMemory({ quotaKey, identities }: SessionBinding): Failure | undefined {
    const { memory, authorizer } = this.#deps;
    if (memory.admits(quotaKey, () => authorizer.isOperator(identities))) return undefined;
    return notApplied('OVERLOADED', memory.describeRejection(quotaKey));
  }

  /**
   * Returns an error message if the client has used up its fair share of the resource, otherwise
   * undefined.
   */
  #checkFairShare(
    { identities, quotaKey }: SessionBinding,
    usage: ResourceUsage,
  ): string | undefined {
    if (withinFairShare(usage, () => this.#deps.authorizer.isOperator(identities)))
      return undefined;
    const { limit, used, usedByClient } = usage;
    return `${used} of ${limit} in use, ${usedByClient} by ${quotaKey || 'clients like this one'}`;
  }

  #checkNamespaceAccess({ binding }: ClientConnection): Failure | undefined {
    const error = this.#deps.state.tree.checkNamespaceAccess(binding.root, binding.identities);
    return error === undefined ? undefined : notApplied('DENIED', error);
  }

  /** Rejects a client that has no role, so that it cannot add entries to the Raft log. */
  #checkHasAnyRole({ binding }: ClientConnection): Failure | undefined {
    const error = this.#deps.authorizer.checkNamespaceAccess(binding.identities, binding.root);
    return error === undefined ? undefined : notApplied('DENIED', error);
  }

  /**
   * Rejects a command that needs a newer cluster version, because some members may be unable to
   * decode it.
   */
  #checkClusterVersion(kind: CommandKind): Failure | undefined {
    const { version } = this.#deps.state.tree;
    const requiredVersion = minVersionForCommand(kind);
    if (requiredVersion <= version) return undefined;
    const text = `${kind} requires cluster version ${requiredVersion}, but this cluster is at version ${version}: upgrade all members, then run \`rollcall upgrade\``;
    return notApplied('NEWER_VERSION', text);
  }

  #computeDeadline(timeoutMs: number): number {
    const effectiveTimeoutMs = Math.min(
      timeoutMs > 0 ? timeoutMs : REQUEST_TIMEOUT_MS_DEFAULT,
      REQUEST_TIMEOUT_MS_MAX,
    );
    return (
      this.#deps.clock.nowMs() +
      effectiveTimeoutMs -
      Math.min(DEADLINE_MARGIN_MS, effectiveTimeoutMs / 4)
    );
  }
}

function toSenderIdentity({
  identities,
  root,
}: SessionBinding): Pick<Envelope, 'identities' | 'namespace'> {
  return root === ROOT ? { identities } : { identities, namespace: toNamespaceName(root) };
}

function validateStartRevision(start: WatchStart['start']): string | undefined {
  if (typeof start === 'string') return undefined;
  return Number.isSafeInteger(start) && start >= 0
    ? undefined
    : 'revision must be a non-negative integer';
}
