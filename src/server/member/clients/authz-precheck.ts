/**
 * Authorization precheck for writes before they enter the Raft log. It covers changes to the access
 * rules, and large writes that would be denied and so waste every member's disk. Because the local
 * RBAC state may be stale, the member first proposes a no-op entry (a barrier) and checks the write
 * once that is applied. Later requests on the same connection wait meanwhile.
 */

import type { ClientMemory } from '../../../common/admission/client-memory.js';
import { isExcessiveLoss } from '../../../common/catalog/capacity-guard.js';
import { decodeWith } from '../../../common/codec/byte-buffer.js';
import { decodeBody, encodeBody } from '../../../common/codec/command.js';
import type { Clock } from '../../../common/lib/environment.js';
import { LOCAL_MEMBER_IDENTITY } from '../../../common/model/access.js';
import type { Envelope, RemoveRule, SetRule } from '../../../common/model/command.js';
import type { RejectedOutcome } from '../../../common/model/command-outcome.js';
import { asRevision, NO_SESSION } from '../../../common/model/id-types.js';
import {
  ATTACHMENT_REQUESTS_MAX,
  PENDING_BYTES_MAX,
  UNAUTHORIZED_CALLS_MAX,
} from '../../../common/model/limits.js';
import { toNamespaceRoot } from '../../../common/model/namespace.js';
import { ROOT } from '../../../common/model/path.js';
import { allowsUnauthenticatedPeers } from '../../../common/model/peer-messages.js';
import type { RulePreview } from '../../state/rbac/rule-preview.js';
import type { State } from '../../state/state-machine.js';
import { AUTHZ_PRECHECK_BYTES_MIN } from '../limits.js';
import type {
  Delivery,
  Failure,
  MemberView,
  ReadRequest,
  Request,
  WriteRequest,
} from '../member-api.js';
import {
  ClientConnection,
  type ConnectionHandler,
  notApplied,
  type SessionBinding,
  type Slot,
} from './connection.js';
import type { ReadScheduler } from './read-scheduler.js';

type Sender = Omit<Envelope, 'origin'>;

interface AuthzPrecheckDeps {
  readonly state: State;
  readonly clock: Clock;
  readonly writeAdmission: WriteQueue;
  readonly memory: ClientMemory;
  readonly host: ConnectionHandler;
  members(): readonly MemberView[];
}

interface WriteQueue {
  add(sender: Sender, body: Uint8Array, slot: Slot): void;
}

const BARRIER_SENDER: Sender = {
  kind: 'skip',
  session: NO_SESSION,
  epoch: 0,
  seq: 0,
  ackedSeq: 0,
  identities: [],
};
/**
 * How long a write's authorization precheck waits for a no-op log entry (barrier) to bring the
 * local state up to date, which requires a quorum. After that, the write is proposed anyway and
 * authorized when it is applied.
 */
const BARRIER_TIMEOUT_MS = 1_000;

export class AuthzPrecheck {
  readonly #deps: AuthzPrecheckDeps;
  /**
   * For each write that has waited for a no-op log entry (barrier) before its authorization check,
   * whether that entry was applied or timed out.
   */
  readonly #barrierResults = new WeakMap<Request, 'applied' | 'late'>();
  /**
   * For each connection, the requests queued behind a write whose authorization check is waiting
   * for the local state to catch up.
   */
  readonly #queuedRequests = new Map<ClientConnection, Request[]>();
  readonly #queuedAtMs = new WeakMap<Request, number>();
  /** Total size, in bytes, of the writes that are waiting for an authorization precheck. */
  bytes = 0;

  constructor(deps: AuthzPrecheckDeps) {
    this.#deps = deps;
  }

