/**
 * The instances of this host. It stores each one, runs its checks and keeps it registered. Changes
 * run one at a time, and none of them waits for the cluster.
 */

import { isDeepStrictEqual } from 'node:util';
import type { DesiredInstance, Registration } from '../../client/index.js';
import { isRoutable } from '../../common/catalog/routing.js';
import { parseToken } from '../../common/codec/api-token.js';
import type { Check } from '../../common/health/check-loop.js';
import type { ProbeMemory } from '../../common/health/default-probe.js';
import { OUTLASTS_EXPIRY_VERSION } from '../../common/model/access-versions.js';
import { overloadedError, RollcallError } from '../../common/model/errors.js';
import { getMaintenanceReason } from '../../common/model/extension-changes.js';
import { type CheckResult, type Probe, pickResult } from '../../common/model/health-check.js';
import { isHostEntry } from '../../common/model/host-checks.js';
import { type Instance, pickRegistrationFields } from '../../common/model/instance.js';
import { isRejection, toRollcallError } from '../../common/model/registration-errors.js';
import { CheckHosts } from './check-hosts.js';
import { InstanceChecks } from './instance-checks.js';
import {
  type InstanceRecord,
  isFromServiceFile,
  recordResult,
  toInstance,
  toKey,
} from './instance-record.js';
import { PENDING_CHANGES_MAX } from './limits.js';
import type { RegistryMetrics, RemovalReason } from './metrics.js';
import { isOwnHostProbe, withAddress } from './own-host.js';
import type { RegistryContext } from './registry-deps.js';
import type { CommandProbe } from './service-definition.js';
import type { IdentitySession, PendingRegistration, Sessions } from './sessions.js';
import type { StateFiles } from './state-files.js';
import { type StoredInstance, toStoredInstance } from './stored-instance.js';

export interface InstanceTableDeps {
  readonly context: RegistryContext;
  readonly sessions: Sessions;
  readonly metrics: RegistryMetrics;
  readonly instanceFiles: StateFiles<StoredInstance>;
  /** Holds the reason while the host is in maintenance mode. */
  readonly hostFiles: StateFiles<string>;
  readonly bootId: string;
  /** True if the sessions of the previous run have probably kept its instances registered. */
  readonly isContinued: boolean;
}

export interface Entry {
  record: InstanceRecord;
  readonly session: IdentitySession;
  readonly pendingRegistration: PendingRegistration;
  /** The result of `pendingRegistration`, once it has one. */
  registration?: Registration | undefined;
  /** Resolves after the attempt to write the latest change, with its error if it failed. */
  lastWrite?: Promise<RollcallError | undefined>;
  readonly checks: InstanceChecks;
  /** The last error that was logged, so that retries do not repeat it. */
  loggedError?: string | undefined;
}

export class InstanceTable {
  readonly #deps: InstanceTableDeps;
  readonly #checkHosts: CheckHosts;
  readonly #entries = new Map<string, Entry>();
  /** The deregistrations in progress, by key. */
  readonly #removals = new Map<string, Promise<void>>();
  #hostMaintenance: string | undefined;
  /** Describes a critical node check that the cluster refuses to register, if there is one. */
  #refusedHostCheck: string | undefined;
  /** The address with which an instance of this host was last seen registered. */
  #detectedAddress: string | undefined;
  #incarnation = 0;
  #lastChange: Promise<unknown> = Promise.resolve();
  #pendingChanges = 0;
  #isStopped = false;

  constructor(deps: InstanceTableDeps, hostMaintenance: string | undefined) {
    this.#deps = deps;
    this.#checkHosts = new CheckHosts(deps.context);
    this.#hostMaintenance = hostMaintenance;
  }

