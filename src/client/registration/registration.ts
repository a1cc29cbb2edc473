/**
 * Keeps one instance registered, by reconciling toward its desired state. After a lost session it
 * opens a new one and re-registers. A takeover or removal by another client is reported and final.
 * An update that cannot be written in time is kept and sent with the next registration, and its
 * caller gets outcome `unknown`. A rejected update is reverted.
 */
import { instanceUrl } from '../../codec/instance.js';
import { delayMs, registrationBackoff } from '../../lib/backoff.js';
import type { Random, Time } from '../../lib/environment.js';
import { pause } from '../../lib/time/timeout.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import type { Instance, InstanceSpec, InstanceState } from '../../model/instance.js';
import { DRAIN_WAIT_MS_MIN } from '../../model/limits.js';
import type { Connection } from '../core/connection.js';
import { EndSignal } from '../core/context.js';
import { sharedLimit, underLimit } from '../core/deadline.js';
import { LockedOut } from '../core/log.js';
import { StateCell } from '../core/observable.js';
import { closed, unless, withOutcome } from '../core/operation.js';
import { checkOptions, checkWhole } from '../core/validate.js';
import { planDeregister, planUpdate, type Registered } from '../discovery/catalog.js';
import type * as api from '../types.js';
import type { ChosenAddress } from './address/detect.js';
import {
  Claim,
  type ClaimTerms,
  isPassing,
  LEAVE_MS_MAX,
  MOOT,
  patched,
  takenBack,
} from './id-claim.js';
import { OwnNode } from './node-watch.js';

export interface RegistrationHost {
  readonly time: Time;
  readonly random: Random;
  /** Acquires the connection whose session owns the instance. */
  take(): Connection;
  leave(connection: Connection): Promise<void>;
  ended(registration: ServiceRegistration): void;
  /** Returns true if no member is currently reachable. */
  isCutOff(): boolean;
  readonly log: api.ClientLogger;
  /**
   * Generated instance IDs to try in order. If this is unset or has one entry, the caller specified
   * the ID.
   */
  readonly ids?: readonly string[] | undefined;
  /** The auto-detected address, or undefined if the caller specified the address. */
  readonly chosen?: ChosenAddress | undefined;
}

/** Default timeout of an update, including any wait for re-registration. */
const WRITE_MS_DEFAULT = 5_000;
type Ending = 'REPLACED' | 'DEREGISTERED' | 'FAILED' | 'CLOSED';

export class ServiceRegistration implements api.Registration {
  readonly service: string;
  readonly #host: RegistrationHost;
  readonly #states = new StateCell<api.RegistrationState>('REGISTERING');
  readonly #ending = new EndSignal();
  readonly #claim: Claim;
  readonly #lockedOut: LockedOut;
  #chosen: ChosenAddress | undefined;
  #connection: Connection;
  #registered: Registered | undefined;
  /** Epoch of the cluster that the instance is registered in. */
  #history = '';
  #node: OwnNode | undefined;
  #listeners: Disposable[] = [];
  #reason: RollcallError | undefined;
  #failures = 0;
  /** Number of updates whose callers are still waiting. */
  #changing = 0;
  /** How long clients need to be notified of a drain, as last reported by the cluster. */
  drainWaitMs = DRAIN_WAIT_MS_MIN;
  #isClosing = false;
  #ended: Promise<void> = Promise.resolve();

  constructor(host: RegistrationHost, spec: InstanceSpec, terms: ClaimTerms) {
    this.#host = host;
    const { time, ids } = host;
    this.#claim = new Claim({ time, ids, over: this.#ending.signal }, spec, terms);
    this.#lockedOut = new LockedOut(host.log, { service: spec.service, id: spec.id });
    this.#chosen = host.chosen;
    this.service = spec.service;
    this.#connection = host.take();
  }

  get id(): string {
    return this.#claim.spec.id;
  }

