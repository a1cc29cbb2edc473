/**
 * Runs the probes of managed instances. Every member has a runner. One reachable member probes each
 * instance, and another takes over when that member fails. A runner has no timer while no instance
 * has a probe.
 */
import { createHash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { findAuthenticatedIdentity, quotaKey } from '../../admission/fair-share.js';
import { runPeriodically } from '../../health/check-loop.js';
import { ResultStreak } from '../../health/result-streak.js';
import type { Cancel, Logger, Time } from '../../lib/environment.js';
import type { CheckResult, Probe } from '../../model/health-check.js';
import type { InstanceExtension, InstanceOwner } from '../../model/instance-extension.js';
import { ProbeSlots } from './probe-slots.js';

/** The interval at which a runner compares the reachable members with those of its assignment. */
const MEMBERSHIP_POLL_MS = 500;
/** Minimum time between two warnings that probes cannot run. */
const WARNING_INTERVAL_MS = 60_000;

export interface ProbedInstance {
  /** The qualified path of the instance's node. */
  readonly path: string;
  readonly incarnation: number;
  readonly extension: InstanceExtension & { readonly owner: InstanceOwner };
}

export interface ProbeRunnerDeps {
  readonly time: Pick<Time, 'after' | 'nowMs'>;
  readonly logger: Pick<Logger, 'warn'>;
  readonly selfName: string;
  /** Returns the members that can run probes, or undefined while this member has no quorum. */
  getMembers(): readonly string[] | undefined;
  /** Runs one probe with its timeout. Rejects if it has no result, or if `signal` aborts. */
  probe(probe: Probe, instance: ProbedInstance, signal: AbortSignal): Promise<CheckResult>;
  /** Reports a result to the cluster. Never rejects: the next probe reports again. */
  report(instance: ProbedInstance, checkId: string, result: CheckResult): Promise<void>;
}

interface Entry {
  instance: ProbedInstance;
  /** The checks that this member runs, by id. */
  readonly running: Map<string, { readonly probe: Probe; readonly controller: AbortController }>;
}

export class ProbeRunner {
  readonly #deps: ProbeRunnerDeps;
  readonly #slots = new ProbeSlots();
  /** All instances with probes, by path, including those that other members probe. */
  readonly #entries = new Map<string, Entry>();
  #members: readonly string[] = [];
  #cancelPoll: Cancel | undefined;
  #warnedAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: ProbeRunnerDeps) {
    this.#deps = deps;
  }

  /** Adds or updates an instance with probes. A check whose probe is unchanged keeps its schedule. */
  set(instance: ProbedInstance): void {
    const { path } = instance;
    if (this.#cancelPoll === undefined) this.#pollMembers();
    const entry = this.#entries.get(path) ?? { instance, running: new Map() };
    if (entry.instance.incarnation !== instance.incarnation) stopChecks(entry);
    entry.instance = instance;
    this.#entries.set(path, entry);
    this.#reconcile(entry);
  }

  delete(path: string): void {
    const entry = this.#entries.get(path);
    if (entry !== undefined) stopChecks(entry);
    this.#entries.delete(path);
    if (this.#entries.size > 0) return;
    this.#cancelPoll?.();
    this.#cancelPoll = undefined;
  }

  /** Replaces all instances. An empty list stops the runner. */
  replace(instances: readonly ProbedInstance[]): void {
    const paths = new Set(instances.map(({ path }) => path));
    for (const path of this.#entries.keys()) if (!paths.has(path)) this.delete(path);
    for (const instance of instances) this.set(instance);
  }

  #pollMembers(): void {
    this.#cancelPoll = this.#deps.time.after(MEMBERSHIP_POLL_MS, () => this.#pollMembers());
    // Without a quorum no result can be reported, so taking over other checks would be useless.
    const members = this.#deps.getMembers()?.toSorted() ?? this.#members;
    if (isDeepStrictEqual(members, this.#members)) return;
    this.#members = members;
    for (const entry of this.#entries.values()) this.#reconcile(entry);
  }

  #reconcile(entry: Entry): void {
    const { path, extension } = entry.instance;
    if (assignMember(path, this.#members) !== this.#deps.selfName) return stopChecks(entry);
    for (const [checkId, { probe, controller }] of entry.running) {
      if (isDeepStrictEqual(extension.definitions.get(checkId)?.probe, probe)) continue;
      controller.abort();
      entry.running.delete(checkId);
    }
    for (const [checkId, { probe }] of extension.definitions)
      if (probe !== undefined && !entry.running.has(checkId)) this.#start(entry, checkId, probe);
  }

  #start(entry: Entry, checkId: string, probe: Probe): void {
    const controller = new AbortController();
    const { signal } = controller;
    const streak = new ResultStreak(probe);
    const run = async (): Promise<void> => {
      const result = await this.#probe(entry, probe, signal);
      if (result === undefined || signal.aborted) return;
      // Below its threshold, the check keeps its replicated result. That is reported all the same,
      // because every report restarts the check's TTL.
      const current = entry.instance.extension.health.checks.find(({ id }) => id === checkId)!;
      const isAccepted = streak.record(result) || result.status === current.status;
      await this.#deps.report(entry.instance, checkId, isAccepted ? result : toResult(current));
    };
    entry.running.set(checkId, { probe, controller });
    const schedule = { time: this.#deps.time, getIntervalMs: () => probe.intervalMs };
    void runPeriodically(run, schedule, signal);
  }

  async #probe(entry: Entry, probe: Probe, signal: AbortSignal): Promise<CheckResult | undefined> {
    const { time, logger } = this.#deps;
    const owner = getOwnerKey(entry.instance.extension.owner);
    try {
      const runProbe = () => this.#deps.probe(probe, entry.instance, signal);
      return await this.#slots.run(owner, runProbe, signal);
    } catch (error) {
      if (signal.aborted || time.nowMs() - this.#warnedAtMs < WARNING_INTERVAL_MS) return undefined;
      this.#warnedAtMs = time.nowMs();
      const fields = { event: 'check.skipped', error: String(error) } as const;
      logger.warn(fields, 'this member could not run a health check');
      return undefined;
    }
  }
}

function stopChecks({ running }: Entry): void {
  for (const { controller } of running.values()) controller.abort();
  running.clear();
}

function toResult({ status, output, timedOut }: CheckResult): CheckResult {
  return { status, output, ...(timedOut && { timedOut }) };
}

/**
 * Returns the key that an owner's probes are charged to: its identity, or its host if it is
 * anonymous. Behind a load balancer, all anonymous owners connect from one address.
 */
function getOwnerKey({ identities, host }: InstanceOwner): string {
  return findAuthenticatedIdentity(identities) === undefined ? `ip:${host}` : quotaKey(identities);
}

/**
 * Chooses the member that probes an instance, by rendezvous hashing. All members get the same
 * result, and when a member is lost only its instances are reassigned.
 */
function assignMember(path: string, names: readonly string[]): string | undefined {
  const rank = (name: string) => createHash('sha256').update(`${name} ${path}`).digest('hex');
  return names
    .map((name) => [rank(name), name] as const)
    .sort()
    .at(-1)?.[1];
}
