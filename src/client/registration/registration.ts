/**
 * Keeps one instance registered, by reconciling toward its desired state. One loop makes the first
 * registration, the updates, and the re-registrations after a lost session or a takeover. A removal
 * by another client is reported and final.
 *
 * Invariant: at most one attempt is in progress, and it carries the whole desired state as it is
 * when the attempt starts. A failed attempt is never resent (guarantee C8).
 */
import { isDeepStrictEqual } from 'node:util';
import { instanceUrl } from '../../common/codec/instance.js';
import { EndSignal } from '../../common/lib/async/async-context.js';
import {
  backoffDelayMs,
  equalJitterDelayMs,
  registrationBackoff,
} from '../../common/lib/backoff.js';
import type { Random, Time } from '../../common/lib/environment.js';
import { sleep } from '../../common/lib/time/timeout.js';
import { isRollcallError, RollcallError } from '../../common/model/errors.js';
import { canRecheck } from '../../common/model/health-check.js';
import type { Instance, InstanceState } from '../../common/model/instance.js';
import { DRAIN_WAIT_MS_MIN, SESSION_TIMEOUT_MS_DEFAULT } from '../../common/model/limits.js';
import { isTransient, toRollcallError } from '../../common/model/registration-errors.js';
import type { SignalKind } from '../../common/model/shared-penalty.js';
import type { Connection } from '../core/connection.js';
import { createSharedDeadline, withDeadline } from '../core/deadline.js';
import { abortedError, clientClosedError, waitTimeoutError } from '../core/errors.js';
import { AuthErrorTracker, toTransientLog } from '../core/log.js';
import { ObservableValue } from '../core/observable.js';
import { checkOptions, checkSignal, checkText, checkTimeout } from '../core/validate-arguments.js';
import type { TreeWatch } from '../core/watch.js';
import { planUpdate, type RegisterResult } from '../discovery/catalog-operations.js';
import type * as api from '../types.js';
import type { DetectedAddress } from './address/address-detector.js';
import {
  checkMaintenanceReason,
  type DesiredState,
  type FieldDefaults,
  PLACEHOLDER_ADDRESS,
  parseDesiredInstance,
  toHealthFallback,
  withCheckResult,
  withPatch,
} from './desired-state.js';
import { type ClaimOptions, IdClaim, waitForRollback } from './id-claim.js';
import { type InstanceWrite, rebuildInstance } from './instance-writes.js';
import { DRAIN_WRITE_MS_MAX } from './limits.js';
import { type InstanceNodeListener, InstanceNodeWatch } from './node-watch.js';
import { type Attempt, type Change, PendingChanges } from './pending-changes.js';
import type { GetCallOptions } from './resumable-session.js';

export interface RegistrationDeps {
  readonly time: Time;
  readonly random: Random;
  /** Acquires the connection whose session owns the instance. */
  acquireConnection(): Connection;
  releaseConnection(connection: Connection): Promise<void>;
  shutDown(registration: ServiceRegistration): Promise<void>;
  /** Called as soon as the registration has ended. `onEnded` follows after its cleanup. */
  onEnding(registration: ServiceRegistration): void;
  onEnded(registration: ServiceRegistration): void;
  /** Called when an attempt to register fails after `register` has returned. */
  onBackgroundFailure?(service: string, error: RollcallError): void;
  /** All registrations of the client. */
  readonly registrations: Iterable<ServiceRegistration>;
  /** The last connection error while no member is reachable. */
  readonly disconnectError: ObservableValue<RollcallError | undefined>;
  /** False during a failover, while another member may still respond. */
  readonly haveAllEndpointsFailed: () => boolean;
  readonly log: api.ClientLogger;
  readonly defaults: FieldDefaults;
  /** Supplies the address while the desired state has none. */
  readonly detectedAddress: DetectedAddress;
}

/** The options of the attempts that are made until the instance has been registered. */
type StartOptions = Pick<api.RegisterOptions, 'retry' | 'timeoutMs' | 'signal'>;
type FinalState = 'DEREGISTERED' | 'FAILED' | 'CLOSED';

