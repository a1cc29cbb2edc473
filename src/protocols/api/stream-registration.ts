/**
 * Stream-bound registrations: an instance stays registered for as long as its client keeps a stream
 * open, in any protocol. The member opens and touches a session on the client's behalf, and
 * re-registers in a new session if that one is lost, or once a registration that took over the ID
 * has ended. The registration ends when the client disconnects or the instance is deregistered.
 * `stream-session.ts` has the timeouts of the session.
 */

import { generateCandidateIds, nextCandidateId } from '../../common/catalog/registration-spec.js';
import {
  type CheckInput,
  parseChecks,
  ReportedChecks,
} from '../../common/catalog/reported-checks.js';
import { decodeInstance, instancePath } from '../../common/codec/instance.js';
import { DELIBERATE_REMOVAL_MESSAGES } from '../../common/codec/leave-reason.js';
import type * as wire from '../../common/gen/index.js';
import { RegistrationStatus } from '../../common/gen/index.js';
import { backoffDelayMs, registrationBackoff } from '../../common/lib/backoff.js';
import type { Cancel, Time } from '../../common/lib/environment.js';
import type { CommandBody, Register } from '../../common/model/command.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import type { TreeEvent } from '../../common/model/event.js';
import type { CheckReport } from '../../common/model/health-check.js';
import { NO_INDEX, type Revision } from '../../common/model/id-types.js';
import type { Instance, InstanceSpec } from '../../common/model/instance.js';
import { REQUEST_TIMEOUT_MS_MAX } from '../../common/model/limits.js';
import type { TreeNode } from '../../common/model/node.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import {
  fromStateEnum,
  toInstanceMessage,
  toStateEnum,
} from '../../common/rpc/proto-conversions.js';
import type { Attachment, Delivery, Request } from '../../server/member/member-api.js';
import { chooseDefaultAddress } from './default-address.js';
import { attachIsolated, type CallContext, type CallSink } from './fault-isolation.js';
import type { Principal } from './member-fanout.js';
import { expectOutcome, getRejection, type SuccessDelivery, toWriteRequest } from './operation.js';
import {
  toInstanceSpec,
  toPutCheckCommand,
  toRegisterCommand,
  toRegisteredInstance,
  toUpdateCommand,
} from './registration.js';
import type { SharedTicker } from './shared-ticker.js';
import { StreamSession } from './stream-session.js';

export type UpdateCallback = (result: Revision | RollcallError) => void;

interface StreamRegistrationContext extends CallContext {
  readonly deps: Time & { entropy(count: number): Uint8Array };
  readonly ticker: SharedTicker;
}

export interface RegistrationStream {
  send(message: Outgoing<wire.RegisterStreamResponse>): void;
  /** Ends the stream with an error. Nothing is sent afterwards. */
  fail(error: RollcallError): void;
  unsentBytes(): number;
  /** Returns true while the client seems frozen or cut off. Its session is then not touched. */
  isSilent(): boolean;
}

/**
 * Why a stream registration is closed. `left`: the client deregistered, so its session is closed
 * immediately. `peerClosed`: the client disconnected, so the session expires after its grace
 * period. `local`: this member closed it, so the session expires after its timeout.
 */
type CloseReason = 'left' | 'peerClosed' | 'local';

interface StreamCaller {
  readonly principal: Principal;
  /** HOST:PORT of the client's connection. */
  readonly peer: string;
}

interface RegistrationConfig extends StreamCaller {
  /**
   * The client's latest instance spec, and which holder of the ID the next attempt may replace.
   * `takeover` applies only without a condition: `unlessLive` from the first success on, and `ifFree`
   * while another registration has the ID. It is shared by all attempts.
   */
  readonly desired: {
    spec: InstanceSpec;
    condition: Register['condition'];
    readonly takeover: boolean;
  };
  /** The client's latest check results, shared by all registration attempts. */
  readonly checks: ReportedChecks;
  /** Candidate IDs to try in order. There is only one if the client specified the ID. */
  readonly ids: readonly string[];
  readonly session: StreamSession;
  readonly answersPings: boolean;
}

