/** The agent's clients and sessions: one for each identity that has registered an instance. */

import type { StoredSession } from '../../client/api/client.js';
import type { InternalClient } from '../../client/api/internal.js';
import { ObservableValue } from '../../client/core/observable.js';
import type { DesiredInstance, Registration } from '../../client/index.js';
import { formatAgentLabel } from '../../common/codec/agent-label.js';
import { parseToken } from '../../common/codec/api-token.js';
import { instancePath } from '../../common/codec/instance.js';
import { type Backoff, equalJitterDelayMs } from '../../common/lib/backoff.js';
import { sleep } from '../../common/lib/time/timeout.js';
import { findIssuerName } from '../../common/model/access.js';
import { type AgentReport, EMPTY_REPORT } from '../../common/model/agent-problems.js';
import { isHostEntry } from '../../common/model/host-checks.js';
import { isRejection, toRollcallError } from '../../common/model/registration-errors.js';
import type { InstanceRef } from '../../protocols/api/managed-instances.js';
import type { InstanceRecord } from './instance-record.js';
import { PRUNE_WAIT_MS } from './limits.js';
import type { RegistryContext } from './registry-deps.js';
import type { StateFiles } from './state-files.js';

const PRUNE_BACKOFF: Backoff = { baseMs: 200, maxMs: 5_000 };
const PRUNE_POLL_MS = 100;

/** A registration that may still wait for its predecessor. Undefined if it could not be made. */
export type PendingRegistration = Promise<Registration | undefined>;

/** The fields of an instance that select its session. */
type SessionOwner = Pick<InstanceRecord, 'token' | 'isDelegated' | 'delegator'>;

export interface SessionFile extends SessionOwner {
  readonly session: StoredSession;
}

const AGENT: SessionOwner = { token: undefined };

/**
 * One JWT may have registered its instances through different groups, which need different labels
 * in a cluster before version 15.
 */
function toSessionKey({ token = '', isDelegated, delegator }: SessionOwner): string {
  return isDelegated ? ['expired', token, ...(delegator?.identities ?? [])].join('\n') : token;
}

function toClientOptions({ token, isDelegated, delegator }: SessionOwner, host: string) {
  if (!isDelegated) return { token, label: formatAgentLabel(host) };
  // A cluster before version 15 takes the delegator from the label.
  return { token: undefined, delegator, label: formatAgentLabel(host, delegator) };
}

/** The session of one identity. */
export class IdentitySession {
  readonly #context: RegistryContext;
  readonly #files: StateFiles<SessionFile>;
  readonly owner: SessionOwner;
  readonly #client: InternalClient;
  readonly #sessionOptions: { readonly sessionTimeoutMs: number; readonly graceMs: number };
  readonly #registrations = new Set<PendingRegistration>();
  readonly #closeController = new AbortController();
  /** True while the session may have instances of an earlier run that no longer exist. */
  #needsPruning: boolean;
  #isStoreReleased = false;
  #firstAnnouncement: Promise<void> | undefined;

