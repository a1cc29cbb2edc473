/**
 * Runs the probes of managed instances. Every member has a runner. One reachable member probes each
 * instance, and another takes over when that member fails or cannot reach the target. A runner has no
 * timer while no instance has a probe.
 */
import { createHash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { findAuthenticatedIdentity, quotaKey } from '../../../common/admission/fair-share.js';
import { runPeriodically } from '../../../common/health/check-loop.js';
import { ResultStreak } from '../../../common/health/result-streak.js';
import type { Cancel, Logger, Time } from '../../../common/lib/environment.js';
import { findCheck } from '../../../common/model/extension-changes.js';
import {
  type CheckResult,
  type HealthCheck,
  hasNoResponse,
  type Probe,
  pickResult,
} from '../../../common/model/health-check.js';
import type { ReportCheck } from '../../../common/model/health-commands.js';
import type { InstanceExtension, InstanceOwner } from '../../../common/model/instance-extension.js';
import { listFailedProbers } from '../../../common/model/probe-confirmation.js';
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

/** The result of a probe. It is forbidden if the target is not in this member's allowlist. */
export type ProbeResult = CheckResult & { readonly isForbidden?: true };

export type ProbeReport = Pick<ReportCheck, 'checkId' | 'result' | 'source'>;

export interface ProbeRunnerDeps {
  readonly time: Pick<Time, 'after' | 'nowMs'>;
  readonly logger: Pick<Logger, 'warn'>;
  readonly selfName: string;
  /** Returns the members that can run probes, or undefined while this member has no quorum. */
  getMembers(): readonly string[] | undefined;
  /** Returns whether the cluster's version has a `recheckRevision` in the results of checks. */
  canRecheck(): boolean;
  /** Runs one probe with its timeout. Rejects if it has no result, or if `signal` aborts. */
  probe(probe: Probe, instance: ProbedInstance, signal: AbortSignal): Promise<ProbeResult>;
  /** Reports a result to the cluster. Never rejects: the next probe reports again. */
  report(instance: ProbedInstance, report: ProbeReport): Promise<void>;
}

interface RunningCheck {
  readonly probe: Probe;
  readonly controller: AbortController;
  readonly streak: ResultStreak;
  readonly recheckRevision: number;
}

interface Entry {
  instance: ProbedInstance;
  /** The checks that this member runs, by id. */
  readonly running: Map<string, RunningCheck>;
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
    const ranking = rankMembers(path, this.#members);
    const assigned = new Map<string, Probe>();
    for (const check of extension.health.checks) {
      const probe = extension.definitions.get(check.id)?.probe;
      if (probe && selectProbers(check, ranking).includes(this.#deps.selfName))
        assigned.set(check.id, probe);
    }
    for (const [checkId, { probe, controller }] of entry.running) {
      if (isDeepStrictEqual(assigned.get(checkId), probe)) continue;
      controller.abort();
      entry.running.delete(checkId);
    }
    const requested = extension.health.annotations?.recheckRevision;
    for (const [checkId, probe] of assigned) {
      const running = entry.running.get(checkId);
      const recheckRevision = Number(
        requested ??
          running?.recheckRevision ??
          findCheck(extension, checkId)!.recheckRevision ??
          0,
      );
      if (running?.recheckRevision === recheckRevision) continue;
      // A recheck runs at once, and abandons a run that has begun too early.
      running?.controller.abort();
      const streak = running?.streak ?? new ResultStreak(probe);
      const controller = new AbortController();
      this.#start(entry, checkId, { probe, controller, streak, recheckRevision });
    }
  }

  #start(entry: Entry, checkId: string, running: RunningCheck): void {
    const { probe, streak, recheckRevision } = running;
    const { signal } = running.controller;
    const getCheck = () => findCheck(entry.instance.extension, checkId)!;
    // Another member has reached the threshold of failures, so one more confirms it.
    let isConfirming = listFailedProbers(getCheck()).some(
      ({ outcome }) => outcome === 'unreachable',
    );
    const run = async (): Promise<void> => {
      const result = await this.#probe(entry, probe, signal);
      if (result === undefined || signal.aborted) return;
      isConfirming &&= hasNoResponse(result);
      const isFinal = streak.record(result) || isConfirming || result.status === getCheck().status;
      const kind = result.isForbidden ? 'forbidden' : isFinal ? 'final' : 'provisional';
      const source = { member: this.#deps.selfName, liveMembers: this.#members, kind } as const;
      const reported = pickResult(
        this.#deps.canRecheck() ? { ...result, recheckRevision } : result,
      );
      await this.#deps.report(entry.instance, { checkId, result: reported, source });
    };
    entry.running.set(checkId, running);
    const schedule = { time: this.#deps.time, getIntervalMs: () => probe.intervalMs };
    void runPeriodically(run, schedule, signal);
  }

  async #probe(entry: Entry, probe: Probe, signal: AbortSignal): Promise<ProbeResult | undefined> {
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

/**
 * Returns the key that an owner's probes are charged to: its identity, or its host if it is
 * anonymous. Behind a load balancer, all anonymous owners connect from one address.
 */
function getOwnerKey({ identities, host }: InstanceOwner): string {
  return findAuthenticatedIdentity(identities) === undefined ? `ip:${host}` : quotaKey(identities);
}

/**
 * Orders the members for an instance, by rendezvous hashing. All members get the same result, and
 * when a member is lost only its instances are reassigned.
 */
function rankMembers(path: string, names: readonly string[]): string[] {
  const rank = (name: string) => createHash('sha256').update(`${name} ${path}`).digest('hex');
  return names
    .map((name) => [rank(name), name] as const)
    .sort()
    .map(([, name]) => name)
    .reverse();
}

/**
 * Returns the members that run a check: the first that has not failed to reach the target, and
 * those that have, so that they notice when they reach it again.
 */
function selectProbers(check: HealthCheck, ranking: readonly string[]): string[] {
  const failed = listFailedProbers(check).map(({ member }) => member);
  return [...failed, ...ranking.filter((name) => !failed.includes(name)).slice(0, 1)];
}