/** The stream registrations of one member process. */
export class StreamRegistrations {
  readonly #context: StreamRegistrationContext;
  /** Active registrations, by the keys of `toRegistrationKeys`. */
  readonly #byKey = new Map<string, StreamRegistration>();

  constructor(context: StreamRegistrationContext) {
    this.#context = context;
  }

  /**
   * Starts a registration. `address` is the client's source address. An invalid request returns an
   * error before any session is opened.
   */
  open(
    message: wire.RegisterStreamRequest,
    { principal, peer, address }: StreamCaller & { readonly address: string },
    stream: RegistrationStream,
  ): StreamRegistration | RollcallError {
    const { service, deps } = this.#context;
    const defaultAddress = message.address || chooseDefaultAddress(message, address, service);
    if (defaultAddress instanceof RollcallError) return defaultAddress;
    const spec = toInstanceSpec(message, { address: defaultAddress, registeredAt: deps.wallMs() });
    if (spec instanceof RollcallError) return spec;
    const ids = message.id === '' ? generateIds(spec, message) : [spec.id];
    const checks = parseChecks(message.checks);
    if (checks instanceof RollcallError) return checks;
    const config: RegistrationConfig = {
      desired: {
        spec: { ...spec, id: ids[0]! },
        condition: message.ifFree ? 'ifFree' : undefined,
        takeover: message.takeover,
      },
      checks: new ReportedChecks(checks),
      ids,
      principal,
      peer,
      answersPings: message.answersPings,
      session: new StreamSession(this.#context, principal, {
        ...message,
        label: message.label || address,
      }),
    };
    return (
      validateConfig(config) ??
      new StreamRegistration(this.#context, config, { stream, byKey: this.#byKey })
    );
  }

  /**
   * Changes the state of an instance that the same principal has registered through this member.
   */
  setState(
    { service, id, state: stateValue }: wire.SetStateRequest,
    caller: StreamCaller,
    onUpdated: UpdateCallback,
  ) {
    const state = fromStateEnum(stateValue);
    if (state === undefined) return onUpdated(invalidArgument(`unknown state ${stateValue}`));
    const registration = this.#find(caller, { service, id });
    if (registration instanceof RollcallError) return onUpdated(registration);
    registration.update({ state }, onUpdated);
  }

  /** Reports a check of an instance that the same principal has registered through this member. */
  reportCheck(message: wire.ReportCheckRequest, caller: StreamCaller, onUpdated: UpdateCallback) {
    if (message.check === undefined) return onUpdated(invalidArgument('check must be set'));
    const registration = this.#find(caller, message);
    if (registration instanceof RollcallError) return onUpdated(registration);
    registration.reportCheck(message.check, onUpdated);
  }

  /** Deregisters an instance that the same principal has registered through this member. */
  close(message: wire.CloseRegistrationRequest, caller: StreamCaller, onClosed: UpdateCallback) {
    const registration = this.#find(caller, message);
    if (registration instanceof RollcallError) return onClosed(registration);
    registration.deregister(onClosed);
  }

  /** Takes the response to a ping of an instance that the same principal has registered here. */
  answerPing(message: wire.AnswerPingRequest, caller: StreamCaller): RollcallError | undefined {
    const registration = this.#find(caller, message);
    if (registration instanceof RollcallError) return registration;
    registration.answerPing();
    return undefined;
  }

  #find(
    caller: StreamCaller,
    { service, id }: Pick<InstanceSpec, 'service' | 'id'>,
  ): StreamRegistration | RollcallError {
    const [connectionKey, holderKey] = toRegistrationKeys(caller, { service, id });
    const registration = this.#byKey.get(connectionKey) ?? this.#byKey.get(holderKey);
    if (registration !== undefined) return registration;
    const text = `this member has no stream registration of ${service}/${id} for this client: use the same channel as for RegisterStream`;
    return new RollcallError('NO_NODE', text);
  }
}

/**
 * Returns the lookup keys of a stream registration. Both include the client's identities, so that
 * other clients cannot find the registration or tell whether it exists. The first also includes the
 * connection, which distinguishes a replaced registration from its successor.
 */