  /** Writes that may be denied count like the requests of unauthorized clients. */
  #addBytes(bytes: number): void {
    this.bytes += bytes;
    this.#deps.memory.add('', bytes);
  }

  /**
   * Queues the request and returns true if an earlier write on the same connection is still waiting
   * for its authorization precheck. The request is resubmitted later, or rejected if the queue is
   * full.
   */
  queueIfBlocked(connection: ClientConnection, request: Request): boolean {
    if (this.#queuedRequests.size === 0 || request.type === 'touch') return false;
    const queue = this.#queuedRequests.get(connection);
    if (queue === undefined) return false;
    if (queue.length < ATTACHMENT_REQUESTS_MAX && this.bytes < PENDING_BYTES_MAX) {
      queue.push(request);
      this.#recordQueued(request);
      return true;
    }
    if (!('id' in request)) return false;
    const text =
      'too many requests on this connection are waiting for an authorization check: try again shortly';
    connection.reject(request.id, notApplied('OVERLOADED', text));
    return true;
  }

  /** Returns how long the request has waited here, which counts against its timeout. */
  getWaitedMs(request: Request): number {
    const queuedAtMs = this.#queuedAtMs.get(request);
    return queuedAtMs === undefined ? 0 : this.#deps.clock.nowMs() - queuedAtMs;
  }

  #recordQueued(request: Request): void {
    this.#addBytes(requestBytes(request));
    if (!this.#queuedAtMs.has(request)) this.#queuedAtMs.set(request, this.#deps.clock.nowMs());
  }

  /**
   * Checks whether a change to the access rules is safe. Returns 'waiting' if the request will be
   * resubmitted once the local state is up to date.
   */
  checkRuleChange(
    connection: ClientConnection,
    request: WriteRequest,
  ): Failure | 'waiting' | undefined {
    if (request.kind !== 'setRule' && request.kind !== 'removeRule') return undefined;
    if (this.#barrierResults.has(request))
      return checkRuleChangeSafety(request, connection.binding, this.#deps);
    this.#retryAfterBarrier(connection, request);
    return 'waiting';
  }

  /**
   * Returns the denial if the access rules reject this write. Returns 'waiting' if the request will
   * be resubmitted once the local state is up to date.
   */
  checkDenial(
    connection: ClientConnection,
    request: WriteRequest,
    sender: Sender,
  ): RejectedOutcome | 'waiting' | undefined {
    if (request.body.length < AUTHZ_PRECHECK_BYTES_MIN || !this.#canBeDenied(sender))
      return undefined;
    const barrierResult = this.#barrierResults.get(request);
    const body = decodeWith(request.body, (reader) => decodeBody(request.kind, reader));
    if (barrierResult === 'late' || body === undefined) return undefined;
    const { state, clock } = this.#deps;
    const denial = state.tree.checkAuthorization(body, sender, clock.wallMs());
    if (denial === undefined || barrierResult === 'applied') return denial;
    this.#retryAfterBarrier(connection, request);
    return 'waiting';
  }

  /**
   * Returns whether the sender could be denied at all: access rules are enforced, or it may not use
   * the namespace. This cheap check avoids decoding the write in the common case.
   */
  #canBeDenied({ namespace, identities }: Sender): boolean {
    const { tree } = this.#deps.state;
    return (
      tree.rbac.mode === 'enforce' ||
      tree.checkNamespaceAccess(toNamespaceRoot(namespace), identities) !== undefined
    );
  }

  /** Proposes a barrier, and resubmits the request when the barrier is applied or times out. */
  #retryAfterBarrier(connection: ClientConnection, request: WriteRequest): void {
    const { writeAdmission, clock, host } = this.#deps;
    const queuedRequests: Request[] = [];
    this.#recordQueued(request);
    if (connection.ordered) this.#queuedRequests.set(connection, queuedRequests);
    const deliver = ([delivery]: readonly Delivery[]): void => {
      this.#barrierResults.set(request, delivery?.type === 'outcome' ? 'applied' : 'late');
      this.#queuedRequests.delete(connection);
      for (const pendingRequest of [request, ...queuedRequests]) {
        this.#addBytes(-requestBytes(pendingRequest));
        if (!connection.isClosed) host.handle(connection, pendingRequest);
      }
    };
    proposeBarrier(writeAdmission, host, {
      deliver,
      deadlineMs: clock.nowMs() + BARRIER_TIMEOUT_MS,
    });
  }
}

interface BarrierWaiter {
  deliver(deliveries: readonly Delivery[]): void;
  readonly deadlineMs: number;
}

/**
 * Proposes a no-op entry on behalf of the member. Once it is applied, all earlier log entries have
 * been applied too.
 */
export function proposeBarrier(
  writeAdmission: WriteQueue,
  host: ConnectionHandler,
  { deliver, deadlineMs }: BarrierWaiter,
): void {
  const anonymousOptions = { identities: [], ordered: false, openedAtMs: 0 };
  const internalConnection = new ClientConnection(
    anonymousOptions,
    { deliver, unsentBytes: () => 0 },
    host,
  );
  writeAdmission.add(
    BARRIER_SENDER,
    encodeBody({ kind: 'skip' }),
    internalConnection.open(0, deadlineMs),
  );
}

function requestBytes(request: Request): number {
  return request.type === 'write' ? request.body.length : 0;
}

interface AuthzRecheckDeps extends Pick<AuthzPrecheckDeps, 'clock' | 'host'> {
  readonly reads: ReadScheduler;
}

/**
 * Timeout of the linearizable read that brings the local access rules up to date before a client is
 * denied. After that, the possibly stale rules decide. It is short because clients abandon a member
 * that does not respond for 450 ms.
 */
const RECHECK_TIMEOUT_MS = 200;
/**
 * A linearizable read that completes once this member has applied every write acknowledged before
 * it started.
 */
export const BARRIER_READ: ReadRequest = {
  type: 'read',
  id: 0,
  timeoutMs: 0,
  consistency: 'linearizable',
  query: { type: 'stat', path: ROOT },
  minRevision: asRevision(0),
};

/**
 * Defers authorization denials until the local state is up to date, because a grant may just have
 * been acknowledged by another member. The client is then authorized again. All waiting clients
 * share one linearizable read per session tick, which bounds the load that unauthorized clients can
 * cause.
 */
export function createAuthzRecheckQueue({ clock, reads, host }: AuthzRecheckDeps) {
  let pendingRechecks: (() => void)[] = [];
  let count = 0;
  return {
    /**
     * Calls `recheck` once the local access rules are known to be up to date, or immediately if too
     * many calls are already waiting.
     */
    enqueue(recheck: () => void): void {
      if (count >= UNAUTHORIZED_CALLS_MAX) return recheck();
      count++;
      pendingRechecks.push(recheck);
    },
    get isEmpty(): boolean {
      return pendingRechecks.length === 0;
    },
    /**
     * Starts one linearizable read, after which all waiting authorization rechecks run. Called once
     * per session tick (100 ms).
     */
    tick(): void {
      if (pendingRechecks.length === 0) return;
      const rechecks = pendingRechecks;
      pendingRechecks = [];
      const deliver = (): void => {
        count -= rechecks.length;
        for (const recheck of rechecks) recheck();
      };
      const nowMs = clock.nowMs();
      const memberOptions = {
        identities: [LOCAL_MEMBER_IDENTITY],
        ordered: false,
        openedAtMs: nowMs,
      };
      const internalConnection = new ClientConnection(
        memberOptions,
        { deliver, unsentBytes: () => 0 },
        host,
      );
      reads.add(internalConnection.open(0, nowMs + RECHECK_TIMEOUT_MS, BARRIER_READ), BARRIER_READ);
    },
  };
}

const DEREGISTRATION_HINT =
  'first grant these servers a role with `register`, or accept that they will be deregistered ' +
  '(--force, `allowDeregistrations`)';
const LOCK_HINT =
  'first stop these clients or grant them `read` and `write` there, or accept that their work stops ' +
  '(--force, `allowDeregistrations`)';
const PEER_AUTH_HINT =
  'give all members certificates or a join secret first, or, if their peer ports are on a trusted network, accept the risk ' +
  '(--allow-unauthenticated-peers, `allowUnauthenticatedPeers`)';

/**
 * Detects access rule changes with dangerous side effects. The error lists the consequences, and
 * the caller must repeat the request with explicit confirmation. The receiving member runs this
 * check for every protocol, after its state is up to date. It is not part of applying the change,
 * because peer authentication is a per-member setting that is not in the log.
 */
function checkRuleChangeSafety(
  request: WriteRequest,
  { identities, root }: SessionBinding,
  { state, members }: Pick<AuthzPrecheckDeps, 'state' | 'members'>,
): Failure | undefined {
  const change = decodeRuleChange(request);
  if (change === undefined) return undefined;
  const { tree } = state;
  const { rbac } = tree;
  // An unauthorized caller is denied when the change is applied, and must not learn anything here.
  if (rbac.mode === 'enforce' && !rbac.isAllowed(identities, 'admin', root)) return undefined;
  const { accepts } = request;
  const enablesEnforcement = setsEnforceMode(change) && rbac.mode !== 'enforce';
  const adminDecision = rbac.authorize(identities, 'admin', ROOT);
  if (enablesEnforcement && !adminDecision.isAllowed)
    return notApplied(
      'DENIED',
      `not permitted: ${adminDecision.reason}, and would be locked out once rules are enforced`,
    );
  const warning =
    (enablesEnforcement && !accepts?.unauthenticatedPeers
      ? describeUnauthenticatedPeerPorts(members())
      : undefined) ??
    (accepts?.losses ? undefined : describeLosses(tree.previewRule(root, change)));
  return warning === undefined ? undefined : notApplied('CONFIRMATION_REQUIRED', warning);
}

/**
 * Describes the members whose peer ports may accept unauthenticated joins. Access rules apply only
 * to clients, so a process that can join as a member bypasses them.
 */
function describeUnauthenticatedPeerPorts(members: readonly MemberView[]): string | undefined {
  const joinNames = (views: readonly MemberView[]) =>
    views.map(({ status }) => status.name).join(', ');
  const unreachableMembers = members.filter(({ reachable }) => !reachable);
  const unprotectedMembers = members.filter(
    ({ reachable, status }) => reachable && allowsUnauthenticatedPeers(status.peerAuth),
  );
  const warnings = [
    ...(unprotectedMembers.length > 0
      ? [`these members allow joining without authentication: ${joinNames(unprotectedMembers)}`]
      : []),
    ...(unreachableMembers.length > 0
      ? [
          `these members are unreachable and may allow unauthenticated joins: ${joinNames(unreachableMembers)}`,
        ]
      : []),
  ];
  if (warnings.length === 0) return undefined;
  return `${warnings.join('; ')}. A member has full access, so enforcement was not enabled: ${PEER_AUTH_HINT}`;
}

function describeLosses({ losses, locks }: RulePreview): string | undefined {
  const affectedService = losses.find(isExcessiveLoss);
  if (affectedService === undefined) return describeLostLocks(locks);
  const { service, instances, leaving } = affectedService;
  return `${leaving} of ${instances} instances of ${service} would lose permission to register: ${DEREGISTRATION_HINT}`;
}

function describeLostLocks({ names: [first], count }: RulePreview['locks']): string | undefined {
  if (first === undefined) return undefined;
  const others = count > 1 ? ` and ${count - 1} more` : '';
  return `clients would lose permission to use the lock or group ${first}${others}: ${LOCK_HINT}`;
}

function decodeRuleChange({ kind, body }: WriteRequest): SetRule | RemoveRule | undefined {
  const change = decodeWith(body, (reader) => decodeBody(kind, reader));
  return change?.kind === 'setRule' || change?.kind === 'removeRule' ? change : undefined;
}

function setsEnforceMode(change: SetRule | RemoveRule): boolean {
  return change.kind === 'setRule' && change.rule.kind === 'mode' && change.rule.mode === 'enforce';
}
