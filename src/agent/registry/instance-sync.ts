/**
 * Brings the cluster's copy of one instance in line with the agent's, through a registration of the
 * SDK. The SDK registers again after a lost session or a restore. This class retries the first
 * registration and the changes that failed.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Client, Registration } from '../../client/index.js';
import { type Backoff, equalJitterDelayMs } from '../../lib/backoff.js';
import type { Time } from '../../lib/environment.js';
import { systemRandom } from '../../lib/system-random.js';
import { sleep } from '../../lib/time/timeout.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import type { CheckReport } from '../../model/health-check.js';
import type { InstanceSpec } from '../../model/instance.js';
import type { ProtocolData } from '../../model/instance-extension.js';
import { CHECKS_PER_INSTANCE_MAX } from '../../model/limits.js';

export const RETRY_BACKOFF: Backoff = { baseMs: 200, maxMs: 5_000 };
/** The interval at which an interrupted client or registration is checked for a revocation. */
export const AUTH_POLL_MS = 1_000;

/** What the cluster should hold. */
export interface DesiredInstance {
  readonly spec: Omit<InstanceSpec, 'registeredAt'>;
  readonly checks: readonly Omit<CheckReport, 'timedOut'>[];
  readonly protocolData: ProtocolData | undefined;
  readonly maintenance: string | undefined;
}

export interface InstanceSyncDeps {
  readonly time: Time;
  readonly client: Client;
  readonly sessionOptions: { readonly sessionTimeoutMs: number; readonly graceMs: number };
  /** Called with each failure that `flush` does not return. It is retried until `stop`. */
  onError(error: RollcallError): void;
  /** Called when another client has deregistered or replaced the instance, which is final. */
  onEnded(reason: RollcallError): void;
}

/** Returns whether the cluster has refused a request, as opposed to not responding. */
export function isRefusal({ code, retryable }: RollcallError): boolean {
  const isInterrupted = ['SESSION_EXPIRED', 'CLOSED', 'MOVED', 'WRONG_CLUSTER', 'ABORTED'];
  return !retryable && !isInterrupted.includes(code);
}

export function toRollcallError(cause: unknown): RollcallError {
  return isRollcallError(cause) ? cause : new RollcallError('INTERNAL', String(cause), { cause });
}

type Waiter = (error: RollcallError | undefined) => void;

export class InstanceSync {
  readonly #deps: InstanceSyncDeps;
  readonly #stopController = new AbortController();
  #desired: DesiredInstance;
  /** What the cluster has confirmed. Undefined after a failure, whose outcome may be unknown. */
  #confirmed: DesiredInstance | undefined;
  #registration: Registration | undefined;
  /** The values with which `#registration` was made. Undefined if it is to be replaced. */
  #registered: DesiredInstance | undefined;
  /** The checks that the cluster may have. */
  #sentCheckIds = new Set<string>();
  #error: RollcallError | undefined;
  /** The callers that wait for the next attempt, which will carry the latest change. */
  readonly #waiters: Waiter[] = [];
  #attempt: { readonly desired: DesiredInstance; readonly waiters: Waiter[] } | undefined;
  #backoffController: AbortController | undefined;
  #loop: Promise<void> | undefined;

  /** `predecessor` is the removal of an earlier instance with the same ID. */
  constructor(deps: InstanceSyncDeps, desired: DesiredInstance, predecessor?: Promise<void>) {
    this.#deps = deps;
    this.#desired = desired;
    this.#loop = (predecessor ?? Promise.resolve()).then(() => this.#run());
  }

  get isSynced(): boolean {
    return this.#loop === undefined && this.#registration?.state === 'REGISTERED';
  }

  /** True until the instance is registered, or the cluster has refused it. */
  get isPending(): boolean {
    return this.#registration === undefined && !(this.#error && isRefusal(this.#error));
  }

  /** The registered address, which the SDK may have detected. */
  get address(): string | undefined {
    return this.#registration?.instance.address;
  }