function toRegistrationKeys(
  { principal, peer }: StreamCaller,
  { service, id }: { readonly service: string; readonly id: string },
): [connectionKey: string, holderKey: string] {
  const key = JSON.stringify([service, id, principal.namespace, ...principal.identities]);
  return [key + peer, key];
}

function generateIds(
  spec: InstanceSpec,
  { hostname, worker }: wire.RegisterStreamRequest,
): readonly string[] {
  const suffix = worker ? `-${worker}` : '';
  return generateCandidateIds(spec, { suffix, ...(hostname && { host: hostname }) });
}

function validateConfig({ desired, session }: RegistrationConfig): RollcallError | undefined {
  const header = { id: 0, seq: 0, timeoutMs: 0 };
  const registerRequest = toWriteRequest(
    toRegisterCommand(desired.spec, { isStatic: false, takeover: desired.takeover }),
    header,
  );
  return registerRequest instanceof RollcallError ? registerRequest : session.validate();
}

export class StreamRegistration {
  readonly #context: StreamRegistrationContext;
  readonly #config: RegistrationConfig;
  readonly #stream: RegistrationStream;
  readonly #byKey: Map<string, StreamRegistration>;
  #keys: readonly string[] = [];
  #attempt: RegistrationAttempt;
  /** Number of consecutive failed attempts, used for the retry backoff. */
  #failures = 0;
  #wasRegistered = false;
  #isClosed = false;
  #cancelRetry: Cancel | undefined;
  readonly #stopQuorumChecks: Cancel;

  constructor(
    context: StreamRegistrationContext,
    config: RegistrationConfig,
    {
      stream,
      byKey,
    }: { readonly stream: RegistrationStream; readonly byKey: Map<string, StreamRegistration> },
  ) {
    this.#context = context;
    this.#config = config;
    this.#stream = stream;
    this.#byKey = byKey;
    if (config.desired.condition === 'ifFree')
      this.#index([toRegistrationKeys(config, config.desired.spec)[0]]);
    this.#stopQuorumChecks = context.ticker.add(config.session.timeoutMs / 4, () =>
      this.#checkQuorum(),
    );
    this.#attempt = this.#startAttempt();
  }

  drained(): void {
    this.#attempt.drained();
  }

  /**
   * Updates the instance. The new fields are retained for the whole registration, even if the
   * session is lost.
   */
  update(fields: Partial<InstanceSpec>, onUpdated: UpdateCallback): void {
    const { desired } = this.#config;
    desired.spec = { ...desired.spec, ...fields };
    this.#attempt.submitUpdate(onUpdated);
  }

  /** Reports a check. Its result is retained for the whole registration, like an update. */
  reportCheck(input: CheckInput, onUpdated: UpdateCallback): void {
    const check = this.#config.checks.record(input);
    if (check instanceof RollcallError) onUpdated(check);
    else this.#attempt.submitCheck(check, onUpdated);
  }

  answerPing(): void {
    this.#attempt.answerPing();
  }

  /** Closes the session and then the stream. After a failure, the registration continues. */
  deregister(onClosed: UpdateCallback): void {
    this.#attempt.submitClose((result) => {
      onClosed(result);
      if (typeof result !== 'number') return;
      this.#stream.fail(new RollcallError('DEREGISTERED', 'the client closed the registration'));
    });
  }

  close(reason: CloseReason): void {
    this.#isClosed = true;
    this.#unindex();
    this.#cancelRetry?.();
    this.#stopQuorumChecks();
    this.#attempt.release(reason);
  }

  /**
   * Ends the stream before the session expires if this member cannot renew it. The other members
   * may have a quorum, and the client cannot know that it must move.
   */
  #checkQuorum(): void {
    const { hasQuorum, ageMs } = this.#context.service.leaderContact();
    if (hasQuorum || ageMs < this.#config.session.timeoutMs / 2) return;
    this.#stopQuorumChecks();
    const text = `this member has had no quorum for ${Math.round(ageMs)} ms: register through another member`;
    this.#stream.fail(new RollcallError('NO_QUORUM', text));
  }

  #startAttempt(): RegistrationAttempt {
    return new RegistrationAttempt(this.#context, this.#config, {
      registered: (instance, revision) => {
        this.#failures = 0;
        this.#wasRegistered = true;
        this.#config.desired.condition = 'unlessLive';
        this.#index(toRegistrationKeys(this.#config, instance));
        this.#sendStatus(instance, revision, RegistrationStatus.REGISTERED);
      },
      replaced: (instance, revision) => {
        this.#config.desired.condition = 'ifFree';
        this.#sendStatus(instance, revision, RegistrationStatus.REPLACED);
        this.#scheduleRetry();
      },
      lost: () => this.#scheduleRetry(),
      pinged: () => this.#stream.send({ ping: true }),
      failed: (error) => {
        if (this.#wasRegistered && error.code === 'QUOTA_EXCEEDED') this.#scheduleRetry();
        else this.#stream.fail(error);
      },
      unsentBytes: () => this.#stream.unsentBytes(),
      isSilent: () => this.#stream.isSilent(),
    });
  }

  #sendStatus(instance: Instance, revision: Revision, status: number): void {
    const state = toStateEnum(instance.state);
    this.#stream.send({ instance: toInstanceMessage(instance), state, revision, status });
  }

  /**
   * Indexes this registration under the ID that it was assigned, so that its client can update it.
   */
  #index(keys: readonly string[]): void {
    this.#unindex();
    this.#keys = keys;
    for (const key of keys) this.#byKey.set(key, this);
  }

  /** Removes this registration from the index, unless a newer one has taken over the key. */
  #unindex(): void {
    for (const key of this.#keys) if (this.#byKey.get(key) === this) this.#byKey.delete(key);
  }

  #scheduleRetry(): void {
    // An attempt reports its end asynchronously, possibly after the stream has closed.
    if (this.#isClosed) return;
    const { deps } = this.#context;
    const randomBelow = (bound: number) => Buffer.from(deps.entropy(4)).readUInt32BE() % bound;
    const backoff = registrationBackoff(this.#config.session.timeoutMs);
    this.#cancelRetry ??= deps.after(
      backoffDelayMs(backoff, this.#failures++, { below: randomBelow }),
      () => {
        this.#cancelRetry = undefined;
        this.#attempt.close();
        this.#attempt = this.#startAttempt();
      },
    );
  }
}

