/**
 * Stream-bound registrations: an instance stays registered for as long as its client keeps a stream
 * open, in any protocol. The member opens and touches a session on the client's behalf, and
 * re-registers in a new session if that one is lost. The registration ends when the client
 * disconnects, another registration takes over the ID, or the instance is deregistered.
 */

import { createHash } from 'node:crypto';
import { chosenIds, idAfter } from '../catalog/spec.js';
import { decodeInstance, instanceAt, instancePath } from '../codec/instance.js';
import { DECISIONS } from '../codec/leave-reason.js';
import type * as wire from '../gen/index.js';
import { RegistrationStatus } from '../gen/index.js';
import { delayMs, registrationBackoff } from '../lib/backoff.js';
import type { Cancel, Time } from '../lib/environment.js';
import type { CommandBody } from '../model/command.js';
import { invalid, RollcallError } from '../model/errors.js';
import type { TreeEvent } from '../model/event.js';
import type { Revision } from '../model/ids.js';
import type { Instance, InstanceSpec } from '../model/instance.js';
import {
  REQUEST_TIMEOUT_MS_MAX,
  SESSION_GRACE_MS_DEFAULT,
  SESSION_TIMEOUT_MS_DEFAULT,
} from '../model/limits.js';
import type { TreeNode } from '../model/node.js';
import { instanceMessage, stateFrom, stateNumber } from '../rpc/convert.js';
import type { Outgoing } from '../rpc/message-types.js';
import type { Attachment, Delivery, Request } from '../server/service.js';
import { attachContained, type CallContext, type CallSink } from './fault-isolation.js';
import type { Party } from './member-fanout.js';
import { type Answered, outcomeOf, refusalIn, writeRequest } from './operation.js';
import { instanceSpec, placeOf, registerBody, updateTo } from './registration.js';
import type { Pulse } from './shared-ticker.js';

export type Changed = (result: Revision | RollcallError) => void;

interface HoldContext extends CallContext {
  readonly ports: Time & { entropy(count: number): Uint8Array };
  readonly pulse: Pulse;
}

export interface HoldTeller {
  tell(message: Outgoing<wire.RegisterStreamResponse>): void;
  /** Ends the stream with an error. Nothing is sent afterwards. */
  fail(error: RollcallError): void;
  unsentBytes(): number;
}

/**
 * Why a stream registration is closed. With `left` the client has deregistered, so the session is
 * closed immediately, or expires after its grace period if that fails. Otherwise the session
 * expires after its grace period or timeout.
 */
type HoldEnd = 'left' | 'peerClosed' | 'local';

interface Terms {
  /** The client's latest instance spec, shared by all registration attempts. */
  readonly said: { spec: InstanceSpec };
  /** Candidate IDs to try in order. There is only one if the client specified the ID. */
  readonly ids: readonly string[];
  readonly takeover: boolean;
  /**
   * Shared by all attempts, so that attempts that waited for a leader end up in the same session.
   */
  readonly secretHash: Uint8Array;
  readonly timeoutMs: number;
  readonly graceMs: number;
  readonly party: Party;
  readonly label: string;
}

/** The stream registrations of one member process. */
export class Holds {
  readonly #context: HoldContext;
  /** Active registrations, keyed by service, instance ID and principal. */
  readonly #held = new Map<string, Hold>();

  constructor(context: HoldContext) {
    this.#context = context;
  }

