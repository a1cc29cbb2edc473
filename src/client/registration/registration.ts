/**
 * Keeps one instance registered, by reconciling toward its desired state. After a lost session it
 * opens a new one and re-registers. A takeover or removal by another client is reported and final.
 * An update that cannot be written in time stays part of the desired state, and its
 * caller gets outcome `unknown`. A rejected update is reverted.
 */
import { instanceUrl } from '../../codec/instance.js';
import { backoffDelayMs, registrationBackoff } from '../../lib/backoff.js';
import type { Random, Time } from '../../lib/environment.js';
import { TIMER_MS_MAX } from '../../lib/time/system-clock.js';
import { sleep } from '../../lib/time/timeout.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import type { HealthCheck } from '../../model/health-check.js';
import type { Instance, InstanceSpec, InstanceState } from '../../model/instance.js';
import { DRAIN_WAIT_MS_MIN } from '../../model/limits.js';
import { EndSignal } from '../core/async-context.js';
import type { Connection } from '../core/connection.js';
import { createSharedDeadline, withDeadline } from '../core/deadline.js';
import { AuthErrorTracker } from '../core/log.js';
import { ObservableValue } from '../core/observable.js';
import { clientClosedError, ignoreErrorCodes, withOutcome } from '../core/operation.js';
import { checkNonNegativeInteger, checkOptions, checkText } from '../core/validate-arguments.js';
import type { TreeWatch } from '../core/watch.js';
import {
  planDeregister,
  planRemoveCheck,
  planReportCheck,
  planSetMaintenance,
  planUpdate,
  type RegisterResult,
} from '../discovery/catalog-operations.js';
import type * as api from '../types.js';
import type { DetectedAddress } from './address/address-detector.js';
import {
  applyPatch,
  type ClaimOptions,
  checkCheckFields,
  checkMaintenanceReason,
  DEREGISTER_TIMEOUT_MS,
  IdClaim,
  isTransient,
  LOST_REGISTRATION_CODES,
  revertPatch,
} from './id-claim.js';
import { rebuildInstance, withMaintenanceReason } from './instance-writes.js';
import {
  type InstanceNodeListener,
  InstanceNodeWatch,
  type WatchedRegisterResult,
} from './node-watch.js';
import type { ResumableSession } from './resumable-session.js';

export interface RegistrationDeps {
  readonly time: Time;
  readonly random: Random;
  /** Acquires the connection whose session owns the instance. */
  acquireConnection(): Connection;
  releaseConnection(connection: Connection): Promise<void>;
  onEnded(registration: ServiceRegistration): void;
  /** All registrations of the client. */
  readonly registrations: Iterable<ServiceRegistration>;
  /** Returns true if no member is currently reachable. */
  isDisconnected(): boolean;
  readonly log: api.ClientLogger;
  /**
   * Generated instance IDs to try in order. If this is unset or has one entry, the caller specified
   * the ID.
   */
  readonly ids?: readonly string[] | undefined;
  /** The auto-detected address, or undefined if the caller specified the address. */
  readonly detectedAddress?: DetectedAddress | undefined;
  /** Set if the session may have inherited the instance from an earlier process. */
  readonly resumableSession?: ResumableSession | undefined;
}

/** Default timeout of an update, including any wait for re-registration. */
const UPDATE_TIMEOUT_MS_DEFAULT = 5_000;
/** Delay before the desired state is written again after a failure. */
const RECONCILE_DELAY_MS = 200;
type FinalState = 'REPLACED' | 'DEREGISTERED' | 'FAILED' | 'CLOSED';
/** Writes one part of the desired state, unless the catalog has it already. */
type Writer = (instance: Instance, getOptions: () => api.CallOptions) => Promise<Instance>;