const OPEN_ID = 1;
const REGISTER_ID = 2;
const WATCH_ID = 3;
const CLOSE_ID = 4;
/** Request ID of the first update. Each further update gets the next ID. */
const FIRST_UPDATE_ID = 5;
/** Number of session heartbeats sent per session timeout or grace period, whichever is shorter. */
const TOUCHES_PER_TIMEOUT = 3;
/**
 * Timeout for the requests of a registration attempt. It is the maximum allowed, because retrying a
 * request that is waiting for a leader would only queue a duplicate.
 */
const ATTEMPT_TIMEOUT_MS = REQUEST_TIMEOUT_MS_MAX;

interface AttemptEvents {
  registered(instance: Instance, revision: Revision): void;
  replaced(instance: Instance, revision: Revision): void;
  lost(): void;
  pinged(): void;
  failed(error: RollcallError): void;
  unsentBytes(): number;
  isSilent(): boolean;
}

/**
 * One session of a stream registration: opens the session, registers the instance, watches its
 * node, and touches the session until it is lost or the registration ends. If the registration is
 * rejected or deregistered, the session is closed, because clients that keep retrying
 * would otherwise leak one session each time.
 */
class RegistrationAttempt implements CallSink {
  readonly #config: RegistrationConfig;
  readonly #events: AttemptEvents;
  readonly #attachment: Attachment;
  readonly #context: StreamRegistrationContext;
  #stopTouching: () => void = () => {};
  #touches = 0;
  /** Sequence number of the session's next write, or 0 if no session is open yet. */
  #nextSeq = 0;
  #incarnation: Revision | undefined;
  /** The spec that was last submitted to the catalog. */
  #submittedSpec: InstanceSpec | undefined;
  /** The check results that the register request carried. */
  #submittedChecks: readonly CheckReport[] = [];
  /** The revision of the latest acknowledged write. */
  #revision = NO_INDEX;
  /** Number of candidate IDs that are left to try. */
  #remainingIds: number;
  readonly #pendingUpdates = new Map<number, UpdateCallback>();
  #nextId = FIRST_UPDATE_ID;
  /** True once the client has asked to close the session, whose end is then no loss. */
  #isLeaving = false;
  #isClosed = false;