  /**
   * Starts a registration. `address` is the client's source address. An invalid request returns an
   * error before any session is opened.
   */
  begin(
    message: wire.RegisterStreamRequest,
    { party, address }: { readonly party: Party; readonly address: string },
    teller: HoldTeller,
  ): Hold | RollcallError {
    const { service, ports } = this.#context;
    const place = placeOf(address, service);
    const spec = instanceSpec(message, { address: place, registeredAt: ports.wallMs() });
    if (spec instanceof RollcallError) return spec;
    const terms = {
      said: { spec },
      ids: message.id === '' ? chosenIds(spec) : [spec.id],
      party,
      label: message.label || address,
      takeover: message.takeover,
      secretHash: createHash('sha256').update(ports.entropy(32)).digest(),
      timeoutMs: message.sessionTimeoutMs || SESSION_TIMEOUT_MS_DEFAULT,
      graceMs: message.graceMs ?? SESSION_GRACE_MS_DEFAULT,
    };
    return termsProblem(terms) ?? new Hold(this.#context, terms, { teller, held: this.#held });
  }

  /**
   * Changes the state of an instance that the same principal has registered through this member.
   */
  setState({ service, id, state: number }: wire.SetStateRequest, party: Party, changed: Changed) {
    const state = stateFrom(number);
    if (state === undefined) return changed(invalid(`unknown state ${number}`));
    const hold = this.#held.get(keyOf(party, { service, id }));
    if (hold !== undefined) return hold.change({ state }, changed);
    const text = `this member has no stream registration of ${service}/${id} for this client: use the same channel as for RegisterStream`;
    changed(new RollcallError('NO_NODE', text));
  }
}

/**
 * The key includes the principal, so another principal cannot tell whether the registration exists.
 */
function keyOf(
  { identities, namespace }: Party,
  { service, id }: { readonly service: string; readonly id: string },
): string {
  return JSON.stringify([service, id, namespace, ...identities]);
}

function termsProblem({ said, takeover, ...session }: Terms): RollcallError | undefined {
  const frame = { id: 0, seq: 0, timeoutMs: 0 };
  const register = writeRequest(registerBody(said.spec, { isStatic: false, takeover }), frame);
  if (register instanceof RollcallError) return register;
  const { secretHash, timeoutMs, graceMs, label } = session;
  const body = { kind: 'openSession', secretHash, timeoutMs, graceMs, label } as const;
  const open = writeRequest(body, frame);
  return open instanceof RollcallError ? open : undefined;
}

export class Hold {
  readonly #context: HoldContext;
  readonly #terms: Terms;
  readonly #teller: HoldTeller;
  readonly #held: Map<string, Hold>;
  #key = '';
  #attempt: Attempt;
  /** Number of consecutive failed attempts, used for the retry backoff. */
  #failures = 0;
  #again: Cancel | undefined;

  constructor(
    context: HoldContext,
    terms: Terms,
    { teller, held }: { readonly teller: HoldTeller; readonly held: Map<string, Hold> },
  ) {
    this.#context = context;
    this.#terms = terms;
    this.#teller = teller;
    this.#held = held;
    this.#attempt = this.#begin();
  }

  drained(): void {
    this.#attempt.drained();
  }

  /**
   * Updates the instance. The new fields are retained for the whole registration, even if the
   * session is lost.
   */
  change(said: Partial<InstanceSpec>, changed: Changed): void {
    const { said: now } = this.#terms;
    now.spec = { ...now.spec, ...said };
    this.#attempt.tell(changed);
  }

  close(reason: HoldEnd): void {
    this.#forget();
    this.#again?.();
    this.#attempt.close(reason);
  }

  #begin(): Attempt {
    return new Attempt(this.#context, this.#terms, {
      show: (instance, revision) => {
        this.#failures = 0;
        this.#know(instance);
        this.#show(instance, revision, RegistrationStatus.REGISTERED);
      },
      replaced: (instance, revision) => {
        this.#show(instance, revision, RegistrationStatus.REPLACED);
        this.#teller.fail(new RollcallError('REPLACED', 'another registration took over the ID'));
      },
      lost: () => this.#beginAgain(),
      failed: (error) => this.#teller.fail(error),
      unsentBytes: () => this.#teller.unsentBytes(),
    });
  }

  #show(instance: Instance, revision: Revision, status: number): void {
    const state = stateNumber(instance.state);
    this.#teller.tell({ instance: instanceMessage(instance), state, revision, status });
  }

  /**
   * Indexes this registration under the ID that it was assigned, so that its client can update it.
   */
  #know(instance: Instance): void {
    const key = keyOf(this.#terms.party, instance);
    if (key === this.#key) return;
    this.#forget();
    this.#key = key;
    this.#held.set(key, this);
  }

  /** Removes this registration from the index, unless a newer one has taken over the key. */
  #forget(): void {
    if (this.#held.get(this.#key) === this) this.#held.delete(this.#key);
  }

  #beginAgain(): void {
    const { ports } = this.#context;
    const below = (bound: number) => Buffer.from(ports.entropy(4)).readUInt32BE() % bound;
    const backoff = registrationBackoff(this.#terms.timeoutMs);
    this.#again ??= ports.after(delayMs(backoff, this.#failures++, { below }), () => {
      this.#again = undefined;
      this.#attempt.close('local');
      this.#attempt = this.#begin();
    });
  }
}