export class ServiceRegistration implements api.Registration {
  readonly service: string;
  readonly #deps: RegistrationDeps;
  readonly #states = new ObservableValue<api.RegistrationState>('REGISTERING');
  readonly #endSignal = new EndSignal();
  readonly #claim: IdClaim;
  readonly #authErrors: AuthErrorTracker;
  #detectedAddress: DetectedAddress | undefined;
  #connection: Connection;
  #registered: RegisterResult | undefined;
  /** Epoch of the cluster that the instance is registered in. */
  #clusterEpoch = '';
  #nodeWatch: InstanceNodeWatch | undefined;
  #listeners: Disposable[] = [];
  #reason: RollcallError | undefined;
  #failures = 0;
  /** Number of updates whose callers are still waiting. */
  #pendingUpdates = 0;
  /**
   * How long it takes until all clients know that the instance is draining, as last reported by the
   * cluster.
   */
  drainWaitMs = DRAIN_WAIT_MS_MIN;
  #isClosing = false;
  #isReconcileScheduled = false;
  /** Number of background writes of the desired state that are in progress. */
  #lateWrites = 0;
  #endPromise: Promise<void> = Promise.resolve();

  constructor(deps: RegistrationDeps, spec: InstanceSpec, claimOptions: ClaimOptions) {
    this.#deps = deps;
    const { time, ids, resumableSession } = deps;
    this.#claim = new IdClaim(
      { time, ids, resumableSession, closeSignal: this.#endSignal.signal },
      spec,
      claimOptions,
    );
    this.#authErrors = new AuthErrorTracker(deps.log, { service: spec.service, id: spec.id });
    this.#detectedAddress = deps.detectedAddress;
    this.service = spec.service;
    this.#connection = deps.acquireConnection();
  }

  get id(): string {
    return this.#claim.spec.id;
  }

  get url(): string {
    return instanceUrl(this.#claim.spec);
  }

  get error(): RollcallError | undefined {
    return this.#authErrors.lastError;
  }

  get state(): api.RegistrationState {
    return this.#states.value;
  }

  get instance(): Instance {
    const registerResult = this.#registered;
    if (registerResult === undefined) throw new RollcallError('NO_INSTANCE', 'not registered yet');
    return registerResult.instance;
  }

  get revision(): number {
    return this.#registered?.revision ?? 0;
  }

  get reason(): RollcallError | undefined {
    return this.#reason;
  }

  get signal(): AbortSignal {
    return this.#endSignal.signal;
  }

  states(options: { readonly signal?: AbortSignal | undefined } = {}) {
    checkOptions('states', options);
    return this.#states.iterate(options.signal);
  }

  /**
   * Performs the initial registration. Unlike later attempts, a failure is thrown to the caller.
   */
  async start(options: api.CallOptions): Promise<this> {
    const isSessionShared = this.#connection.sessionManager.id !== undefined;
    const startMs = this.#deps.time.nowMs();
    try {
      this.#onRegistered(await this.#claim.register(this.#connection, options));
    } catch (error) {
      const failure = this.#isClosing ? clientClosedError() : asRollcallError(error);
      // A client learns only when it reconnects that the session of earlier registrations expired.
      const hasExpired = isRollcallError(this.#connection.endError, 'SESSION_EXPIRED');
      if (isSessionShared && hasExpired && !this.#isClosing) {
        await this.#renewSession();
        const elapsedMs = this.#deps.time.nowMs() - startMs;
        const timeoutMs = options.timeoutMs && Math.max(0, options.timeoutMs - elapsedMs);
        return this.start({ ...options, timeoutMs });
      }
      // Clean up in the background, so that the caller does not have to wait for it.
      void this.#end('FAILED', failure);
      throw failure;
    }
    if (this.#isEnded) throw clientClosedError();
    return this;
  }

  /**
   * Updates the instance. An update that cannot be written in time is kept, and the latest state is
   * written when the cluster is reachable again.
   */
  async set(patch: api.InstancePatch, options: api.CallOptions = {}): Promise<Instance> {
    // An explicit address turns off automatic address detection.
    if (patch?.address !== undefined) this.#detectedAddress = undefined;
    return this.#update(patch, options);
  }

  setState(state: InstanceState, options?: api.CallOptions): Promise<Instance> {
    return this.set({ state }, options);
  }

  /** Changes the state from STARTING to UP. Any other state, such as DRAINING, stays. */
  markStarted(options: api.CallOptions): Promise<Instance> {
    const { state } = this.#claim.spec;
    return this.setState(state === 'STARTING' ? 'UP' : state, options);
  }

  reportCheck(update: api.CheckUpdate, options: api.CallOptions = {}): Promise<Instance> {
    return this.#recordCheck(update, options, false);
  }

  setCheck(update: api.CheckUpdate, options: api.CallOptions = {}): Promise<Instance> {
    return this.#recordCheck(update, options, true);
  }

  async #recordCheck(
    update: api.CheckUpdate,
    options: api.CallOptions,
    compareOutput: boolean,
  ): Promise<Instance> {
    checkCheckFields(update);
    const { checks } = this.#claim;
    const check = checks.record(update, { compareOutput });
    if (check instanceof RollcallError) throw check;
    return this.#commit(this.#createCheckWriter(check.id), options, () => checks.revert(check));
  }

  async removeCheck(id: string, options: api.CallOptions = {}): Promise<Instance> {
    checkText('id', id);
    this.#claim.checks.remove(id);
    // A rejected removal is not reverted: the next registration omits the check.
    return this.#commit(this.#createCheckRemover(id), options, () => undefined);
  }

  async setMaintenance(
    reason: string | undefined,
    options: api.CallOptions = {},
  ): Promise<Instance> {
    checkMaintenanceReason(reason);
    const claim = this.#claim;
    const previous = claim.maintenance;
    const mode = reason === previous.reason ? previous : { reason };
    claim.maintenance = mode;
    return this.#commit(this.#maintenanceWriter, options, () => {
      if (claim.maintenance === mode) claim.maintenance = previous;
    });
  }