  constructor(
    context: StreamRegistrationContext,
    config: RegistrationConfig,
    events: AttemptEvents,
  ) {
    this.#config = config;
    this.#events = events;
    this.#context = context;
    this.#remainingIds = config.ids.length - 1;
    this.#attachment = attachIsolated(context, { ...config.principal, ordered: true }, this);
    if (config.answersPings) this.#attachment.submit([{ type: 'optIn', delivery: 'ping' }]);
    this.#attachment.submit([config.session.toOpenRequest(OPEN_ID, ATTEMPT_TIMEOUT_MS)]);
  }

  drained(): void {
    this.#attachment.drained();
  }

  /** Ends the attempt, so that the next one can take over the session. */
  close(): void {
    this.#stop();
    this.#attachment.close('local');
  }

  /** Ends the last attempt, and closes the session or leaves it to expire. */
  release(reason: CloseReason): void {
    if (reason === 'left') this.#closeSession();
    this.#stop();
    const endedBy = reason === 'left' ? 'peerClosed' : reason;
    // Cancel a pending registration at once. It could replace the client's next one.
    if (this.#incarnation === undefined) this.#attachment.close(endedBy);
    this.#config.session.release(this.#attachment, endedBy);
  }

  #stop(): void {
    this.#isClosed = true;
    this.#stopTouching();
    for (const onUpdated of this.#pendingUpdates.values()) onUpdated(createUpdateDeferredError());
    this.#pendingUpdates.clear();
  }

  /** Submits the current desired spec to the catalog. */
  submitUpdate(onUpdated: UpdateCallback): void {
    if (this.#isClosed || this.#incarnation === undefined)
      return onUpdated(createUpdateDeferredError());
    const { spec } = this.#config.desired;
    this.#submittedSpec = spec;
    this.#submit(toUpdateCommand(spec, this.#incarnation), onUpdated);
  }

  /** Submits a check result, unless the catalog has it already. */
  submitCheck(check: CheckReport, onUpdated: UpdateCallback): void {
    if (this.#isClosed || this.#incarnation === undefined)
      return onUpdated(createUpdateDeferredError());
    const { desired, checks } = this.#config;
    if (!checks.unwritten.includes(check)) return onUpdated(this.#revision);
    this.#submit(toPutCheckCommand(desired.spec, check, this.#incarnation), (result) => {
      if (typeof result === 'number') checks.markWritten([check]);
      else if (!result.retryable && result.outcome === 'not-applied') checks.revert(check);
      onUpdated(result);
    });
  }

  answerPing(): void {
    const { service, id } = this.#config.desired.spec;
    this.#submitLater(() => ({ type: 'signals', signals: [{ service, id, kind: 'responsive' }] }));
  }

  /** Closes the session, which deregisters the instance. */
  submitClose(onClosed: UpdateCallback): void {
    if (this.#isClosed || this.#isLeaving || this.#incarnation === undefined) {
      const text = 'the instance is not registered at the moment: cancel its stream instead';
      return onClosed(new RollcallError('UNAVAILABLE', text));
    }
    this.#isLeaving = true;
    this.#submit({ kind: 'closeSession' }, (result) => {
      if (typeof result === 'number') this.#config.session.markClosed();
      else if (!result.retryable && !this.#isClosed) this.#onLost();
      onClosed(result);
    });
  }

  #submit(body: CommandBody, onUpdated: UpdateCallback): void {
    const id = this.#nextId++;
    this.#pendingUpdates.set(id, onUpdated);
    this.#write(id, body);
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) {
      if (this.#isClosed) return;
      this.#handleDelivery(delivery);
    }
  }