  constructor(
    context: RegistryContext,
    files: StateFiles<SessionFile>,
    { token, isDelegated, delegator }: SessionOwner,
    stored?: StoredSession,
  ) {
    const { host, sessionTimeoutMs } = context.settings;
    this.#context = context;
    this.#files = files;
    const owner = { token, ...(isDelegated && { isDelegated, delegator }) };
    this.owner = owner;
    this.#sessionOptions = { sessionTimeoutMs, graceMs: 0 };
    this.#needsPruning = stored !== undefined;
    let current = stored;
    const save = async (session: StoredSession | undefined): Promise<void> => {
      current = session;
      if (!this.#isStoreReleased)
        await files.tryWrite(toSessionKey(owner), session && { ...owner, session });
    };
    const sessionStore = { load: () => current, save };
    this.#client = context.connect({ ...toClientOptions(owner, host), sessionStore });
  }

  get connectionFault(): InternalClient['connectionFault'] {
    return this.#client.connectionFault;
  }

  /** The agent's own session is always open, because it tells the cluster that the agent is up. */
  get isUnused(): boolean {
    return this.owner.token !== undefined && this.#registrations.size === 0 && !this.#needsPruning;
  }

  /**
   * Returns the identities of the session's token, ordered as in `Delegator.identities`.
   * Only the cluster knows those of a JWT.
   */
  async identify({ service, id }: InstanceRef): Promise<readonly string[]> {
    const name = parseToken(this.owner.token!)?.name;
    if (name !== undefined) return [`token:${name}`];
    const query = { verb: 'register', path: instancePath(service, id) } as const;
    const { identities, grantee } = await this.#client.admin.access.explain(query);
    const groups = identities.filter((identity) => findIssuerName(identity) !== undefined);
    const subject = groups.splice(-1);
    return [...groups.sort((a, b) => Number(a === grantee) - Number(b === grantee)), ...subject];
  }

  /**
   * Registers an instance, and retries until it is removed. `predecessor` is the removal of an
   * earlier instance with the same ID. The instance must have passed `validateRecord`.
   */
  add(
    { service, id }: InstanceRef,
    { port, ...desired }: DesiredInstance & { readonly ifFree?: boolean | undefined },
    predecessor: Promise<void> = Promise.resolve(),
  ): PendingRegistration {
    const options = {
      ...desired,
      ...this.#sessionOptions,
      id,
      retry: 'always',
      signals: false,
      // The servers outlive the agent, so it need not wait for their requests.
      shutdownTimeoutMs: 0,
    } as const;
    // The agent may register the checks of its host only once it has announced that host.
    const ready = isHostEntry({ service })
      ? predecessor.then(() => this.#firstAnnouncement)
      : predecessor;
    const registration = ready
      .then(() => this.#client.register(service, port, options))
      .catch((error: unknown) => {
        // Only a client that is closed, or a record of an earlier version, can fail here.
        const fields = { event: 'agent.registration_failed', service, id } as const;
        const text = `cannot register ${service}/${id}: ${(error as Error).message}`;
        if (!this.#closeController.signal.aborted) this.#context.logger.error(fields, text);
        return undefined;
      });
    this.#registrations.add(registration);
    return registration;
  }

  /** `failure` says how the server has failed, and is empty if it was stopped on purpose. */
  async remove(registration: PendingRegistration, failure: string): Promise<void> {
    await (await registration)?.closeAsLost(failure);
    this.#registrations.delete(registration);
  }

  /** Announces the host in this session and in its successors, until the agent stops. */
  announceHost(agentId: string, report: ObservableValue<AgentReport>): void {
    const { host, address } = this.#context.settings;
    const { signal } = this.#closeController;
    const options = { host, agentId, address, report, signal, ...this.#sessionOptions };
    this.#firstAnnouncement = new Promise((resolve) => {
      void this.#client.announceHost({ ...options, onAttempt: resolve }).finally(resolve);
    });
  }

  /** Deregisters the instances of an earlier run, once all current ones have been adopted. */
  async prune(): Promise<void> {
    const { signal } = this.#closeController;
    if (!this.#needsPruning && this.owner.token !== undefined) return;
    for (let attempts = 0; !signal.aborted && !(await this.#tryPrune()); attempts++) {
      const delayMs = equalJitterDelayMs(PRUNE_BACKOFF, attempts, this.#context.random);
      await sleep(this.#context.time, delayMs, signal);
    }
    this.#needsPruning = false;
  }

  /** Drains the instances, deregisters them and closes the session. */
  async leave(): Promise<void> {
    this.#closeController.abort();
    await Promise.all([...this.#registrations].map(async (pending) => (await pending)?.shutdown()));
    await this.#client.close();
  }

  /** Closes an unused session. Its file is given up at once, because a successor may need it. */
  async close(): Promise<void> {
    this.#closeController.abort();
    this.#isStoreReleased = true;
    await Promise.all([
      this.#files.tryWrite(toSessionKey(this.owner), undefined),
      this.#client.close(),
    ]);
  }

  /** Disconnects, and leaves the session and its instances for the next run. */
  async detach(): Promise<void> {
    this.#closeController.abort();
    await this.#client.detach();
  }

  async #tryPrune(): Promise<boolean> {
    const registrations = await Promise.all(this.#registrations);
    if (registrations.some((registration) => registration && isPending(registration))) return false;
    try {
      await this.#client.pruneResumed(this.#sessionOptions);
      return true;
    } catch (error) {
      // The cluster itself removes the instances of a token that it refuses.
      return this.owner.token !== undefined && isRejection(toRollcallError(error));
    }
  }
}

/** Returns true until the instance is registered, or the cluster has rejected it. */
function isPending({ state, revision, error }: Registration): boolean {
  return state === 'REGISTERING' && revision === 0 && !(error && isRejection(error));
}

export class Sessions {
  /** What the agent's own session tells the cluster about its problems. */
  readonly report = new ObservableValue(EMPTY_REPORT);
  readonly #context: RegistryContext;
  readonly #files: StateFiles<SessionFile>;
  /** By `toSessionKey`. */
  readonly #sessions = new Map<string, IdentitySession>();
  readonly #closing = new Set<Promise<void>>();
  #isStopped = false;

  constructor(
    context: RegistryContext,
    files: StateFiles<SessionFile>,
    stored: readonly SessionFile[],
    agentId: string,
  ) {
    this.#context = context;
    this.#files = files;
    for (const file of stored)
      this.#sessions.set(
        toSessionKey(file),
        new IdentitySession(context, files, file, file.session),
      );
    this.get().announceHost(agentId, this.report);
  }

  get size(): number {
    return this.#sessions.size;
  }

  /** Throws if the token cannot be sent to the cluster. */
  get(owner = AGENT): IdentitySession {
    const key = toSessionKey(owner);
    const session =
      this.#sessions.get(key) ?? new IdentitySession(this.#context, this.#files, owner);
    this.#sessions.set(key, session);
    return session;
  }

  /**
   * Prunes once no registration is pending, because one with a new token takes over its instance
   * from another session. The time limit does not run while the cluster is unreachable.
   */
  async prune(listRegistrations: () => (Registration | undefined)[]): Promise<void> {
    for (let waitedMs = 0; waitedMs < PRUNE_WAIT_MS && !this.#isStopped;) {
      if (listRegistrations().every((current) => current && !isPending(current))) break;
      if (this.get().connectionFault !== 'unreachable') waitedMs += PRUNE_POLL_MS;
      await sleep(this.#context.time, PRUNE_POLL_MS);
    }
    for (const session of this.#sessions.values())
      void session.prune().then(() => this.closeIfUnused(session.owner));
  }

  closeIfUnused(owner: SessionOwner): void {
    const key = toSessionKey(owner);
    const session = this.#sessions.get(key);
    if (this.#isStopped || session?.isUnused !== true) return;
    this.#sessions.delete(key);
    const closing = session.close().finally(() => this.#closing.delete(closing));
    this.#closing.add(closing);
  }

  async stop(mode: 'leave' | 'detach'): Promise<void> {
    this.#isStopped = true;
    const stopping = [...this.#sessions.values()].map((session) => session[mode]());
    await Promise.all([...stopping, ...this.#closing]);
    await this.#files.flush();
  }
}