  async drain(options: { readonly waitMs?: number | undefined } = {}): Promise<void> {
    checkOptions('drain', options);
    checkNonNegativeInteger('waitMs', options.waitMs);
    if (this.#isEnded) return;
    await this.announceDrain(options.waitMs);
    await this.close();
  }

  /**
   * Sets the instance to DRAINING and waits for clients to be notified. It waits only briefly if
   * the cluster is unreachable.
   */
  async announceDrain(waitMs?: number): Promise<void> {
    const disconnectedTimeoutMs = Math.min(waitMs ?? DRAIN_WAIT_MS_MIN, DEREGISTER_TIMEOUT_MS);
    const timeoutMs = this.#deps.isDisconnected() ? disconnectedTimeoutMs : DEREGISTER_TIMEOUT_MS;
    try {
      await this.setState('DRAINING', { timeoutMs });
    } catch (error) {
      if (!isRollcallError(error)) throw error;
      // The cluster is unreachable, so skip the drain wait. The session expires on its own.
      if (!this.#isEnded) return;
      // The instance was deregistered in the meantime. Clients still need time to be notified of
      // that.
    }
    await sleep(this.#deps.time, waitMs ?? this.drainWaitMs);
  }

  /**
   * Deregisters the instance. Rejects if a static instance could not be removed, in which case this
   * registration stays open.
   */
  async close(): Promise<void> {
    if (this.#isEnded) return this.#endPromise;
    this.#isClosing = true;
    this.#stopListening();
    try {
      await this.#remove();
    } catch (error) {
      // An ephemeral instance is removed with its session. A static one would stay registered
      // unnoticed, so report the error.
      if (this.#claim.options.static && !this.#isEnded) {
        this.#isClosing = false;
        this.#startMonitoring();
        throw error;
      }
    }
    await this.#end('CLOSED');
  }

  async #remove(): Promise<void> {
    const connection = this.#connection;
    if (
      this.#registered === undefined ||
      this.#claim.mayBeRegistered ||
      connection.endError !== undefined
    )
      return;
    const { service, id } = this;
    const { incarnation } = this.#registered.instance;
    const plan = planDeregister({ service, id, incarnation, inSession: true });
    const options = this.#claim.options.static ? {} : { timeoutMs: DEREGISTER_TIMEOUT_MS };
    try {
      // Ignore errors that mean that the instance is already gone or replaced.
      await connection.call(plan, options).catch(ignoreErrorCodes('NO_NODE', 'REPLACED'));
    } catch (error) {
      // The session may outlive this registration, so keep trying for as long as it lives.
      if (!this.#claim.options.static) {
        const retry = planDeregister({ service, id, incarnation, inSession: true });
        connection
          .call({ ...retry, isCleanup: true }, { timeoutMs: TIMER_MS_MAX })
          .catch(() => undefined);
      }
      throw error;
    }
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
    const addressReason = this.#detectedAddress?.reason ?? 'it was set explicitly';
    return { service, id, state, url, addressReason, reason: reason?.message };
  }

  get #isEnded(): boolean {
    return this.#endSignal.signal.aborted;
  }

  #update(patch: api.InstancePatch, options: api.CallOptions): Promise<Instance> {
    const claim = this.#claim;
    const previousSpec = claim.spec;
    claim.spec = applyPatch(previousSpec, patch);
    return this.#commit(this.#specWriter, options, () => {
      claim.spec = revertPatch(claim.spec, patch, previousSpec);
    });
  }

  /** Writes a change that was made to the desired state, and reverts it if it is rejected. */
  async #commit(write: Writer, options: api.CallOptions, revert: () => void): Promise<Instance> {
    const isSpecUpdate = write === this.#specWriter;
    if (isSpecUpdate) this.#pendingUpdates++;
    try {
      return await this.#sync(write, options);
    } catch (error) {
      if (!isRollcallError(error) || this.#isEnded) throw error;
      const willRetry = isTransient(error);
      if (!willRetry && error.outcome === 'not-applied') revert();
      this.#scheduleReconcile();
      throw willRetry || this.state === 'REGISTERING' ? withOutcome(error, 'unknown') : error;
    } finally {
      if (isSpecUpdate) this.#pendingUpdates--;
    }
  }

  /**
   * Writes a part of the desired state to the catalog. If the session is lost, waits for
   * re-registration until the caller's deadline.
   */
  async #sync(
    write: Writer,
    { timeoutMs = UPDATE_TIMEOUT_MS_DEFAULT, signal }: api.CallOptions,
  ): Promise<Instance> {
    const { nextTimeoutMs } = createSharedDeadline(timeoutMs, () => this.#deps.time.nowMs());
    for (;;) {
      const instance = await this.#waitUntilRegistered({ timeoutMs: nextTimeoutMs(), signal });
      try {
        return await write(instance, () => ({ timeoutMs: nextTimeoutMs(), signal }));
      } catch (error) {
        if (!isRollcallError(error)) throw error;
        if (
          !this.#isStillRegistered(instance) &&
          LOST_REGISTRATION_CODES.has(error.code) &&
          !this.#isEnded
        )
          continue;
        if (error.code === 'REPLACED') await this.#end('REPLACED', error);
        throw error;
      }
    }
  }

  readonly #specWriter: Writer = async (instance, getOptions) => {
    const { spec, writtenSpec } = this.#claim;
    if (writtenSpec === spec) return instance;
    const plan = planUpdate(spec, instance.incarnation);
    const { revision, drainWaitMs } = await this.#connection.call(plan, getOptions());
    this.drainWaitMs = drainWaitMs || DRAIN_WAIT_MS_MIN;
    this.#claim.writtenSpec = spec;
    const updatedInstance = rebuildInstance(this.instance, spec, revision);
    this.#onWritten({ instance: updatedInstance, revision });
    return updatedInstance;
  };

  #createCheckWriter(id: string): Writer {
    return async (instance, getOptions) => {
      const { checks } = this.#claim;
      const check = checks.unwritten.find((candidate) => candidate.id === id);
      if (check === undefined) return instance;
      const revision = await this.#connection.call(planReportCheck(instance, check), getOptions());
      checks.markWritten([check]);
      const checked = withCheck(this.instance, { ...check, since: this.#deps.time.wallMs() });
      return this.#onHealthWritten(checked, revision);
    };
  }

  #createCheckRemover(id: string): Writer {
    return async (instance, getOptions) => {
      const { checks } = this.#claim;
      if (!checks.removedIds.includes(id)) return instance;
      const revision = await this.#connection
        .call(planRemoveCheck(instance, id), getOptions())
        .catch(ignoreErrorCodes('NO_NODE'));
      checks.markRemoved(id);
      const remaining = this.instance.checks?.filter((check) => check.id !== id) ?? [];
      return this.#onHealthWritten({ ...this.instance, checks: remaining }, revision ?? 0);
    };
  }

  readonly #maintenanceWriter: Writer = async (instance, getOptions) => {
    const { maintenance, writtenMaintenance } = this.#claim;
    if (writtenMaintenance === maintenance) return instance;
    const plan = planSetMaintenance(instance, maintenance.reason);
    const revision = await this.#connection.call(plan, getOptions());
    this.#claim.writtenMaintenance = maintenance;
    return this.#onHealthWritten(
      withMaintenanceReason(this.instance, maintenance.reason),
      revision,
    );
  };

  #onHealthWritten(changed: Instance, revision: number): Instance {
    // The node's watch may have delivered the change already, with the leader's timestamp.
    if (revision <= this.revision) return this.instance;
    const instance = rebuildInstance(changed, this.#claim.writtenSpec!, revision);
    this.#onWritten({ instance, revision });
    return instance;
  }

  /** Schedules a write of the desired state, because a failed call is not resent (guarantee C8). */
  #scheduleReconcile(): void {
    if (this.#isReconcileScheduled || this.#isEnded) return;
    this.#isReconcileScheduled = true;
    this.#deps.time.after(RECONCILE_DELAY_MS, () => {
      this.#isReconcileScheduled = false;
      // A re-registration writes the desired state itself.
      if (this.#isEnded || this.state === 'REGISTERING') return;
      if (this.#lateWrites > 0 || this.#isClosing) this.#scheduleReconcile();
      else void this.#writeLateChanges();
    });
  }

  /** Writes the changes whose calls failed, or that a re-registration did not carry. */
  async #writeLateChanges(): Promise<void> {
    const { unwritten, removedIds } = this.#claim.checks;
    const writers = [
      this.#maintenanceWriter,
      ...removedIds.map((id) => this.#createCheckRemover(id)),
      ...unwritten.map(({ id }) => this.#createCheckWriter(id)),
    ];
    // A caller that is still waiting writes the spec itself, and reverts it if it is rejected.
    if (this.#pendingUpdates === 0) writers.push(this.#specWriter);
    const onFailure = (error: unknown): void => {
      if (isTransient(asRollcallError(error)) || this.state === 'SUSPENDED')
        this.#scheduleReconcile();
    };
    this.#lateWrites++;
    await Promise.all(writers.map((write) => this.#sync(write, {}).catch(onFailure)));
    this.#lateWrites--;
  }

  /**
   * Returns true if this incarnation is still registered as far as is known, meaning that its
   * session was not lost.
   */
  #isStillRegistered({ incarnation }: Instance): boolean {
    return this.state !== 'REGISTERING' && this.#registered?.instance.incarnation === incarnation;
  }

  async #waitUntilRegistered({ timeoutMs, signal }: api.CallOptions): Promise<Instance> {
    const isDone = (state: api.RegistrationState): boolean => state !== 'REGISTERING';
    const deadlineOptions = { time: this.#deps.time, timeoutMs, signal };
    const state = await withDeadline(deadlineOptions, (deadline) =>
      this.#states.waitFor(isDone, deadline),
    );
    if (this.#isEnded) throw this.#reason ?? clientClosedError();
    if (state === undefined) {
      throw new RollcallError('TIMEOUT', 'timed out waiting for the instance to be re-registered');
    }
    return this.instance;
  }

  #onRegistered({ watch, ...registerResult }: WatchedRegisterResult): void {
    if (this.#isEnded) return void watch?.close();
    this.#registered = registerResult;
    this.#clusterEpoch = this.#connection.watches.clusterEpoch;
    this.#failures = 0;
    this.#authErrors.clear();
    this.#states.set('REGISTERED');
    this.#startMonitoring(watch);
  }

  /**
   * Starts monitoring the instance's node for external changes, its session for loss, and its
   * detected address for changes.
   */
  #startMonitoring(watch?: TreeWatch): void {
    this.#stopListening();
    const connection = this.#connection;
    const { state, mayHaveExpired } = connection.sessionManager;
    const onSessionState = (): void => this.#onSessionState();
    if (!this.#claim.options.static)
      this.#listeners.push(state.listen(onSessionState), mayHaveExpired.listen(onSessionState));
    if (this.#detectedAddress !== undefined)
      this.#listeners.push(this.#detectedAddress.monitor(() => void this.#refreshAddress()));
    const registerResult = { ...this.#registered!, clusterEpoch: this.#clusterEpoch };
    const listener: InstanceNodeListener = {
      onChanged: (registerResult) => this.#onWritten(registerResult),
      onMissing: () => this.#scheduleReregister(),
      onReplaced: (reason, replacingInstance) => this.#onReplaced(reason, replacingInstance),
      onDeregistered: (reason) => void this.#end('DEREGISTERED', reason),
    };
    this.#nodeWatch = new InstanceNodeWatch(connection.watches, registerResult, listener, watch);
    if (!this.#claim.options.static) this.#onSessionState();
  }

  /**
   * Handles another registration taking over the instance ID. This registration ends if the ID was
   * explicit, or if the new one has the same address and port (a restart of this server). Otherwise
   * it re-registers under the next generated ID.
   */
  #onReplaced(reason: RollcallError, replacingInstance: Instance | undefined): void {
    const { address, port } = this.#claim.spec;
    const isSameServer = replacingInstance?.address === address && replacingInstance.port === port;
    if (isSameServer || this.#claim.alternativeIdCount === 0)
      return void this.#end('REPLACED', reason);
    const { service, id } = this;
    this.#claim.takeNextId();
    const fields = { service, id, next: this.id };
    this.#deps.log.warn(
      fields,
      'another server took over the instance ID; registering under the next ID',
    );
    this.#states.set('REGISTERING');
    this.#scheduleReregister();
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

  /** Updates the registration if this host's detected address has changed. */
  async #refreshAddress(): Promise<void> {
    const address = await this.#detectedAddress?.refresh();
    if (
      address === undefined ||
      this.#detectedAddress === undefined ||
      this.#isEnded ||
      this.#isClosing
    )
      return;
    const previousAddress = this.#claim.spec.address;
    if (address === previousAddress) return;
    const { service, id } = this;
    const fields = { service, id, address, previousAddress };
    this.#deps.log.warn(fields, 'the address of this machine changed; updating the registration');
    // Ignore errors. A failed update is retried at the next address check.
    await this.#update({ address }, {}).catch(() => undefined);
  }

  #onSessionState(): void {
    if (this.#isEnded) return;
    const { state, mayHaveExpired } = this.#connection.sessionManager;
    if (state.value === 'LOST' || state.value === 'CLOSED') return this.#scheduleReregister();
    const wasUnconfirmed = this.state === 'REGISTERING';
    if (mayHaveExpired.value) {
      const { service, id } = this;
      if (!wasUnconfirmed) this.#deps.log.warn({ service, id }, 'registration may have expired');
      return this.#states.set('REGISTERING');
    }
    this.#states.set(state.value === 'CONNECTED' ? 'REGISTERED' : 'SUSPENDED');
    if (wasUnconfirmed) void this.#writeLateChanges();
  }

  /**
   * Schedules re-registration with backoff. The duration of the failed attempt (`attemptMs`) is
   * subtracted from the delay. During a leader outage, attempts thus follow each other without a
   * gap, and the instance re-registers as soon as a leader is elected.
   */
  #scheduleReregister(attemptMs = 0): void {
    if (this.#isEnded || this.#isClosing) return;
    this.#stopListening();
    if (this.#states.value !== 'REGISTERING') {
      const { service, id } = this;
      this.#deps.log.warn(
        { service, id },
        'registration was lost with its session; re-registering',
      );
    }
    this.#states.set('REGISTERING');
    const { time, random } = this.#deps;
    const failures = this.#failures++;
    const backoff = registrationBackoff(this.#connection.sessionManager.timeoutMs);
    const waitMs = failures === 0 ? 0 : backoffDelayMs(backoff, failures, random);
    time.after(Math.max(0, waitMs - attemptMs), () => void this.#reregister());
  }

  async #reregister(): Promise<void> {
    if (this.#isEnded || this.#isClosing) return;
    const { time } = this.#deps;
    const startMs = time.nowMs();
    try {
      if (this.#connection.endError !== undefined) await this.#renewSession();
      const address = await this.#detectedAddress?.refresh();
      const claim = this.#claim;
      if (address !== undefined && address !== claim.spec.address)
        claim.spec = { ...claim.spec, address };
      this.#onRegistered(await this.#claim.register(this.#connection, {}));
      await this.#writeLateChanges();
    } catch (error) {
      if (this.#isEnded) return;
      const failure = asRollcallError(error);
      if (failure.code === 'ID_IN_USE') await this.#end('REPLACED', failure);
      else if (this.#authErrors.recordIfAuthError(failure) || isTransient(failure))
        this.#scheduleReregister(time.nowMs() - startMs);
      else await this.#end('FAILED', failure);
    }
  }

  async #renewSession(): Promise<void> {
    const previousConnection = this.#connection;
    this.#connection = this.#deps.acquireConnection();
    await this.#deps.releaseConnection(previousConnection);
  }

  #end(finalState: FinalState, reason?: RollcallError): Promise<void> {
    if (!this.#isEnded) this.#endPromise = this.#endOnce(finalState, reason);
    return this.#endPromise;
  }

  async #endOnce(finalState: FinalState, reason: RollcallError | undefined): Promise<void> {
    this.#reason = reason;
    const { service, id } = this;
    if (finalState !== 'CLOSED') {
      this.#deps.log.warn({ service, id, state: finalState, error: reason }, 'registration ended');
    }
    this.#stopListening();
    this.#states.close(finalState);
    this.#endSignal.end(reason ?? new RollcallError('CLOSED', 'the registration was closed'));
    const rollback = this.#claim.rollBack(this.#connection, () => this.#findOtherClaim());
    // Wait for the rollback of a static instance, which would otherwise stay forever. An ephemeral
    // one is removed with its session, but that cannot be closed while it is still opening.
    if (this.#claim.options.static) await rollback;
    else if (this.#connection.hasFirstRegistration)
      await waitForRollback(this.#deps.time, rollback);
    this.#deps.onEnded(this);
    await this.#deps.releaseConnection(this.#connection);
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

function waitForRollback(time: Time, rollback: Promise<void>): Promise<void> {
  return new Promise((resolve) => {
    const cancelTimer = time.after(DEREGISTER_TIMEOUT_MS, resolve);
    void rollback.then(cancelTimer).then(() => resolve());
  });
}

function withCheck(instance: Instance, check: HealthCheck): Instance {
  const checksById = new Map(instance.checks?.map((other) => [other.id, other]));
  return { ...instance, checks: [...checksById.set(check.id, check).values()] };
}

function asRollcallError(error: unknown): RollcallError {
  if (isRollcallError(error)) return error;
  return new RollcallError('INTERNAL', String(error), { cause: error });
}
