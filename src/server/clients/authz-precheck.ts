/**
 * Changes that this member judges before they are in the log: large ones that the rules refuse, which would cost every member's disk, and
 * those of the rules themselves. The state here may be behind what was acknowledged to somebody a moment ago. So a mark of a few bytes
 * goes into the log in the place of the change; once it is applied the change is judged again. What its client sends after the change waits meanwhile.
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
/** Without a quorum no mark is applied. Then the change goes into the log whole, where the rules decide. */
const PATIENCE_MS = 1_000;

export class SecondAsking {
  readonly #ports: SecondAskingPorts;
  /** Whose mark was applied, or not in time. */
  readonly #marked = new WeakMap<Request, 'applied' | 'late'>();
  /** By their connection: what came after a change that waits. */
  readonly #later = new Map<ClientConnection, Request[]>();
  /** Of all changes that wait. */
  bytes = 0;

  constructor(ports: SecondAskingPorts) {
    this.#ports = ports;
  }

  /** True: it waits behind a change of its connection, and comes again. */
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
    const text = 'too much waits on this connection for the rules of access: try again in a moment';
    connection.refuse(request.id, notApplied('OVERLOADED', text));
    return true;
  }

  /** What speaks against a change of the rules; 'waiting': it comes again when the state here is certain. */
  harm(connection: ClientConnection, request: WriteRequest): Failure | 'waiting' | undefined {
    if (request.kind !== 'setRule' && request.kind !== 'removeRule') return undefined;
    if (this.#marked.has(request)) return harmOf(request, connection.speaker, this.#ports);
    this.#wait(connection, request);
    return 'waiting';
  }

  /** Why the rules refuse this change; 'waiting': it comes again when that is certain. */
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

  /** Asked first: where nothing is enforced, no body is decoded for it. A namespace is closed to some in any case. */
  #mayBeRefused({ namespace, identities }: Sender): boolean {
    const { tree } = this.#ports.state;
    return (
      tree.rights.mode === 'enforce' ||
      tree.closedProblem(rootOf(namespace), identities) !== undefined
    );
  }

  /** It comes again, once all that was under way before it is applied here, or that takes too long. */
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

/** A request of the member itself that changes nothing: once it is applied, all that was in the log before it is. */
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

/** Without a quorum nothing is certain: then what is known here decides. Clients leave a member that is silent for 450 ms. */
const JUDGEMENT_MS = 200;
/** Answered when this member has applied all that was acknowledged by now. */
export const CERTAIN_READ: ReadRequest = {
  type: 'read',
  id: 0,
  timeoutMs: 0,
  consistency: 'linearizable',
  query: { type: 'stat', path: ROOT },
  minRevision: asRevision(0),
};

/**
 * The rules here may be behind a grant that was acknowledged at another member a moment ago. So whoever would be refused for want of
 * it waits until this member has applied all that was acknowledged by then, and is judged once more. All who wait share one
 * read on each session tick: however many strangers come, they cost no more than that.
 */
export function createCertainty({ clock, reads, host }: CertaintyPorts) {
  let waiting: (() => void)[] = [];
  let count = 0;
  return {
    /** Calls `judge` once, later; at once where too many wait already. */
    ask(judge: () => void): void {
      if (count >= STRANGERS_CALLS_MAX) return judge();
      count++;
      waiting.push(judge);
    },
    /** Once per session tick. */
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

/** Of a service's instances: more than this may be more than the others can carry. */
const LOSSES_SHARE_MAX = 0.3;

const KEEP_SERVERS =
  'give their servers a role with `register` first, or accept that they leave the roll (--yes, `allowDeregistrations`)';
const CLOSE_PORTS =
  'give all members certificates or a join secret first, or, where the network keeps strangers from their peer ports, accept it ' +
  '(--allow-unauthenticated-peers, `allowUnauthenticatedPeers`)';

/**
 * Changes of the rules of access that do harm which whoever asks may not know of: he is told what, and asks again with a word that
 * he accepts it. The member that takes the request looks, whatever the door, and only once it knows all that was acknowledged. It is no
 * condition of the change itself: what members want at their own ports is a setting of each, and stands in no log.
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
  // He is refused when it is applied, and learns nothing here.
  if (rights.mode === 'enforce' && !rights.may(identities, 'admin', root)) return undefined;
  const { accepts } = request;
  const isClosing = enforces(change) && rights.mode !== 'enforce';
  const own = rights.judge(identities, 'admin', ROOT);
  if (isClosing && !own.isAllowed)
    return notApplied('DENIED', `not permitted: ${own.reason}, and would be refused from then on`);
  const harm =
    (isClosing && !accepts?.strangersAsMembers ? describeOpenPorts(members()) : undefined) ??
    (accepts?.losses ? undefined : describeLosses(tree.previewRule(root, change)));
  return harm === undefined ? undefined : notApplied('CONFIRMATION_REQUIRED', harm);
}

/** Rules hold for clients. A member is trusted wholly, so whoever may join as one stands above them. */
function describeOpenPorts(members: readonly MemberView[]): string | undefined {
  const nameAll = (some: readonly MemberView[]) => some.map(({ status }) => status.name).join(', ');
  const silent = members.filter(({ reachable }) => !reachable);
  const open = members.filter(
    ({ reachable, status }) => reachable && isOpenToStrangers(status.peerAuth),
  );
  const problems = [
    ...(open.length > 0
      ? [`these members let anybody join without a proof: ${nameAll(open)}`]
      : []),
    ...(silent.length > 0 ? [`these do not answer, and may do so too: ${nameAll(silent)}`] : []),
  ];
  if (problems.length === 0) return undefined;
  return `${problems.join('; ')}. Who has joined may do everything, so no rule is enforced yet: ${CLOSE_PORTS}`;
}

function describeLosses(losses: readonly ServiceLoss[]): string | undefined {
  const worst = losses.find(({ instances, leaving }) => leaving > LOSSES_SHARE_MAX * instances);
  if (worst === undefined) return undefined;
  const { service, instances, leaving } = worst;
  return `${leaving} of ${instances} instances of ${service} may not register any more: ${KEEP_SERVERS}`;
}

function changeIn({ kind, body }: WriteRequest): SetRule | RemoveRule | undefined {
  const change = decodeWith(body, (reader) => decodeBody(kind, reader));
  return change?.kind === 'setRule' || change?.kind === 'removeRule' ? change : undefined;
}

function enforces(change: SetRule | RemoveRule): boolean {
  return change.kind === 'setRule' && change.rule.kind === 'mode' && change.rule.mode === 'enforce';
}