export class ServiceRegistration implements api.Registration {
  readonly service: string;
  readonly #deps: RegistrationDeps;
  readonly #status = new ObservableValue<api.RegistrationStatus>({
    state: 'REGISTERING',
    error: undefined,
  });
  /** The last annotation `recheckRevision` of the instance, or 0. */
  readonly #recheckRevision = new ObservableValue(0);
  readonly #endSignal = new EndSignal();
  readonly #claim: IdClaim;
  readonly #changes: PendingChanges;
  readonly #authErrors: AuthErrorTracker;
  readonly #ready: Promise<this>;
  #settleReady!: (error?: RollcallError) => void;
  #startOptions: StartOptions = {};
  /** Acquired just before the first register request, which can then open the session too. */
  #connection: Connection | undefined;
  #registered: RegisterResult | undefined;
  /** Epoch of the cluster that the instance is registered in. */
  #clusterEpoch = '';
  /** The last state that the cluster confirmed. Undefined while the instance has to register. */
  #written: DesiredState | undefined;
  /** The last state that the cluster confirmed, and its revision. It outlives a lost session. */
  #accepted: { readonly state: DesiredState; readonly revision: number } | undefined;
  /** The checks that a `CheckMonitor` runs. It reports only changes, so `update` must keep them. */
  readonly #periodicCheckIds = new Set<string>();
  /** True if the catalog may differ from `#written`: after an unknown outcome, or a new address. */
  #mustWrite = false;
  #isReconciling = false;
  /** Ends the backoff that follows the current attempt. */
  #backoffController: AbortController | undefined;
  #failures = 0;
  #attemptError: RollcallError | undefined;
  #nodeWatch: InstanceNodeWatch | undefined;
  #listeners: Disposable[] = [];
  #disconnectListener: Disposable | undefined;
  #addressMonitor: Disposable | undefined;
  /**
   * How long it takes until all clients know that the instance is draining, as last reported by the
   * cluster.
   */
  drainWaitMs = DRAIN_WAIT_MS_MIN;
  #isClosing = false;
  #probe: (() => Promise<unknown>) | undefined;
  #endPromise: Promise<void> = Promise.resolve();

  constructor(deps: RegistrationDeps, desired: DesiredState, claimOptions: ClaimOptions) {
    const { service, id } = claimOptions;
    this.service = service;
    this.#deps = deps;
    this.#claim = new IdClaim(claimOptions);
    this.#changes = new PendingChanges(deps.time, desired, () => deps.disconnectError.value);
    this.#authErrors = new AuthErrorTracker(deps.log, { service, id });
    this.#ready = new Promise((resolve, reject) => {
      this.#settleReady = (error) => (error === undefined ? resolve(this) : reject(error));
    });
  }

  get id(): string {
    return this.#claim.id;
  }

  get url(): string {
    return instanceUrl(this.#toWrite(this.#changes.desired).spec);
  }

  get state(): api.RegistrationState {
    return this.#status.value.state;
  }

  get error(): RollcallError | undefined {
    return this.#isEnded ? undefined : this.#status.value.error;
  }

  get reason(): RollcallError | undefined {
    return this.#isEnded ? this.#status.value.error : undefined;
  }

  get isSynced(): boolean {
    return this.state === 'REGISTERED' && !this.#isReconciling;
  }

  get instance(): Instance {
    const registerResult = this.#registered;
    if (registerResult === undefined) throw new RollcallError('NO_INSTANCE', 'not registered yet');
    return registerResult.instance;
  }

  get revision(): number {
    return this.#registered?.revision ?? 0;
  }

  get signal(): AbortSignal {
    return this.#endSignal.signal;
  }

  states(options: { readonly signal?: AbortSignal | undefined } = {}) {
    checkOptions('states', options);
    return this.#status.iterate(options.signal);
  }

  /** Starts the first attempt, and settles like `ready`. */
  start(options: StartOptions): Promise<this> {
    this.#startOptions = options;
    this.#reconcile();
    return this.#ready;
  }

  async ready(options: api.CallOptions = {}): Promise<this> {
    checkOptions('ready', options);
    const { timeoutMs, signal } = options;
    if (timeoutMs !== undefined) checkTimeout(timeoutMs);
    checkSignal(signal);
    await withDeadline({ time: this.#deps.time, timeoutMs, signal }, (deadlineSignal) =>
      this.#status.waitFor(() => this.#registered !== undefined || this.#isEnded, deadlineSignal),
    );
    if (this.#registered !== undefined || this.#isEnded) return this.#ready;
    if (signal?.aborted === true) throw abortedError(signal);
    const text = 'timed out waiting for the registration';
    throw waitTimeoutError(text, this.#deps.disconnectError.value, this.#attemptError);
  }

  async update(desired: api.DesiredInstance, options?: api.CallOptions): Promise<Instance> {
    const apply = parseDesiredInstance(desired, this.#deps.defaults, this.#periodicCheckIds);
    this.#rewriteIfModified();
    return this.#change({ apply, isKeptIfRejected: true }, options);
  }

  /**
   * Updates the instance. An update that cannot be written in time is kept, and the latest state is
   * written when the cluster is reachable again. A rejected update is reverted.
   */
  set(patch: api.InstancePatch, options?: api.CallOptions): Promise<Instance> {
    this.#rewriteIfModified();
    return this.#change({ apply: (state) => withPatch(state, patch) }, options);
  }

  /** Makes the next change a write, even an unchanged one, if another client has written since. */
  #rewriteIfModified(): void {
    const { instance } = this.#registered ?? {};
    if (instance === undefined) return;
    const nodeRevision = instance.nodeRevision ?? instance.revision;
    this.#mustWrite ||= nodeRevision > this.#accepted!.revision;
  }

  setState(state: InstanceState, options?: api.CallOptions): Promise<Instance> {
    return this.set({ state }, options);
  }

  /** Changes the state from STARTING to UP. Any other state, such as DRAINING, stays. */
  markStarted(options: api.CallOptions): Promise<Instance> {
    const { state } = this.#changes.desired.fields;
    return this.setState(state === 'STARTING' ? 'UP' : state, options);
  }

  reportCheck(
    update: api.CheckUpdate,
    options?: api.CallOptions & { readonly isPeriodic?: true },
  ): Promise<Instance> {
    if (options?.isPeriodic) this.#periodicCheckIds.add(update.id);
    return this.#change({ apply: (state) => withCheckResult(state, update) }, options);
  }

  onRecheck(listener: (revision: number) => void): void {
    this.#recheckRevision.listen(() => listener(this.#recheckRevision.value));
    if (this.#recheckRevision.value > 0) listener(this.#recheckRevision.value);
  }

  onPing(probe: () => Promise<unknown>): void {
    this.#probe = probe;
  }

  answerPing(): void {
    void Promise.resolve(this.#probe?.()).then(() => this.sendSignal('responsive'));
  }

  sendSignal(kind: SignalKind): void {
    this.#connection?.sendSignal({ service: this.service, id: this.id, kind });
  }

  async removeCheck(id: string, options?: api.CallOptions): Promise<Instance> {
    checkText('id', id);
    const apply = (state: DesiredState) => {
      return { ...state, checks: state.checks.filter((check) => check.id !== id) };
    };
    // A rejected removal is not reverted: the next registration omits the check.
    return this.#change({ apply, isKeptIfRejected: true }, options);
  }

  async setMaintenance(reason: string | undefined, options?: api.CallOptions): Promise<Instance> {
    checkMaintenanceReason(reason);
    return this.#change({ apply: (state) => ({ ...state, maintenance: reason }) }, options);
  }

  shutdown(): Promise<void> {
    return this.#deps.shutDown(this);
  }

  async announceDrain(): Promise<RollcallError | undefined> {
    // An instance that is not registered has no callers, and must not appear now.
    if (this.#registered === undefined || this.state === 'REPLACED')
      return void (await this.close());
    if (this.#isEnded && this.state !== 'DEREGISTERED') return undefined;
    const timeoutMs = this.#deps.haveAllEndpointsFailed() ? DRAIN_WAIT_MS_MIN : DRAIN_WRITE_MS_MAX;
    let failure: RollcallError | undefined;
    try {
      await this.setState('DRAINING', { timeoutMs });
    } catch (error) {
      if (!isRollcallError(error)) throw error;
      failure = error;
    }
    // A failed write may have been applied, or the instance removed. Callers must learn of either.
    await sleep(this.#deps.time, this.drainWaitMs);
    return failure;
  }

  /**
   * Deregisters the instance. Rejects if a static instance could not be removed, in which case this
   * registration stays open.
   */
  close(): Promise<void> {
    return this.closeAsLost('');
  }

  async closeAsLost(failure: string): Promise<void> {
    if (this.#isEnded) return this.#endPromise;
    this.#isClosing = true;
    this.#stopListening();
    try {
      await this.#remove(failure);
    } catch (error) {
      // An ephemeral instance is removed with its session. A static one would stay registered
      // unnoticed, so report the error.
      if (this.#claim.options.static && !this.#isEnded) {
        this.#isClosing = false;
        if (this.#written !== undefined) this.#startMonitoring();
        this.#reconcile();
        throw error;
      }
    }
    await this.#end('CLOSED');
  }

  async #remove(failure: string): Promise<void> {
    if (this.#connection === undefined || this.#registered === undefined) return;
    if (this.state !== 'REPLACED')
      await this.#claim.deregister(
        this.#connection,
        this.#registered.instance.incarnation,
        failure,
      );
  }

  /** Ends the registration, but leaves the instance in the catalog. */
  detach(): Promise<void> {
    this.#isClosing = true;
    if (!this.#claim.options.static) this.#claim.mayBeRegistered = false;
    this.#claim.hasInheritedRollback = false;
    return this.#end('CLOSED');
  }

  /**
   * Called when the client closes. A static instance stays registered, unless its registration was
   * never confirmed to the caller.
   */
  async onClientClose(): Promise<void> {
    if (this.#claim.options.static) await this.#end('CLOSED');
    else await this.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  describe(): api.RegistrationDescription {
    const { service, id, state, url, reason } = this;
    const detectedReason = this.#deps.detectedAddress.choice?.reason ?? 'it is not detected yet';
    const addressReason = this.#isAddressDetected ? detectedReason : 'it was set explicitly';
    return { service, id, state, url, addressReason, reason: reason?.message };
  }

  get #isEnded(): boolean {
    return this.#endSignal.signal.aborted;
  }

  get #isAddressDetected(): boolean {
    return this.#changes.desired.fields.address === '';
  }

  /** True if the instance was registered, and has or may have been lost since. */
  get #isLost(): boolean {
    return (
      this.#registered !== undefined && (this.state === 'REGISTERING' || this.state === 'REPLACED')
    );
  }

  get #isWritten(): boolean {
    return !this.#mustWrite && isDeepStrictEqual(this.#changes.desired, this.#written);
  }

  /** A session that may have expired takes no update until the cluster confirms or ends it. */
  get #needsAttempt(): boolean {
    if (this.#isEnded || this.#isClosing) return false;
    return this.#written === undefined || (!this.#isLost && !this.#isWritten);
  }

  #toWrite(state: DesiredState): InstanceWrite {
    const detected = this.#deps.detectedAddress.choice?.address ?? PLACEHOLDER_ADDRESS;
    return this.#claim.toWrite(state, state.fields.address || detected);
  }

  /** Changes the desired state, and waits until the catalog has the change. */
  async #change(change: Change, options: api.CallOptions = {}): Promise<Instance> {
    if (this.#isEnded) throw this.reason ?? clientClosedError();
    const { version } = this.#changes;
    const write = this.#changes.add(change, options);
    if (this.#claim.replacement !== undefined) this.#changes.close(this.#claim.replacement);
    // A call that repeats the desired state keeps the backoff, and so does any call after a lost
    // session, which many clients may have lost together.
    if (this.#changes.version !== version && !this.#isLost) this.#backoffController?.abort();
    this.#reconcile();
    await write;
    return this.instance;
  }

  /** Starts the loop unless it is running. Changes of the same tick share its first attempt. */
  #reconcile(): void {
    if (this.#isReconciling) return;
    this.#isReconciling = true;
    void Promise.resolve().then(() => this.#runAttempts());
  }

  async #runAttempts(): Promise<void> {
    const { time } = this.#deps;
    while (this.#needsAttempt) {
      const startMs = time.nowMs();
      const backoffController = new AbortController();
      this.#backoffController = backoffController;
      const signal = this.#registered === undefined ? this.#startOptions.signal : undefined;
      const abortOptions = { time, timeoutMs: undefined, signal, closeSignal: this.signal };
      if (await withDeadline(abortOptions, (abort) => this.#attempt(abort))) this.#failures = 0;
      else if (this.#needsAttempt)
        await sleep(time, this.#takeBackoffMs(time.nowMs() - startMs), backoffController.signal);
    }
    this.#isReconciling = false;
    // Aborting it would build a stack trace for every registration whenever the session resumes.
    this.#backoffController = undefined;
    if (!this.#isLost && this.#isWritten) this.#onSucceeded(this.#changes.version);
  }

  /**
   * Returns the delay after a failed attempt. For a re-registration, the duration of that attempt
   * (`attemptMs`) is subtracted. During a leader outage, attempts thus follow each other without a
   * gap, and the instance re-registers as soon as a leader is elected.
   */
  #takeBackoffMs(attemptMs: number): number {
    const { random } = this.#deps;
    const timeoutMs = this.#connection?.sessionManager.timeoutMs || SESSION_TIMEOUT_MS_DEFAULT;
    const backoff = registrationBackoff(timeoutMs);
    if (!this.#isLost) return equalJitterDelayMs(backoff, this.#failures++, random);
    return Math.max(0, backoffDelayMs(backoff, ++this.#failures, random) - attemptMs);
  }

  /** Writes the desired state once, and returns whether that succeeded. */
  async #attempt(signal: AbortSignal): Promise<boolean> {
    const written = this.#written;
    let attempt = this.#changes.createAttempt();
    const getOptions = this.#createAttemptOptions(signal);
    try {
      if (this.#isAddressDetected) await this.#detectAddress(getOptions);
      // The desired state may have changed during the detection.
      attempt = this.#changes.createAttempt();
      const { desired, version } = attempt;
      // An update cannot change the protocol data.
      if (written !== undefined && isDeepStrictEqual(desired.protocolData, written.protocolData))
        await this.#update(desired, getOptions());
      else await this.#register(desired, getOptions);
      this.#onSucceeded(version);
      return true;
    } catch (cause) {
      if (this.#isEnded || this.#isClosing) return false;
      const error = toRollcallError(cause);
      if (written === undefined) await this.#onRegisterFailed(error, attempt, getOptions);
      else await this.#onUpdateFailed(error, attempt);
      return false;
    }
  }

  /** Returns the options for the requests of one attempt, which share one deadline. */
  #createAttemptOptions(signal: AbortSignal): GetCallOptions {
    const firstTimeoutMs =
      this.#registered === undefined ? this.#startOptions.timeoutMs : undefined;
    const timeoutMs = this.#written === undefined ? firstTimeoutMs : this.#changes.timeoutMs;
    const nowMs = () => this.#deps.time.nowMs();
    const deadline = timeoutMs === undefined ? undefined : createSharedDeadline(timeoutMs, nowMs);
    return () => ({ timeoutMs: deadline?.nextTimeoutMs(), signal });
  }

  async #detectAddress(getOptions: GetCallOptions): Promise<void> {
    const { detectedAddress } = this.#deps;
    if (detectedAddress.choice === undefined) await detectedAddress.detect(getOptions());
    else if (this.#written === undefined) await detectedAddress.refresh();
  }

  async #register(desired: DesiredState, getOptions: GetCallOptions): Promise<void> {
    if (this.#isEnded || this.#isClosing) throw clientClosedError();
    // The watch would report the new incarnation as a takeover by another client.
    this.#stopListening();
    const previous = this.#connection;
    const isUsable = previous !== undefined && previous.endError === undefined;
    const connection = isUsable ? previous : this.#deps.acquireConnection();
    this.#connection = connection;
    if (previous !== undefined && !isUsable) void this.#deps.releaseConnection(previous);
    // An earlier attempt with an unknown outcome must not be mistaken for the successor.
    if (this.#claim.isWaitingForId) {
      await this.#claim.rollBack(connection, () => this.#findOtherClaim());
      if (this.#isEnded || this.#isClosing) throw clientClosedError();
    }
    const write = this.#toWrite(desired);
    const isSessionShared = connection.sessionManager.id !== undefined;
    try {
      const { watch, ...registerResult } = await this.#claim.register(
        connection,
        write,
        getOptions,
      );
      if (this.#isEnded) return void watch?.close();
      this.#registered = registerResult;
      this.#clusterEpoch = connection.watches.clusterEpoch;
      this.#written = desired;
      this.#accepted = { state: desired, revision: registerResult.revision };
      this.#mustWrite = false;
      this.#onRegistered(watch);
    } catch (error) {
      // A client learns only when it reconnects that the session of earlier registrations expired.
      const hasExpired = isSessionShared && isRollcallError(connection.endError, 'SESSION_EXPIRED');
      if (hasExpired && this.#registered === undefined)
        return this.#register(this.#changes.desired, getOptions);
      if (this.#written === undefined || this.#isEnded) throw error;
      // The earlier incarnation is still valid only if the request was certainly not applied.
      if (this.#claim.mayBeRegistered) this.#onLost();
      else this.#startMonitoring();
      throw error;
    }
  }

  async #update(desired: DesiredState, options: api.CallOptions): Promise<void> {
    const write = this.#toWrite(desired);
    const plan = planUpdate(write.spec, write, this.instance.incarnation);
    const mustWrite = this.#mustWrite;
    this.#mustWrite = false;
    try {
      const { revision, drainWaitMs } = await this.#connection!.call(plan, options);
      this.drainWaitMs = drainWaitMs || DRAIN_WAIT_MS_MIN;
      if (this.#written !== undefined) this.#written = desired;
      this.#accepted = { state: desired, revision };
      // The node's watch may have delivered the change already, with the leader's timestamp.
      if (revision <= this.revision) return;
      const time = this.#deps.time.wallMs();
      this.#onWritten({
        instance: rebuildInstance(this.instance, write, { revision, time }),
        revision,
      });
    } catch (error) {
      this.#mustWrite ||= mustWrite || toRollcallError(error).outcome === 'unknown';
      throw error;
    }
  }

  #onSucceeded(version: number): void {
    this.#authErrors.clear();
    this.#attemptError = undefined;
    this.#publish();
    this.#monitorAddress();
    this.#changes.resolve(version);
  }

  async #onRegisterFailed(
    error: RollcallError,
    attempt: Attempt,
    getOptions: GetCallOptions,
  ): Promise<void> {
    const { retry } = this.#startOptions;
    const isFirst = this.#registered === undefined;
    const mayWait = !isFirst || this.#claim.replacement !== undefined;
    if (error.code === 'REPLACED' || (mayWait && error.code === 'ID_IN_USE'))
      return this.#awaitFreeId(error);
    if (!isFirst || retry !== undefined) this.#deps.onBackgroundFailure?.(this.service, error);
    // A permission that the instance once had may have been revoked by mistake.
    const isRetried = isFirst
      ? retry !== undefined && isTransient(error)
      : isTransient(error) || error.code === 'DENIED';
    if (isRetried) return this.#reportFailure(error, attempt);
    // New fields that the cluster rejects must not keep a live instance out of the catalog.
    const fallback =
      this.#accepted && toHealthFallback(attempt.desired, this.#accepted.state, error);
    if (fallback !== undefined && !isDeepStrictEqual(fallback, attempt.desired))
      return this.#register(fallback, getOptions).then(
        () => this.#reportFailure(error, attempt, fallback),
        (cause: unknown) => {
          if (this.#isEnded || this.#isClosing) return;
          const fallbackAttempt = { ...attempt, desired: fallback };
          return this.#onRegisterFailed(toRollcallError(cause), fallbackAttempt, getOptions);
        },
      );
    const awaitsRoom = !isFirst && error.code === 'QUOTA_EXCEEDED';
    if (retry === 'always' || awaitsRoom) this.#reportFailure(error, attempt);
    // The cleanup runs in the background, so that the caller does not have to wait for it.
    else void this.#end('FAILED', error);
  }

  async #onUpdateFailed(error: RollcallError, attempt: Attempt): Promise<void> {
    const { desired } = attempt;
    const written = this.#written;
    // The next registration carries the changes, so their callers keep waiting.
    if (written === undefined || this.#isLost) return;
    if (error.code === 'REPLACED') return this.#awaitFreeId(error);
    if (isTransient(error)) return this.#reportFailure(error, attempt);
    const fallback = toHealthFallback(desired, written, error);
    // A failure is ignored, because the next attempt carries the same results.
    if (!isDeepStrictEqual(fallback, written) && !isDeepStrictEqual(fallback, desired))
      await this.#update(fallback, { timeoutMs: this.#changes.timeoutMs }).catch(() => undefined);
    this.#reportFailure(error, attempt, this.#mustWrite ? undefined : this.#written);
  }

  /** Passes an attempt's error to the calls that waited for it, or else to the state stream. */
  #reportFailure(error: RollcallError, attempt: Attempt, written?: DesiredState): void {
    this.#authErrors.recordIfAuthError(error);
    if (!this.#isLost && this.#changes.reject(attempt, error, written)) return;
    this.#attemptError = error;
    this.#publish();
  }

  /** Notifies the state stream, unless the state and the text of the error are unchanged. */
  #publish(state = this.state): void {
    // Before the first registration, a failed connection may still be followed by a successful one
    // within the same attempt.
    const disconnectError = this.#registered && this.#deps.disconnectError.value;
    const error = disconnectError ?? this.#attemptError;
    if (state !== this.state || error?.message !== this.error?.message)
      this.#status.set({ state, error });
  }

  #onRegistered(watch: TreeWatch | undefined): void {
    this.#attemptError = undefined;
    this.#disconnectListener ??= this.#deps.disconnectError.listen(() => this.#publish());
    this.#publish('REGISTERED');
    this.#startMonitoring(watch);
    this.#settleReady();
  }

  /** Starts monitoring the instance's node for external changes, and its session for loss. */
  #startMonitoring(watch?: TreeWatch): void {
    this.#stopListening();
    const connection = this.#connection!;
    const { state, mayHaveExpired } = connection.sessionManager;
    const onSessionState = (): void => this.#onSessionState();
    if (!this.#claim.options.static)
      this.#listeners.push(state.listen(onSessionState), mayHaveExpired.listen(onSessionState));
    const registerResult = { ...this.#registered!, clusterEpoch: this.#clusterEpoch };
    const listener: InstanceNodeListener = {
      onChanged: (registerResult) => this.#onNodeChanged(registerResult),
      onMissing: () => this.#onLost(),
      onReplaced: (reason, replacingInstance) => this.#onReplaced(reason, replacingInstance),
      onDeregistered: (reason) => void this.#end('DEREGISTERED', reason),
    };
    this.#nodeWatch = new InstanceNodeWatch(connection.watches, registerResult, listener, watch);
    if (!this.#claim.options.static) this.#onSessionState();
  }

  /**
   * Handles another registration taking over the instance ID. This one waits for the ID if it was
   * explicit, or if the new one has the same address and port (a restart of this server). Otherwise
   * it re-registers under the next generated ID.
   */
  #onReplaced(reason: RollcallError, replacingInstance: Instance | undefined): void {
    const { address, port } = this.#toWrite(this.#changes.desired).spec;
    const isSameServer = replacingInstance?.address === address && replacingInstance.port === port;
    if (isSameServer || this.#claim.alternativeIdCount === 0) return this.#awaitFreeId(reason);
    const { service, id } = this;
    this.#claim.takeNextId();
    const fields = { service, id, next: this.id };
    toTransientLog(this.#deps.log).warn(
      fields,
      'another server took over the instance ID; registering under the next ID',
    );
    this.#publish('REGISTERING');
    this.#onLost();
  }

  /**
   * Retries with backoff until the ID is free. The successor may be a second start by mistake, which
   * fails to bind its port and leaves again. Changes are kept, and their calls fail at once.
   */
  #awaitFreeId(reason: RollcallError): void {
    const { service, id } = this;
    if (this.state !== 'REPLACED')
      this.#deps.log.warn(
        { service, id, error: reason },
        'registration was replaced; waiting for its ID',
      );
    this.#stopListening();
    this.#written = undefined;
    this.#claim.replacement ??= reason;
    this.#attemptError = this.#claim.replacement;
    this.#publish('REPLACED');
    this.#changes.close(this.#claim.replacement);
    this.#reconcile();
  }

  #onNodeChanged(registerResult: RegisterResult): void {
    const { overridden, checks = [], annotations } = registerResult.instance;
    const isNewDrain = overridden && !this.instance.overridden;
    this.#onWritten(registerResult);
    if (annotations?.recheckRevision)
      this.#recheckRevision.set(Number(annotations.recheckRevision));
    // The cluster has dropped the announcement if it was at an older version at the last write.
    if (isNewDrain && this.#written?.checks.some(canRecheck) && !checks.some(canRecheck)) {
      this.#mustWrite = true;
      this.#reconcile();
    }
  }

  #onWritten(registerResult: RegisterResult): void {
    if (registerResult.revision >= this.revision) this.#registered = registerResult;
  }

  #stopListening(): void {
    for (const listener of this.#listeners) listener[Symbol.dispose]();
    this.#listeners = [];
    this.#nodeWatch?.close();
    this.#nodeWatch = undefined;
  }

  /** Starts monitoring this host's address, once the instance is registered with it. */
  #monitorAddress(): void {
    if (!this.#isAddressDetected || this.#isEnded) return;
    this.#addressMonitor ??= this.#deps.detectedAddress.monitor(() => void this.#refreshAddress());
  }

  /** Updates the registration if this host's detected address has changed. */
  async #refreshAddress(): Promise<void> {
    const { detectedAddress, log } = this.#deps;
    // A re-registration refreshes the address itself.
    if (!this.#isAddressDetected || this.#written === undefined) return;
    const previousAddress = detectedAddress.choice?.address;
    await detectedAddress.refresh();
    const address = detectedAddress.choice?.address;
    if (address === previousAddress || !this.#isAddressDetected || this.#isEnded) return;
    const { service, id } = this;
    const fields = { service, id, address, previousAddress };
    toTransientLog(log).warn(
      fields,
      'the address of this machine changed; updating the registration',
    );
    this.#mustWrite = true;
    this.#reconcile();
  }

  #onSessionState(): void {
    if (this.#isEnded || this.#written === undefined) return;
    const { state, mayHaveExpired } = this.#connection!.sessionManager;
    if (state.value === 'LOST' || state.value === 'CLOSED') return this.#onLost();
    if (mayHaveExpired.value) {
      const { service, id } = this;
      if (!this.#isLost)
        toTransientLog(this.#deps.log).warn({ service, id }, 'registration may have expired');
      return this.#publish('REGISTERING');
    }
    const isResumed = state.value === 'CONNECTED' && this.state !== 'REGISTERED';
    this.#publish(state.value === 'CONNECTED' ? 'REGISTERED' : 'SUSPENDED');
    if (isResumed) this.#backoffController?.abort();
    this.#reconcile();
  }

  /** Makes the next attempt a registration, and starts it without a delay. */
  #onLost(): void {
    if (this.#isEnded || this.#isClosing) return;
    this.#stopListening();
    if (!this.#isLost) {
      const { service, id } = this;
      toTransientLog(this.#deps.log).warn(
        { service, id },
        'registration was lost with its session; re-registering',
      );
    }
    this.#written = undefined;
    this.#claim.wasLost = true;
    this.#failures = 0;
    this.#publish('REGISTERING');
    this.#backoffController?.abort();
    this.#reconcile();
  }

  #end(finalState: FinalState, reason?: RollcallError): Promise<void> {
    if (!this.#isEnded) this.#endPromise = this.#endOnce(finalState, reason);
    return this.#endPromise;
  }

  async #endOnce(finalState: FinalState, reason: RollcallError | undefined): Promise<void> {
    const { service, id } = this;
    // A failure has been thrown by `register`, or reported as one in the background.
    const log = finalState === 'FAILED' ? toTransientLog(this.#deps.log) : this.#deps.log;
    if (finalState !== 'CLOSED')
      log.warn({ service, id, state: finalState, error: reason }, 'registration ended');
    this.#stopListening();
    this.#disconnectListener?.[Symbol.dispose]();
    this.#addressMonitor?.[Symbol.dispose]();
    this.#backoffController?.abort();
    const error = reason ?? new RollcallError('CLOSED', 'the registration was closed');
    this.#status.close({ state: finalState, error: reason });
    this.#deps.onEnding(this);
    this.#endSignal.end(error);
    this.#settleReady(error);
    this.#changes.close(error);
    const connection = this.#connection;
    if (connection === undefined) return this.#deps.onEnded(this);
    const rollback = this.#claim.rollBack(connection, () => this.#findOtherClaim());
    // Wait for the rollback of a static instance, which would otherwise stay forever. An ephemeral
    // one is removed with its session, but that cannot be closed while it is still opening.
    if (this.#claim.options.static) await rollback;
    else if (connection.hasFirstRegistration) await waitForRollback(this.#deps.time, rollback);
    this.#deps.onEnded(this);
    await this.#deps.releaseConnection(connection);
  }

  /** Returns the claim of another open registration of this ephemeral instance in this session. */
  #findOtherClaim(): IdClaim | undefined {
    for (const other of this.#deps.registrations) {
      if (other.id !== this.id || other.service !== this.service || other.#isEnded) continue;
      if (other.#connection === this.#connection && !other.#claim.options.static)
        return other.#claim;
    }
    return undefined;
  }
}