  unsentBytes(): number {
    return this.#events.unsentBytes();
  }

  #handleDelivery(delivery: Delivery): void {
    const rejection = getRejection(delivery);
    const onUpdated = 'id' in delivery ? this.#pendingUpdates.get(delivery.id) : undefined;
    if (onUpdated !== undefined)
      return this.#onUpdateResult(delivery as SuccessDelivery, onUpdated);
    if (this.#isLeaving) return;
    if (rejection?.error.code === 'REPLACED') return this.#watchNode('snapshot');
    if (rejection?.error.code === 'ID_IN_USE') {
      const { condition } = this.#config.desired;
      // The holder may be this session, if the response to an earlier attempt was lost.
      if (condition === 'ifFree') return this.#finish(() => this.#events.lost());
      if (this.#remainingIds > 0) return this.#takeNextId();
      if (condition === 'unlessLive') return this.#watchNode('snapshot');
    }
    if (rejection !== undefined) return this.fail(rejection.error);
    switch (delivery.type) {
      case 'outcome':
        return this.#handleOutcome(delivery);
      case 'events':
        for (const event of delivery.batch.events) this.#handleEvent(event);
        return;
      case 'snapshot':
        return this.#handleSnapshot(delivery.nodes[0], delivery.revision);
      case 'ping':
        return this.#events.pinged();
      case 'sessionEnded':
        return delivery.cause === 'revoked'
          ? this.#onDeregistered(DELIBERATE_REMOVAL_MESSAGES.revoke!)
          : this.#onLost();
      default:
        return;
    }
  }

  #handleOutcome(delivery: Delivery & { readonly type: 'outcome' }): void {
    const { revision } = delivery;
    if (delivery.id === OPEN_ID)
      return this.#onSessionOpened(expectOutcome(delivery, 'attached').lastSeq);
    if (delivery.id !== REGISTER_ID) return;
    const registerOutcome = expectOutcome(delivery, 'registered');
    this.#incarnation = registerOutcome.stat.incarnation;
    this.#revision = revision;
    const submittedSpec = this.#submittedSpec!;
    const { checks } = this.#config;
    checks.markWritten(this.#submittedChecks);
    const extension = { checks: this.#submittedChecks };
    const instance = toRegisteredInstance(submittedSpec, { extension }, registerOutcome);
    this.#events.registered(instance, revision);
    this.#watchNode(revision);
    if (this.#config.desired.spec !== submittedSpec) this.submitUpdate(() => undefined);
    for (const check of checks.unwritten) this.submitCheck(check, () => undefined);
  }

  /** Watches the instance's node. After a rejection, its snapshot reports the successor. */
  #watchNode(start: Revision | 'snapshot'): void {
    const { service, id } = this.#submittedSpec!;
    const watch = { id: WATCH_ID, watch: WATCH_ID, timeoutMs: 0, scope: 'node' } as const;
    this.#submitLater(() => ({ type: 'watch', ...watch, path: instancePath(service, id), start }));
  }

  #onSessionOpened(lastSeq: number): void {
    const { timeoutMs, graceMs } = this.#config.session;
    this.#config.session.markOpened();
    this.#nextSeq = lastSeq + 1;
    this.#register();
    const expiryMs = graceMs > 0 ? Math.min(timeoutMs, graceMs) : timeoutMs;
    this.#stopTouching = this.#context.ticker.add(expiryMs / TOUCHES_PER_TIMEOUT, () => {
      if (this.#events.isSilent()) return;
      this.#attachment.submit([{ type: 'touch', number: ++this.#touches }]);
    });
  }