  get url(): string {
    return instanceUrl(this.#claim.spec);
  }

  get error(): RollcallError | undefined {
    return this.#lockedOut.problem;
  }

  get state(): api.RegistrationState {
    return this.#states.value;
  }

  get instance(): Instance {
    const registered = this.#registered;
    if (registered === undefined) throw new RollcallError('NO_INSTANCE', 'not registered yet');
    return registered.instance;
  }

  get revision(): number {
    return this.#registered?.revision ?? 0;
  }

  get reason(): RollcallError | undefined {
    return this.#reason;
  }

  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  states(options: { readonly signal?: AbortSignal | undefined } = {}) {
    checkOptions('states', options);
    return this.#states.reader(options.signal);
  }

  /**
   * Performs the initial registration. Unlike later attempts, a failure is thrown to the caller.
   */
  async start(options: api.CallOptions): Promise<this> {
    try {
      this.#onRegistered(await this.#claim.ask(this.#connection, options));
    } catch (error) {
      const failure = this.#isClosing ? closed() : asRollcallError(error);
      // Clean up in the background, so that the caller does not have to wait for it.
      void this.#end('FAILED', failure);
      throw failure;
    }
    if (this.#isOver) throw closed();
    return this;
  }

  /**
   * Updates the instance. An update that cannot be written in time is kept and sent with the next
   * registration.
   */
  async set(patch: api.InstancePatch, options: api.CallOptions = {}): Promise<Instance> {
    // An explicit address turns off automatic address detection.
    if (patch?.address !== undefined) this.#chosen = undefined;
    return this.#change(patch, options);
  }

  setState(state: InstanceState, options?: api.CallOptions): Promise<Instance> {
    return this.set({ state }, options);
  }

  async drain(options: { readonly waitMs?: number | undefined } = {}): Promise<void> {
    checkOptions('drain', options);
    checkWhole('waitMs', options.waitMs);
    if (this.#isOver) return;
    await this.announceDrain(options.waitMs);
    await this.close();
  }

  /**
   * Sets the instance to DRAINING and waits for clients to be notified. It waits only briefly if
   * the cluster is unreachable.
   */
  async announceDrain(waitMs?: number): Promise<void> {
    const patienceMs = Math.min(waitMs ?? DRAIN_WAIT_MS_MIN, LEAVE_MS_MAX);
    const timeoutMs = this.#host.isCutOff() ? patienceMs : LEAVE_MS_MAX;
    try {
      await this.setState('DRAINING', { timeoutMs });
    } catch (error) {
      if (!isRollcallError(error)) throw error;
      // The cluster is unreachable, so skip the drain wait. The session expires on its own.
      if (!this.#isOver) return;
      // The instance was deregistered in the meantime. Clients still need time to be notified of
      // that.
    }
    await pause(this.#host.time, waitMs ?? this.drainWaitMs);
  }

  /**
   * Deregisters the instance. Rejects if a static instance could not be removed, in which case this
   * registration stays open.
   */
  async close(): Promise<void> {
    if (this.#isOver) return this.#ended;
    this.#isClosing = true;
    this.#stopListening();
    try {
      await this.#remove();
    } catch (error) {
      // An ephemeral instance is removed with its session. A static one would stay registered
      // unnoticed, so report the error.
      if (this.#claim.terms.static && !this.#isOver) {
        this.#isClosing = false;
        this.#follow();
        throw error;
      }
    }
    await this.#end('CLOSED');
  }

  async #remove(): Promise<void> {
    const connection = this.#connection;
    if (this.#registered === undefined || this.#claim.mayStand || connection.end !== undefined)
      return;
    const { service, id } = this;
    const { incarnation } = this.#registered.instance;
    const plan = planDeregister({ service, id, incarnation, inSession: true });
    const options = this.#claim.terms.static ? {} : { timeoutMs: LEAVE_MS_MAX };
    // Ignore errors that mean that the instance is already gone or replaced.
    await connection.call(plan, options).catch(unless('NO_NODE', 'REPLACED'));
  }

  /**
   * Called when the client closes. A static instance stays registered, unless its registration was
   * never confirmed to the caller.
   */
  async letGo(): Promise<void> {
    if (this.#claim.terms.static) await this.#end('CLOSED');
    else await this.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  describe(): api.RegistrationDescription {
    const { service, id, state, url, reason } = this;
    const addressReason = this.#chosen?.why ?? 'it was set explicitly';
    return { service, id, state, url, addressReason, reason: reason?.message };
  }

  get #isOver(): boolean {
    return this.#ending.signal.aborted;
  }

  async #change(patch: api.InstancePatch, options: api.CallOptions): Promise<Instance> {
    const claim = this.#claim;
    const former = claim.spec;
    claim.spec = patched(former, patch);
    this.#changing++;
    try {
      return await this.#tell(options);
    } catch (error) {
      if (!isRollcallError(error) || this.#isOver) throw error;
      const isKept = isPassing(error);
      if (!isKept && error.outcome === 'not-applied')
        claim.spec = takenBack(claim.spec, patch, former);
      throw isKept || this.state === 'REGISTERING' ? withOutcome(error, 'unknown') : error;
    } finally {
      this.#changing--;
    }
  }

  /**
   * Writes the desired spec to the catalog. If the session is lost, waits for re-registration until
   * the caller's deadline.
   */
  async #tell({ timeoutMs = WRITE_MS_DEFAULT, signal }: api.CallOptions): Promise<Instance> {
    const { takeMs } = sharedLimit(timeoutMs, () => this.#host.time.nowMs());
    for (;;) {
      const instance = await this.#untilRegistered({ timeoutMs: takeMs(), signal });
      // The re-registration has already written the desired spec.
      if (this.#claim.told === this.#claim.spec) return instance;
      try {
        return await this.#write(instance, { timeoutMs: takeMs(), signal });
      } catch (error) {
        if (!isRollcallError(error)) throw error;
        if (!this.#isHeld(instance) && MOOT.has(error.code) && !this.#isOver) continue;
        if (error.code === 'REPLACED') await this.#end('REPLACED', error);
        throw error;
      }
    }
  }

  async #write(instance: Instance, options: api.CallOptions): Promise<Instance> {
    const { spec } = this.#claim;
    const plan = planUpdate(spec, instance.incarnation);
    const { revision, drainWaitMs } = await this.#connection.call(plan, options);
    this.drainWaitMs = drainWaitMs || DRAIN_WAIT_MS_MIN;
    this.#claim.told = spec;
    const updated = { ...instance, ...spec, url: instanceUrl(spec), revision } as Instance;
    this.#onWritten({ instance: updated, revision });
    return updated;
  }

  /**
   * Returns true if this incarnation is still registered as far as is known, meaning that its
   * session was not lost.
   */
  #isHeld({ incarnation }: Instance): boolean {
    return this.state !== 'REGISTERING' && this.#registered?.instance.incarnation === incarnation;
  }

  async #untilRegistered({ timeoutMs, signal }: api.CallOptions): Promise<Instance> {
    const isDone = (state: api.RegistrationState): boolean => state !== 'REGISTERING';
    const limits = { time: this.#host.time, timeoutMs, signal };
    const state = await underLimit(limits, (limit) => this.#states.until(isDone, limit));
    if (this.#isOver) throw this.#reason ?? closed();
    if (state === undefined) {
      throw new RollcallError('TIMEOUT', 'timed out waiting for the instance to be re-registered');
    }
    return this.instance;
  }

  #onRegistered(registered: Registered): void {
    if (this.#isOver) return;
    this.#registered = registered;
    this.#history = this.#connection.watches.history;
    this.#failures = 0;
    this.#lockedOut.over();
    this.#states.set('REGISTERED');
    this.#follow();
  }

  /**
   * Starts monitoring the instance's node for external changes, its session for loss, and its
   * detected address for changes.
   */
  #follow(): void {
    this.#stopListening();
    const connection = this.#connection;
    if (!this.#claim.terms.static)
      this.#listeners.push(connection.keeper.state.listen(() => this.#onSession()));
    if (this.#chosen !== undefined)
      this.#listeners.push(this.#chosen.follow(() => void this.#settle()));
    const registered = { ...this.#registered!, history: this.#history };
    this.#node = new OwnNode(connection.watches, registered, {
      changed: (registered) => this.#onWritten(registered),
      missing: () => this.#registerAgain(),
      replaced: (reason, by) => this.#replaced(reason, by),
      deregistered: (reason) => void this.#end('DEREGISTERED', reason),
    });
    if (!this.#claim.terms.static) this.#onSession();
  }

  /**
   * Handles a takeover of the ID. It is final if the ID was explicit or the new holder is a restart
   * of this server. Otherwise the next generated ID is tried.
   */
  #replaced(reason: RollcallError, by: Instance | undefined): void {
    const { address, port } = this.#claim.spec;
    const isItself = by?.address === address && by.port === port;
    if (isItself || this.#claim.otherIds === 0) return void this.#end('REPLACED', reason);
    const { service, id } = this;
    this.#claim.takeNextId();
    const fields = { service, id, next: this.id };
    this.#host.log.warn(fields, 'another server took over the instance ID; registering under the next ID');
    this.#states.set('REGISTERING');
    this.#registerAgain();
  }

  #onWritten(registered: Registered): void {
    if (registered.revision >= this.revision) this.#registered = registered;
  }

  #stopListening(): void {
    for (const listener of this.#listeners) listener[Symbol.dispose]();
    this.#listeners = [];
    this.#node?.close();
    this.#node = undefined;
  }

  /** Updates the registration if this host's detected address has changed. */
  async #settle(): Promise<void> {
    const address = await this.#chosen?.look();
    if (address === undefined || this.#chosen === undefined || this.#isOver || this.#isClosing)
      return;
    const former = this.#claim.spec.address;
    if (address === former) return;
    const { service, id } = this;
    const fields = { service, id, address, former };
    this.#host.log.warn(fields, 'the address of this machine changed; updating the registration');
    // Ignore errors. A failed update is retried at the next address check.
    await this.#change({ address }, {}).catch(() => undefined);
  }

  #onSession(): void {
    if (this.#isOver) return;
    const state = this.#connection.keeper.state.value;
    if (state === 'CONNECTED') this.#states.set('REGISTERED');
    else if (state === 'SUSPENDED') this.#states.set('SUSPENDED');
    else this.#registerAgain();
  }

  /**
   * Schedules re-registration with backoff. `attemptMs` is the duration of the failed attempt and
   * counts toward the backoff. While there is no leader an attempt is therefore always pending, and
   * it reclaims the instance as soon as one is elected.
   */
  #registerAgain(attemptMs = 0): void {
    if (this.#isOver || this.#isClosing) return;
    this.#stopListening();
    if (this.#states.value !== 'REGISTERING') {
      const { service, id } = this;
      this.#host.log.warn({ service, id }, 'registration was lost with its session; re-registering');
    }
    this.#states.set('REGISTERING');
    const { time, random } = this.#host;
    const failures = this.#failures++;
    const backoff = registrationBackoff(this.#connection.keeper.timeoutMs);
    const waitMs = failures === 0 ? 0 : delayMs(backoff, failures, random);
    time.after(Math.max(0, waitMs - attemptMs), () => void this.#tryAgain());
  }

  async #tryAgain(): Promise<void> {
    if (this.#isOver || this.#isClosing) return;
    const { time } = this.#host;
    const startMs = time.nowMs();
    try {
      if (this.#connection.end !== undefined) await this.#renewSession();
      const address = await this.#chosen?.look();
      const claim = this.#claim;
      if (address !== undefined && address !== claim.spec.address)
        claim.spec = { ...claim.spec, address };
      this.#onRegistered(await this.#claim.ask(this.#connection, {}));
      // Write any update that was made in the meantime by a caller that is no longer waiting.
      if (claim.told !== claim.spec && this.#changing === 0)
        await this.#tell({}).catch(() => undefined);
    } catch (error) {
      if (this.#isOver) return;
      const failure = asRollcallError(error);
      if (failure.code === 'ID_IN_USE') await this.#end('REPLACED', failure);
      else if (this.#lockedOut.heed(failure) || isPassing(failure))
        this.#registerAgain(time.nowMs() - startMs);
      else await this.#end('FAILED', failure);
    }
  }

  async #renewSession(): Promise<void> {
    const former = this.#connection;
    this.#connection = this.#host.take();
    await this.#host.leave(former);
  }

  #end(ending: Ending, reason?: RollcallError): Promise<void> {
    if (!this.#isOver) this.#ended = this.#endOnce(ending, reason);
    return this.#ended;
  }

  async #endOnce(ending: Ending, reason: RollcallError | undefined): Promise<void> {
    this.#reason = reason;
    const { service, id } = this;
    if (ending !== 'CLOSED') {
      this.#host.log.warn({ service, id, state: ending, error: reason }, 'registration ended');
    }
    this.#stopListening();
    this.#states.close(ending);
    this.#ending.end(reason ?? new RollcallError('CLOSED', 'the registration was closed'));
    const taken = this.#claim.takeBack(this.#connection);
    // Wait for the rollback of a static instance, which would otherwise stay forever. An ephemeral
    // one is removed with its session.
    if (this.#claim.terms.static) await taken;
    this.#host.ended(this);
    await this.#host.leave(this.#connection);
  }
}

function asRollcallError(error: unknown): RollcallError {
  if (isRollcallError(error)) return error;
  return new RollcallError('INTERNAL', String(error), { cause: error });
}