const OPEN_ID = 1;
const REGISTER_ID = 2;
const WATCH_ID = 3;
const CLOSE_ID = 4;
/** Request ID of the first update. Each further update gets the next ID. */
const CHANGE_ID = 5;
/** Number of touches per session timeout or grace period, whichever is shorter. */
const TOUCHES = 3;
/**
 * Use the longest request timeout: retrying a request that waits for a leader would only queue a
 * duplicate.
 */
const PATIENCE_MS = REQUEST_TIMEOUT_MS_MAX;

interface AttemptEvents {
  show(instance: Instance, revision: Revision): void;
  replaced(instance: Instance, revision: Revision): void;
  lost(): void;
  failed(error: RollcallError): void;
  unsentBytes(): number;
}

/**
 * One session of a stream registration: opens the session, registers the instance, watches its
 * node, and touches the session until it is lost or the registration ends. If the registration is
 * rejected, replaced or deregistered, the session is closed, because clients that keep retrying
 * would otherwise leak one session each time.
 */
class Attempt implements CallSink {
  readonly #terms: Terms;
  readonly #events: AttemptEvents;
  readonly #attachment: Attachment;
  readonly #context: HoldContext;
  #stopTouching: () => void = () => {};
  #touches = 0;
  /** Sequence number of the session's next write, or 0 if no session is open yet. */
  #nextSeq = 0;
  #incarnation: Revision | undefined;
  /** The spec that was last submitted to the catalog. */
  #told: InstanceSpec | undefined;
  /** Number of candidate IDs that are left to try. */
  #otherIds: number;
  readonly #changes = new Map<number, Changed>();
  #nextId = CHANGE_ID;
  #isOver = false;

  constructor(context: HoldContext, terms: Terms, events: AttemptEvents) {
    this.#terms = terms;
    this.#events = events;
    this.#context = context;
    this.#otherIds = terms.ids.length - 1;
    const { party, secretHash, timeoutMs, graceMs, label } = terms;
    this.#attachment = attachContained(context, { ...party, ordered: true }, this);
    const open = { type: 'openSession', id: OPEN_ID, timeoutMs: PATIENCE_MS } as const;
    const session = { secretHash, timeoutMsWanted: timeoutMs, graceMs, label };
    this.#attachment.submit([{ ...open, ...session }]);
  }

  drained(): void {
    this.#attachment.drained();
  }

  close(reason: HoldEnd): void {
    if (reason === 'left') this.#closeSession();
    this.#isOver = true;
    this.#stopTouching();
    this.#attachment.close(reason === 'left' ? 'peerClosed' : reason);
    for (const changed of this.#changes.values()) changed(keptError());
    this.#changes.clear();
  }

  /** Submits the current desired spec to the catalog. */
  tell(changed: Changed): void {
    if (this.#isOver || this.#incarnation === undefined) return changed(keptError());
    const { spec } = this.#terms.said;
    this.#told = spec;
    const id = this.#nextId++;
    this.#changes.set(id, changed);
    this.#write(id, updateTo(spec, this.#incarnation));
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) {
      if (this.#isOver) return;
      this.#take(delivery);
    }
  }

  unsentBytes(): number {
    return this.#events.unsentBytes();
  }

  #take(delivery: Delivery): void {
    const refusal = refusalIn(delivery);
    const changed = 'id' in delivery ? this.#changes.get(delivery.id) : undefined;
    if (changed !== undefined) return this.#changed(delivery as Answered, changed);
    if (refusal?.error.code === 'ID_IN_USE' && this.#otherIds > 0) return this.#takeNextId();
    if (refusal !== undefined) return this.fail(refusal.error);
    switch (delivery.type) {
      case 'outcome':
        return this.#outcome(delivery);
      case 'events':
        for (const event of delivery.batch.events) this.#event(event);
        return;
      case 'snapshot':
        return this.#snapshot(delivery.nodes[0], delivery.revision);
      case 'sessionEnded':
        return delivery.cause === 'revoked' ? this.#removed(DECISIONS.revoke!) : this.#lost();
      default:
        return;
    }
  }

  #outcome(delivery: Delivery & { readonly type: 'outcome' }): void {
    const { revision } = delivery;
    if (delivery.id === OPEN_ID) return this.#opened(outcomeOf(delivery, 'attached').lastSeq);
    if (delivery.id !== REGISTER_ID) return;
    const registered = outcomeOf(delivery, 'registered');
    this.#incarnation = registered.stat.incarnation;
    const told = this.#told!;
    this.#events.show(instanceAt(told, registered), revision);
    const watch = { id: WATCH_ID, watch: WATCH_ID, timeoutMs: 0, scope: 'node' } as const;
    const path = instancePath(told.service, told.id);
    this.#submitLater(() => ({ type: 'watch', ...watch, path, start: revision }));
    if (this.#terms.said.spec !== told) this.tell(() => undefined);
  }

  #opened(lastSeq: number): void {
    const { timeoutMs, graceMs } = this.#terms;
    this.#nextSeq = lastSeq + 1;
    this.#register();
    const within = graceMs > 0 ? Math.min(timeoutMs, graceMs) : timeoutMs;
    this.#stopTouching = this.#context.pulse.add(within / TOUCHES, () =>
      this.#attachment.submit([{ type: 'touch', number: ++this.#touches }]),
    );
  }