  #register(): void {
    const { desired } = this.#config;
    this.#submittedSpec = desired.spec;
    const checks = this.#config.checks.all;
    this.#submittedChecks = checks;
    const { condition } = desired;
    this.#write(
      REGISTER_ID,
      toRegisterCommand(desired.spec, {
        isStatic: false,
        takeover: desired.takeover && condition === undefined,
        condition,
        checks,
      }),
    );
  }

  /**
   * Retries the registration with the next candidate instance ID, because another instance already
   * uses the generated one.
   */
  #takeNextId(): void {
    const { desired, ids } = this.#config;
    this.#remainingIds--;
    desired.spec = { ...desired.spec, id: nextCandidateId(desired.spec.id, ids) };
    this.#register();
  }

  /**
   * Reports the result of an instance update to the caller. A retryable rejection leaves a gap in
   * the session's sequence numbers, which only reconnecting to the session can resolve, so the
   * registration is then restarted.
   */
  #onUpdateResult(delivery: SuccessDelivery, onUpdated: UpdateCallback): void {
    this.#pendingUpdates.delete(delivery.id);
    const error = getRejection(delivery)?.error;
    if (error === undefined) this.#revision = delivery.revision;
    onUpdated(error ?? delivery.revision);
    if (error?.retryable === true) this.#onLost();
  }

  /**
   * Submits a write in the registration's session. Its sequence number is assigned only when it is
   * actually sent, so that an unsent write leaves no gap.
   */
  #write(id: number, body: CommandBody): void {
    this.#submitLater(() => {
      const header = { id, seq: this.#nextSeq++, timeoutMs: ATTEMPT_TIMEOUT_MS };
      return toWriteRequest(body, header) as Request;
    });
  }

  /**
   * Submits a request asynchronously, because the member's API must not be called from inside one
   * of its own callbacks.
   */
  #submitLater(request: () => Request): void {
    this.#context.deps.defer(() => {
      if (!this.#isClosed) this.#attachment.submit([request()]);
    });
  }

  #handleEvent(event: TreeEvent): void {
    if (this.#isClosed) return;
    if (event.type === 'deleted') return this.#onNodeDeleted(event);
    this.#onNodeChanged(event, event.revision);
  }

  #handleSnapshot(node: TreeNode | undefined, revision: Revision): void {
    if (node === undefined) this.#onLost();
    else this.#onNodeChanged(node, revision);
  }

  #onNodeChanged(node: TreeNode, revision: Revision): void {
    const instance = decodeInstance(node);
    if (instance === undefined) return;
    if (instance.incarnation === this.#incarnation)
      return this.#events.registered(instance, revision);
    this.#isClosed = true;
    this.#events.replaced(instance, revision);
  }

  /**
   * Handles the deletion of the instance's node. The instance is registered again if its session
   * was lost, but not if it was deregistered deliberately.
   */
  #onNodeDeleted({ cause }: TreeEvent): void {
    const reason = DELIBERATE_REMOVAL_MESSAGES[cause];
    if (reason === undefined) this.#onLost();
    else this.#onDeregistered(reason);
  }

  #onDeregistered(reason: string): void {
    const error = new RollcallError('DEREGISTERED', `the instance was deregistered: ${reason}`);
    this.#finish(() => this.#events.failed(error));
  }

  fail(error: RollcallError): void {
    if (error.retryable || error.code === 'SESSION_EXPIRED') return this.#onLost();
    this.#finish(() => this.#events.failed(error));
  }

  /**
   * Ends this registration attempt without a retry and closes its session. Closing is deferred,
   * because the member's API must not be called from inside one of its own callbacks.
   */
  #finish(notify: () => void): void {
    this.#isClosed = true;
    this.#context.deps.defer(() => {
      this.#closeSession();
      notify();
    });
  }

  #closeSession(): void {
    const header = { id: CLOSE_ID, seq: this.#nextSeq, timeoutMs: 0 };
    const closeRequest = toWriteRequest({ kind: 'closeSession' }, header) as Request;
    if (header.seq === 0) return;
    this.#attachment.submit([closeRequest]);
    this.#config.session.markClosed();
  }

  #onLost(): void {
    this.#isClosed = true;
    this.#events.lost();
  }
}

function createUpdateDeferredError(): RollcallError {
  const text =
    'the instance is not registered at the moment: the update is saved and will be applied when it re-registers';
  return new RollcallError('UNAVAILABLE', text, { outcome: 'unknown' });
}
