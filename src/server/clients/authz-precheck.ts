/**
 * Authorization precheck for writes before they enter the Raft log. It covers large writes that
 * would be denied, which would waste every member's disk, and changes to the access rules. The
 * local RBAC state may be stale, so a small no-op barrier is proposed in place of the write, and
 * the write is checked again once the barrier is applied. Later requests on the same connection
 * wait meanwhile.
 */

import { decodeWith } from '../../codec/byte-buffer.js';
import { decodeBody, encodeBody } from '../../codec/command.js';
import type { Clock } from '../../lib/environment.js';
import { MEMBER_ITSELF } from '../../model/access.js';
import type { Envelope, RemoveRule, SetRule } from '../../model/command.js';
import { asRevision, NO_SESSION } from '../../model/ids.js';
import {
  ATTACHMENT_REQUESTS_MAX,
  PENDING_BYTES_MAX,
  REFUSED_BYTES_MIN,
  STRANGERS_CALLS_MAX,
} from '../../model/limits.js';
import { rootOf } from '../../model/namespace.js';
import type { Refused } from '../../model/outcome.js';
import { ROOT } from '../../model/path.js';
import { isOpenToStrangers } from '../../model/peer-messages.js';
import type { ServiceLoss } from '../../state/rbac/revocation.js';
import type { State } from '../../state/state-machine.js';
import type {
  Delivery,
  Failure,
  MemberView,
  ReadRequest,
  Request,
  WriteRequest,
} from '../service.js';
import {
  ClientConnection,
  type ConnectionHost,
  notApplied,
  type Slot,
  type Speaker,
} from './connection.js';
import type { Reads } from './reads.js';

type Sender = Omit<Envelope, 'origin'>;

interface SecondAskingPorts {
  readonly state: State;
  readonly clock: Clock;
  readonly changes: Changes;
  readonly host: ConnectionHost;
  members(): readonly MemberView[];
}

interface Changes {
  add(sender: Sender, body: Uint8Array, slot: Slot): void;
}

const MARK: Sender = {
  kind: 'skip',
  session: NO_SESSION,
  epoch: 0,
  seq: 0,
  ackedSeq: 0,
  identities: [],
};
/**
 * How long to wait for the barrier, which cannot be applied without a quorum. After that, the write
 * is proposed as is and authorized when it is applied.
 */
const PATIENCE_MS = 1_000;

export class SecondAsking {
  readonly #ports: SecondAskingPorts;
  /** The requests whose barrier was applied or timed out. */
  readonly #marked = new WeakMap<Request, 'applied' | 'late'>();
  /** For each connection, the requests queued behind a write that is waiting for its barrier. */
  readonly #later = new Map<ClientConnection, Request[]>();
  /** Total size of all waiting writes, in bytes. */
  bytes = 0;

  constructor(ports: SecondAskingPorts) {
    this.#ports = ports;
  }