  #register(): void {
    const { said, takeover } = this.#terms;
    this.#told = said.spec;
    this.#write(REGISTER_ID, registerBody(said.spec, { isStatic: false, takeover }));
  }

  /** Registers with the next candidate ID, because another server holds the generated one. */
  #takeNextId(): void {
    const { said, ids } = this.#terms;
    this.#otherIds--;
    said.spec = { ...said.spec, id: idAfter(said.spec.id, ids) };
    this.#register();
  }

  /**
   * Completes an update. A retryable rejection leaves a gap in the session's sequence numbers,
   * which only a new attachment can resolve, so the attempt is restarted.
   */
  #changed(delivery: Answered, changed: Changed): void {
    this.#changes.delete(delivery.id);
    const error = refusalIn(delivery)?.error;
    changed(error ?? delivery.revision);
    if (error?.retryable === true) this.#lost();
  }

  /**
   * Assigns the sequence number only when the write is sent, so that an unsent write leaves no gap.
   */
  #write(id: number, body: CommandBody): void {
    this.#submitLater(() => {
      const frame = { id, seq: this.#nextSeq++, timeoutMs: PATIENCE_MS };
      return writeRequest(body, frame) as Request;
    });
  }

  /** Defers the request, because a delivery sink must not re-enter the service. */
  #submitLater(request: () => Request): void {
    this.#context.ports.defer(() => {
      if (!this.#isOver) this.#attachment.submit([request()]);
    });
  }

  #event(event: TreeEvent): void {
    if (this.#isOver) return;
    if (event.type === 'deleted') return this.#gone(event);
    this.#seen(event, event.revision);
  }

  #snapshot(node: TreeNode | undefined, revision: Revision): void {
    if (node === undefined) this.#lost();
    else this.#seen(node, revision);
  }

  #seen(node: TreeNode, revision: Revision): void {
    const instance = decodeInstance(node);
    if (instance === undefined) return;
    if (instance.incarnation === this.#incarnation) return this.#events.show(instance, revision);
    this.#finish(() => this.#events.replaced(instance, revision));
  }

  /**
   * If the node was deleted with its session, the instance is registered again. If it was removed
   * deliberately, it is not.
   */
  #gone({ cause }: TreeEvent): void {
    const decision = DECISIONS[cause];
    if (decision === undefined) this.#lost();
    else this.#removed(decision);
  }

  #removed(decision: string): void {
    const error = new RollcallError('DEREGISTERED', `the instance was deregistered: ${decision}`);
    this.#finish(() => this.#events.failed(error));
  }

  fail(error: RollcallError): void {
    if (error.retryable || error.code === 'SESSION_EXPIRED') return this.#lost();
    this.#finish(() => this.#events.failed(error));
  }

  /**
   * Ends the attempt permanently and closes its session. The work is deferred, because a delivery
   * sink must not re-enter the service.
   */
  #finish(tell: () => void): void {
    this.#isOver = true;
    this.#context.ports.defer(() => {
      this.#closeSession();
      tell();
    });
  }

  #closeSession(): void {
    const frame = { id: CLOSE_ID, seq: this.#nextSeq, timeoutMs: 0 };
    const close = writeRequest({ kind: 'closeSession' }, frame) as Request;
    if (frame.seq > 0) this.#attachment.submit([close]);
  }

  #lost(): void {
    this.#isOver = true;
    this.#events.lost();
  }
}

function keptError(): RollcallError {
  const text =
    'the instance is not registered at the moment: the update is saved and will be applied when it re-registers';
  return new RollcallError('UNAVAILABLE', text, { outcome: 'unknown' });
}