  update(desired: DesiredInstance): void {
    if (isDeepStrictEqual(desired, this.#desired)) return;
    this.#desired = desired;
    this.#wake();
  }

  /** Waits for an attempt to write the latest change, and returns its error. */
  flush(): Promise<RollcallError | undefined> {
    if (this.#loop === undefined) return Promise.resolve(undefined);
    const attempt = this.#attempt;
    if (attempt?.desired === this.#desired)
      return new Promise((resolve) => attempt.waiters.push(resolve));
    this.#wake();
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  /** Handles an error that concerns the whole session. */
  reportError(error: RollcallError): void {
    if (!this.#isStopped && this.#registration !== undefined) this.#deps.onError(error);
  }

  /** Stops writing. The instance stays registered. */
  stop(): void {
    this.#stopController.abort();
    this.#backoffController?.abort();
  }

  /** Deregisters the instance. With `drain`, callers are first given time to leave. */
  async remove({ drain = false } = {}): Promise<void> {
    this.stop();
    await this.#loop;
    if (drain) await this.#registration?.drain();
    await this.#registration?.close();
  }

  get #isStopped(): boolean {
    return this.#stopController.signal.aborted;
  }

  #wake(): void {
    this.#backoffController?.abort();
    this.#loop ??= Promise.resolve().then(() => this.#run());
  }

  async #run(): Promise<void> {
    let failures = 0;
    while (!this.#isStopped && this.#confirmed !== this.#desired) {
      const waiters = this.#waiters.splice(0);
      this.#attempt = { desired: this.#desired, waiters };
      this.#backoffController = new AbortController();
      const error = await this.#write(this.#desired).then(() => undefined, toRollcallError);
      this.#attempt = undefined;
      this.#error = error;
      for (const resolve of waiters) resolve(error);
      if (error === undefined || this.#isStopped) continue;
      this.#confirmed = undefined;
      if (waiters.length === 0) this.#deps.onError(error);
      const delayMs = equalJitterDelayMs(RETRY_BACKOFF, failures++, systemRandom);
      await sleep(this.#deps.time, delayMs, this.#backoffController.signal);
    }
    for (const resolve of this.#waiters.splice(0)) resolve(this.#error);
    this.#loop = undefined;
  }

  async #write(desired: DesiredInstance): Promise<void> {
    const registration = this.#registration;
    if (registration === undefined || this.#needsNewRegistration(desired))
      await this.#register(desired);
    else await this.#writeChanges(registration, desired);
    if (this.#registered !== undefined) this.#confirmed = desired;
  }

  /** An update cannot change the protocol data, or restore a detected address or default zone. */
  #needsNewRegistration({ spec, protocolData }: DesiredInstance): boolean {
    const registered = this.#registered;
    return (
      registered === undefined ||
      spec.address !== registered.spec.address ||
      spec.zone !== registered.spec.zone ||
      !isDeepStrictEqual(protocolData, registered.protocolData)
    );
  }

  /** Registers in the same session as before, so that the instance never leaves the catalog. */
  async #register(desired: DesiredInstance): Promise<void> {
    const { client, sessionOptions } = this.#deps;
    const { spec, checks, protocolData, maintenance } = desired;
    const { service, id, zone, ...fields } = spec;
    const target = { ...fields, zone: zone || undefined };
    const previous = this.#registration;
    // It would otherwise register its outdated values over the new ones.
    if (previous?.state === 'REGISTERING') await previous.close();
    const { signal } = this.#stopController;
    const options = { ...sessionOptions, id, checks, protocolData, maintenance, signal };
    this.#registered = undefined;
    const registration = await client.register(service, target, options);
    this.#registration = registration;
    this.#registered = desired;
    this.#sentCheckIds = new Set(checks.map((check) => check.id));
    void this.#monitor(registration);
    await previous?.close();
  }

  async #writeChanges(registration: Registration, desired: DesiredInstance): Promise<void> {
    const { spec, checks, maintenance } = desired;
    const confirmed = this.#confirmed;
    const options = { signal: this.#stopController.signal };
    // What takes the instance out of service is written first, so that it is never UP by mistake.
    const isMaintenanceChanged = confirmed === undefined || confirmed.maintenance !== maintenance;
    if (isMaintenanceChanged && maintenance !== undefined)
      await registration.setMaintenance(maintenance, options);
    const isCritical = ({ status }: CheckReport) => Number(status === 'critical');
    const removeObsoleteChecks = async (): Promise<void> => {
      for (const id of this.#sentCheckIds) {
        if (checks.some((check) => check.id === id)) continue;
        await registration.removeCheck(id, options);
        this.#sentCheckIds.delete(id);
      }
    };
    for (const check of checks.toSorted((a, b) => isCritical(b) - isCritical(a))) {
      const isFull = this.#sentCheckIds.size >= CHECKS_PER_INSTANCE_MAX;
      if (isFull && !this.#sentCheckIds.has(check.id)) await removeObsoleteChecks();
      this.#sentCheckIds.add(check.id);
      await registration.setCheck(check, options);
    }
    await removeObsoleteChecks();
    if (!isDeepStrictEqual(confirmed?.spec, spec)) {
      const { port, ports, protocol, basePath, weight, tags, state } = spec;
      await registration.set({ port, ports, protocol, basePath, weight, tags, state }, options);
    }
    if (isMaintenanceChanged && maintenance === undefined)
      await registration.setMaintenance(undefined, options);
  }

  /** Follows the state of a registration until it ends. */
  async #monitor(registration: Registration): Promise<void> {
    const { signal } = this.#stopController;
    let isPolling = false;
    for await (const state of registration.states()) {
      if (state === 'REGISTERED' && isPolling) this.#backoffController?.abort();
      if (state === 'REGISTERED' || isPolling) continue;
      isPolling = true;
      void this.#pollAuthError(registration).then(() => (isPolling = false));
    }
    if (signal.aborted || registration !== this.#registration || !this.#registered) return;
    const { state, reason } = registration;
    if (state === 'DEREGISTERED' || state === 'REPLACED') return this.#deps.onEnded(reason!);
    if (state !== 'FAILED') return;
    this.#deps.onError(reason!);
    this.#registered = undefined;
    this.#confirmed = undefined;
    this.#wake();
  }

  /** The SDK retries forever after a grant was revoked, and has no event for it. */
  async #pollAuthError(registration: Registration): Promise<void> {
    const { signal } = this.#stopController;
    while (!signal.aborted && ['SUSPENDED', 'REGISTERING'].includes(registration.state)) {
      if (registration.error !== undefined) this.#deps.onError(registration.error);
      await sleep(this.#deps.time, AUTH_POLL_MS, signal);
    }
  }
}