  /**
   * Returns true if an earlier write of the connection is waiting for its barrier. The request is
   * then queued and resubmitted later, or rejected if the queue is full.
   */
  takes(connection: ClientConnection, request: Request): boolean {
    if (this.#later.size === 0 || request.type === 'touch') return false;
    const later = this.#later.get(connection);
    if (later === undefined) return false;
    if (later.length < ATTACHMENT_REQUESTS_MAX && this.bytes < PENDING_BYTES_MAX) {
      later.push(request);
      this.bytes += bytesOf(request);
      return true;
    }
    if (!('id' in request)) return false;
    const text = 'too many requests on this connection are waiting for an authorization check: try again shortly';
    connection.refuse(request.id, notApplied('OVERLOADED', text));
    return true;
  }

  /**
   * Checks whether a change to the access rules is safe. Returns 'waiting' if the request will be
   * resubmitted once the local state is up to date.
   */
  harm(connection: ClientConnection, request: WriteRequest): Failure | 'waiting' | undefined {
    if (request.kind !== 'setRule' && request.kind !== 'removeRule') return undefined;
    if (this.#marked.has(request)) return harmOf(request, connection.speaker, this.#ports);
    this.#wait(connection, request);
    return 'waiting';
  }

  /**
   * Returns the denial if the access rules reject this write. Returns 'waiting' if the request will
   * be resubmitted once the local state is up to date.
   */
  refusal(
    connection: ClientConnection,
    request: WriteRequest,
    sender: Sender,
  ): Refused | 'waiting' | undefined {
    if (request.body.length < REFUSED_BYTES_MIN || !this.#mayBeRefused(sender)) return undefined;
    const marked = this.#marked.get(request);
    const body = decodeWith(request.body, (reader) => decodeBody(request.kind, reader));
    if (marked === 'late' || body === undefined) return undefined;
    const refusal = this.#ports.state.tree.denial(body, sender);
    if (refusal === undefined || marked === 'applied') return refusal;
    this.#wait(connection, request);
    return 'waiting';
  }

  /**
   * Cheap first check that avoids decoding the body when rules are not enforced. A namespace can
   * deny some clients in any mode.
   */
  #mayBeRefused({ namespace, identities }: Sender): boolean {
    const { tree } = this.#ports.state;
    return (
      tree.rights.mode === 'enforce' ||
      tree.closedProblem(rootOf(namespace), identities) !== undefined
    );
  }

  /** Proposes a barrier, and resubmits the request when the barrier is applied or times out. */
  #wait(connection: ClientConnection, request: WriteRequest): void {
    const { changes, clock, host } = this.#ports;
    const waiting: Request[] = [];
    this.bytes += bytesOf(request);
    if (connection.ordered) this.#later.set(connection, waiting);
    const deliver = ([answer]: readonly Delivery[]): void => {
      this.#marked.set(request, answer?.type === 'outcome' ? 'applied' : 'late');
      this.#later.delete(connection);
      for (const each of [request, ...waiting]) {
        this.bytes -= bytesOf(each);
        if (!connection.isClosed) host.handle(connection, each);
      }
    };
    addMark(changes, host, { deliver, untilMs: clock.nowMs() + PATIENCE_MS });
  }
}

interface MarkReader {
  deliver(answer: readonly Delivery[]): void;
  readonly untilMs: number;
}

/**
 * Proposes a no-op entry on behalf of the member. Once it is applied, all earlier log entries have
 * been applied too.
 */
export function addMark(
  changes: Changes,
  host: ConnectionHost,
  { deliver, untilMs }: MarkReader,
): void {
  const nobody = { identities: [], ordered: false, openedAtMs: 0 };
  const own = new ClientConnection(nobody, { deliver, unsentBytes: () => 0 }, host);
  changes.add(MARK, encodeBody({ kind: 'skip' }), own.open(0, untilMs));
}

function bytesOf(request: Request): number {
  return request.type === 'write' ? request.body.length : 0;
}

interface CertaintyPorts extends Pick<SecondAskingPorts, 'clock' | 'host'> {
  readonly reads: Reads;
}

/**
 * Timeout of the barrier read, which needs a quorum. After that, the local state decides. It is
 * short because clients abandon a member that does not respond for 450 ms.
 */
const JUDGEMENT_MS = 200;
/**
 * A linearizable read that completes once this member has applied every write acknowledged before
 * it started.
 */
export const CERTAIN_READ: ReadRequest = {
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
export function createCertainty({ clock, reads, host }: CertaintyPorts) {
  let waiting: (() => void)[] = [];
  let count = 0;
  return {
    /**
     * Calls `recheck` once, after the next barrier read, or immediately if too many calls are
     * already waiting.
     */
    ask(judge: () => void): void {
      if (count >= STRANGERS_CALLS_MAX) return judge();
      count++;
      waiting.push(judge);
    },
    /** Starts one barrier read for all waiting rechecks. Called once per session tick. */
    tick(): void {
      if (waiting.length === 0) return;
      const judges = waiting;
      waiting = [];
      const deliver = (): void => {
        count -= judges.length;
        for (const judge of judges) judge();
      };
      const nowMs = clock.nowMs();
      const itself = { identities: [MEMBER_ITSELF], ordered: false, openedAtMs: nowMs };
      const own = new ClientConnection(itself, { deliver, unsentBytes: () => 0 }, host);
      reads.add(own.open(0, nowMs + JUDGEMENT_MS, CERTAIN_READ), CERTAIN_READ);
    },
  };
}

/**
 * A rule change needs confirmation if it deregisters more than this fraction of a service's
 * instances, because the rest might be overloaded.
 */
const LOSSES_SHARE_MAX = 0.3;

const KEEP_SERVERS =
  'first grant these servers a role with `register`, or accept that they will be deregistered ' + '(--yes, `allowDeregistrations`)';
const CLOSE_PORTS =
  'give all members certificates or a join secret first, or, where the network keeps strangers from their peer ports, accept it ' +
  '(--allow-unauthenticated-peers, `allowUnauthenticatedPeers`)';

/**
 * Detects access rule changes with dangerous side effects. The caller is told the consequences and
 * must repeat the request with explicit confirmation. The receiving member runs this check for
 * every protocol, after its state is up to date. It is not part of applying the change, because
 * peer authentication is a per-member setting that is not in the log.
 */
function harmOf(
  request: WriteRequest,
  { identities, root }: Speaker,
  { state, members }: Pick<SecondAskingPorts, 'state' | 'members'>,
): Failure | undefined {
  const change = changeIn(request);
  if (change === undefined) return undefined;
  const { tree } = state;
  const { rights } = tree;
  // An unauthorized caller is denied when the change is applied, and must not learn anything here.
  if (rights.mode === 'enforce' && !rights.may(identities, 'admin', root)) return undefined;
  const { accepts } = request;
  const isClosing = enforces(change) && rights.mode !== 'enforce';
  const own = rights.judge(identities, 'admin', ROOT);
  if (isClosing && !own.isAllowed)
    return notApplied('DENIED', `not permitted: ${own.reason}, and would be locked out once rules are enforced`);
  const harm =
    (isClosing && !accepts?.strangersAsMembers ? describeOpenPorts(members()) : undefined) ??
    (accepts?.losses ? undefined : describeLosses(tree.previewRule(root, change)));
  return harm === undefined ? undefined : notApplied('CONFIRMATION_REQUIRED', harm);
}

/**
 * Describes the members whose peer ports may accept unauthenticated joins. Access rules apply only
 * to clients, so a process that can join as a member bypasses them.
 */
function describeOpenPorts(members: readonly MemberView[]): string | undefined {
  const nameAll = (some: readonly MemberView[]) => some.map(({ status }) => status.name).join(', ');
  const silent = members.filter(({ reachable }) => !reachable);
  const open = members.filter(
    ({ reachable, status }) => reachable && isOpenToStrangers(status.peerAuth),
  );
  const problems = [
    ...(open.length > 0
      ? [`these members allow joining without authentication: ${nameAll(open)}`]
      : []),
    ...(silent.length > 0 ? [`these members are unreachable and may allow unauthenticated joins: ${nameAll(silent)}`] : []),
  ];
  if (problems.length === 0) return undefined;
  return `${problems.join('; ')}. A member has full access, so enforcement was not enabled: ${CLOSE_PORTS}`;
}

function describeLosses(losses: readonly ServiceLoss[]): string | undefined {
  const worst = losses.find(({ instances, leaving }) => leaving > LOSSES_SHARE_MAX * instances);
  if (worst === undefined) return undefined;
  const { service, instances, leaving } = worst;
  return `${leaving} of ${instances} instances of ${service} would lose permission to register: ${KEEP_SERVERS}`;
}

function changeIn({ kind, body }: WriteRequest): SetRule | RemoveRule | undefined {
  const change = decodeWith(body, (reader) => decodeBody(kind, reader));
  return change?.kind === 'setRule' || change?.kind === 'removeRule' ? change : undefined;
}

function enforces(change: SetRule | RemoveRule): boolean {
  return change.kind === 'setRule' && change.rule.kind === 'mode' && change.rule.mode === 'enforce';
}