  get entries(): readonly Entry[] {
    return [...this.#entries.values()];
  }

  get hostMaintenance(): string | undefined {
    return this.#hostMaintenance;
  }

  get(key: string): Entry | undefined {
    return this.#entries.get(key);
  }

  nextIncarnation(): number {
    return ++this.#incarnation;
  }

  toInstance({ record, registration }: Pick<Entry, 'record' | 'registration'>): Instance {
    const registeredAddress = registration?.revision ? registration.instance.address : '';
    const { host, address = registeredAddress } = this.#deps.context.settings;
    return toInstance(record, { host, address, maintenance: this.#hostMaintenance });
  }

  /**
   * Serializes changes. The methods below must be called only from within `run`.
   * A deregistration is accepted after a stop too, because programs shut down after `agent leave`.
   */
  async change<T>(run: () => T | Promise<T>, { isDeregistration = false } = {}): Promise<T> {
    if (this.#isStopped && !isDeregistration)
      throw new RollcallError('UNAVAILABLE', 'the agent is stopping; retry when it has started');
    if (this.#pendingChanges >= PENDING_CHANGES_MAX)
      throw overloadedError(`${PENDING_CHANGES_MAX} changes are waiting for the agent's disk`);
    this.#pendingChanges++;
    return this.#enqueue(run).finally(() => this.#pendingChanges--);
  }

  /** Stores a record and then applies it. If it cannot be stored, nothing changes. */
  async put(record: InstanceRecord): Promise<Entry> {
    const { sessions, instanceFiles, bootId } = this.#deps;
    try {
      // Fail before the write if the token cannot be used.
      sessions.get(record);
      await instanceFiles.write(toKey(record.spec), toStoredInstance(record, bootId));
      return this.apply(record);
    } finally {
      sessions.closeIfUnused(record);
    }
  }

  /** Applies a record and then stores it. It stays in effect if it cannot be stored. */
  set(record: InstanceRecord): Promise<void> {
    const { instanceFiles, bootId } = this.#deps;
    const key = toKey(record.spec);
    if (isDeepStrictEqual(this.#entries.get(key)?.record, record)) return Promise.resolve();
    this.apply(record);
    return instanceFiles.tryWrite(key, toStoredInstance(record, bootId));
  }

  /** Applies a record without storing it. */
  apply(record: InstanceRecord): Entry {
    const key = toKey(record.spec);
    const session = this.#deps.sessions.get(record);
    const previous = this.#entries.get(key);
    const isMoved = previous !== undefined && previous.session !== session;
    const isTakeover = isMoved && canTakeOver(previous, record);
    if (isMoved && !isTakeover) this.#unregister(previous);
    const entry = previous === undefined || isMoved ? this.#createEntry(record, session) : previous;
    this.#entries.set(key, entry);
    this.#incarnation = Math.max(this.#incarnation, record.incarnation);
    entry.record = record;
    this.#write(entry);
    if (isTakeover) this.#unregister(previous, '', entry.lastWrite);
    entry.checks.update(record);
    this.#applyRefusedHostChecks(entry);
    return entry;
  }

  /** Removes an instance from the disk and then from the cluster. */
  async delete(entry: Entry): Promise<void> {
    await this.#deps.instanceFiles.write(toKey(entry.record.spec), undefined);
    this.#unregister(entry);
  }

  /**
   * Like `delete`, but the instance is deregistered even if its file cannot be removed. With
   * `failure`, which says how its server has failed, it counts as lost.
   */
  discard(entry: Entry, failure = ''): Promise<void> {
    this.#unregister(entry, failure);
    return this.#deps.instanceFiles.tryWrite(toKey(entry.record.spec), undefined);
  }

  async setHostMaintenance(reason: string | undefined): Promise<void> {
    if (reason === this.#hostMaintenance) return;
    await this.#deps.hostFiles.write('maintenance', reason);
    this.#hostMaintenance = reason;
    for (const entry of this.#entries.values()) this.#write(entry);
  }

  /** Records the result of a check. A full disk does not keep it from the cluster. */
  recordResult(entry: Entry, checkId: string, result: CheckResult): Promise<void> {
    const time = this.#deps.context.time.wallMs();
    const record = recordResult(entry.record, { checkId, result }, time);
    if (record === entry.record) return Promise.resolve();
    const { service, id } = record.spec;
    const { status, output } = result;
    this.#deps.context.logger.info({ service, id, checkId, output }, `a check is ${status}`);
    return this.set(record);
  }

  /** Writes an instance again, and resolves with the error if the cluster refuses it. */
  async findRefusal(entry: Entry): Promise<RollcallError | undefined> {
    this.#write(entry);
    const error = await entry.lastWrite;
    return error !== undefined && isRejection(error) ? error : undefined;
  }

  /**
   * Stores the identities of a local client's token once the cluster has accepted its instance,
   * because an expired JWT cannot be identified. Do not call it from within `change`.
   */
  async recordDelegator(entry: Entry): Promise<void> {
    const revision = entry.registration?.revision;
    if (!revision || !hasClientToken(entry.record) || entry.record.delegator) return;
    const identities = await entry.session.identify(entry.record.spec).catch(() => undefined);
    await this.#changeEntry(entry, () => {
      if (identities && !entry.record.delegator)
        void this.set({ ...entry.record, delegator: { identities, revision } });
    });
  }

  /** Stops accepting changes, finishes those that were accepted, and stops the checks. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#lastChange;
    for (const { checks } of this.#entries.values()) checks.stop();
    await this.#deps.instanceFiles.flush();
  }

  #enqueue<T>(run: () => T | Promise<T>): Promise<T> {
    const result = this.#lastChange.then(run);
    this.#lastChange = result.catch(() => {});
    return result;
  }

  /** Runs a change that the agent itself initiates, unless the instance is gone by then. */
  async #changeEntry(entry: Entry, run: () => void): Promise<void> {
    if (this.#isStopped) return;
    await this.#enqueue(() => {
      if (this.#entries.get(toKey(entry.record.spec)) === entry) run();
    });
  }

  #createEntry(record: InstanceRecord, session: IdentitySession): Entry {
    const { time, logger, checkTimers, random } = this.#deps.context;
    const { service, id } = record.spec;
    const checks = new InstanceChecks({
      time,
      isContinued: this.#deps.isContinued,
      loadCheck: (probe, memory) => this.#loadCheck(probe, entry, memory),
      checkTimers,
      random,
      onResult: (checkId, result, isCurrent) =>
        this.#changeEntry(entry, () => {
          if (isCurrent()) void this.recordResult(entry, checkId, result);
        }),
      isServed: () => isServed(entry.registration),
      onCriticalTooLong: (checkId, isCurrent) =>
        void this.#changeEntry(entry, () => {
          if (isCurrent())
            this.#remove(entry, 'critical', `its check "${checkId}" was critical for too long`);
        }),
      onSkipped: (checkId, { message }) =>
        logger.warn(
          { event: 'check.skipped', service, id, checkId },
          `cannot run a health check: ${message}`,
        ),
    });
    const predecessor = this.#removals.get(toKey(record.spec));
    const desired = { ...this.#toDesired(record), ifFree: record.isReplaced };
    const pendingRegistration = session.add(record.spec, desired, predecessor);
    const entry: Entry = { record, session, pendingRegistration, checks };
    void this.#watchRegistration(entry);
    return entry;
  }

  /** A path check uses loopback if the advertised address is unknown or not this host's own. */
  async #loadCheck(
    probe: Probe | CommandProbe,
    entry: Entry,
    memory?: ProbeMemory,
  ): Promise<Check> {
    const { spec } = entry.record;
    const { loadCheck, isLocalAddress, settings } = this.#deps.context;
    if ('args' in probe) return loadCheck(probe);
    if (!isOwnHostProbe(probe)) return this.#checkHosts.loadCheck(probe, spec, memory);
    // The first registration detects the address.
    if ((settings.address ?? this.#detectedAddress) === undefined) await entry.lastWrite;
    if (entry.registration?.revision) this.#detectedAddress = entry.registration.instance.address;
    const address = settings.address ?? this.#detectedAddress;
    const isLocal = address !== undefined && (await isLocalAddress(address));
    const instance = { ...spec, address: address ?? '127.0.0.1' };
    return this.#checkHosts.loadCheck(
      withAddress(probe, isLocal ? address : 'localhost'),
      instance,
      memory,
    );
  }

  /** Hands the entry's record to its registration, which retries until the cluster has it. */
  #write(entry: Entry): void {
    const desired = this.#toDesired(entry.record);
    entry.lastWrite = entry.pendingRegistration
      .then((registration) => registration?.update(desired))
      .then(() => undefined, toRollcallError);
  }

  /**
   * The cluster cannot apply a node check that it refuses, so maintenance mode replaces it. The
   * refusal of a client's token is final, because that mode affects the services of all tokens.
   */
  #applyRefusedHostChecks(changed: Entry): void {
    if (this.#isStopped || !isHostEntry(changed.record.spec)) return;
    const check = this.entries
      .filter(({ record }) => isFromServiceFile(record) || record.token === undefined)
      .filter(
        ({ record, registration }) =>
          isHostEntry(record.spec) && registration?.error && isRejection(registration.error),
      )
      .flatMap(({ record }) => record.extension.health.checks)
      .find(({ status }) => status === 'critical');
    const reason =
      check && `the node check "${check.id}" is critical, and the cluster refuses to register it`;
    if (reason === this.#refusedHostCheck) return;
    this.#refusedHostCheck = reason;
    for (const entry of this.entries) if (!isHostEntry(entry.record.spec)) this.#write(entry);
  }

  /** Handles the errors of a registration, and its end if another client causes that. */
  async #watchRegistration(entry: Entry): Promise<void> {
    entry.registration = await entry.pendingRegistration;
    entry.registration?.onRecheck((revision) => entry.checks.recheck(revision));
    entry.registration?.onPing(() => entry.checks.runDefaultProbe());
    for await (const { state, error } of entry.registration?.states() ?? []) {
      this.#applyRefusedHostChecks(entry);
      if (state === 'REPLACED' || state === 'REGISTERED')
        this.#setReplaced(entry, state === 'REPLACED');
      if (state === 'REGISTERED') void this.recordDelegator(entry);
      if (state === 'REGISTERED' && error === undefined) entry.loggedError = undefined;
      if (error === undefined) continue;
      if (state === 'DEREGISTERED') this.#end(entry, 'deregistered', error.message);
      else this.#onRegistrationError(entry, error);
    }
  }

  #setReplaced(entry: Entry, isReplaced: boolean): void {
    void this.#changeEntry(entry, () => {
      const { isReplaced: _, ...record } = entry.record;
      void this.set({ ...record, ...(isReplaced && { isReplaced }) });
    });
  }

  /** A session instance has one maintenance mode. That of the host takes precedence. */
  #toDesired({ spec, extension, commands }: InstanceRecord): DesiredInstance {
    return {
      ...pickRegistrationFields(spec),
      port: spec.port,
      address: spec.address || this.#deps.context.settings.address,
      zone: spec.zone || undefined,
      // Even a server on another machine leaves the catalog when this host goes down.
      host: this.#deps.context.settings.host,
      checks: extension.health.checks.map((check) => {
        const { id, kind } = check;
        const isRun = commands.has(id) || extension.definitions.get(id)?.probe !== undefined;
        // A check that has become a TTL check keeps its result, but the agent cannot repeat it.
        const recheckRevision = isRun ? (check.recheckRevision ?? 0) : undefined;
        return { id, kind, ...pickResult(check), recheckRevision };
      }),
      protocolData: extension.protocolData,
      registeredAt: spec.registeredAt,
      maintenance:
        this.#hostMaintenance ??
        getMaintenanceReason(extension, 'instance') ??
        (isHostEntry(spec) ? undefined : this.#refusedHostCheck),
      isHostMaintenance: this.#hostMaintenance !== undefined,
    };
  }

  /** A local client's registration ends when its token is revoked. All others are retried. */
  #onRegistrationError(entry: Entry, error: RollcallError): void {
    const { spec, file, isDelegated } = entry.record;
    // The JWT may still be valid. The response to the reconnection decides.
    if (error.reason === 'ISSUER_CHANGED') return;
    if (hasClientToken(entry.record)) {
      if (error.code === 'DENIED') {
        const context = isDelegated ? 'its token has expired, and the agent cannot keep it: ' : '';
        return this.#end(entry, 'denied', context + error.message);
      }
      if (error.code === 'UNAUTHENTICATED' && !isDelegated)
        return void this.#onTokenRefused(entry, error);
    }
    if (!isRejection(error) || entry.loggedError === error.code) return;
    entry.loggedError = error.code;
    this.#deps.context.logger.warn(
      { event: 'agent.registration_failed', service: spec.service, id: spec.id, file },
      `cannot register ${toKey(spec)}, and will retry: ${error.message}`,
    );
  }

  /**
   * Expiry ends only the right to write, so an instance that the token has registered moves to a
   * session with the agent's credentials. That needs members that remove it at a revocation.
   */
  async #onTokenRefused(entry: Entry, error: RollcallError): Promise<void> {
    const { client, logger } = this.#deps.context;
    const { spec, token } = entry.record;
    // A JWT is revoked through its issuer or its roles, which the members go on checking.
    const isExpired = error.reason === 'TOKEN_EXPIRED' || parseToken(token!) === undefined;
    const status = isExpired ? await client.status().catch(() => undefined) : undefined;
    const canDelegate = (status?.clusterVersion ?? 0) >= OUTLASTS_EXPIRY_VERSION;
    await this.#changeEntry(entry, () => {
      if (!canDelegate || entry.record.delegator === undefined)
        return this.#remove(entry, 'denied', error.message);
      const text = `the token of ${toKey(spec)} has expired; the agent keeps it registered`;
      logger.info({ service: spec.service, id: spec.id }, text);
      void this.set({ ...entry.record, isDelegated: true });
    });
  }

  #end(entry: Entry, reason: RemovalReason, detail: string): void {
    void this.#changeEntry(entry, () => this.#remove(entry, reason, detail));
  }

  #remove(entry: Entry, reason: RemovalReason, detail: string): void {
    const { spec, file, container } = entry.record;
    const reloadHint = container === undefined ? 'reload the agent' : 'restart its container';
    const hint = file === undefined ? 'register it again' : reloadHint;
    this.#deps.metrics.removals.inc({ reason });
    this.#deps.context.logger.warn(
      { event: 'agent.registration_ended', service: spec.service, id: spec.id, file, reason },
      `${toKey(spec)} is no longer registered: ${detail}; to restore it, ${hint}`,
    );
    void this.discard(entry, reason === 'critical' ? detail : '');
  }

  /** The instance outlasts the attempt `takeover` only, because its checks no longer run. */
  #unregister(entry: Entry, failure = '', takeover?: Promise<unknown>): void {
    const { record, session, pendingRegistration, checks } = entry;
    const key = toKey(record.spec);
    if (this.#entries.get(key) === entry) this.#entries.delete(key);
    checks.stop();
    this.#applyRefusedHostChecks(entry);
    const remove = () => session.remove(pendingRegistration, failure);
    const removal = (takeover?.then(remove) ?? remove()).then(() => {
      if (this.#removals.get(key) === removal) this.#removals.delete(key);
      this.#deps.sessions.closeIfUnused(record);
    });
    this.#removals.set(key, removal);
  }
}

/**
 * Returns whether a new token can replace the registration without a gap, which the
 * cluster allows at the same address. One that still retries could replace its successor in turn.
 */
function canTakeOver({ record, registration }: Entry, next: InstanceRecord): boolean {
  const { address, port } = record.spec;
  return (
    address === next.spec.address && port === next.spec.port && registration?.isSynced === true
  );
}

function hasClientToken({ file, token }: InstanceRecord): boolean {
  return file === undefined && token !== undefined;
}

function isServed(registration: Registration | undefined): boolean {
  // The `instance` of a replaced registration is its last state before the replacement.
  if (!registration?.revision || registration.state === 'REPLACED') return false;
  const { state, port, suspect } = registration.instance;
  return suspect === true && isRoutable({ state, port });
}
