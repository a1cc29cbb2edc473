/** Runs the probes of one instance, and times its TTLs and its deregistration. */
import { isDeepStrictEqual } from 'node:util';
import {
  addJitter,
  type Check,
  joinRuns,
  runCheck,
  runPeriodically,
} from '../../common/health/check-loop.js';
import { isDefaultTarget, type ProbeMemory } from '../../common/health/default-probe.js';
import { ResultStreak } from '../../common/health/result-streak.js';
import type { Cancel, Time } from '../../common/lib/environment.js';
import type { CheckResult, HealthCheck, Probe } from '../../common/model/health-check.js';
import type { InstanceRecord } from './instance-record.js';
import { PROBE_BATCH_MS } from './limits.js';
import type { RegistryDeps } from './registry-deps.js';
import type { CommandProbe } from './service-definition.js';

export interface InstanceChecksDeps
  extends Pick<RegistryDeps, 'loadCheck' | 'checkTimers' | 'random'> {
  readonly time: Pick<Time, 'after' | 'nowMs'>;
  /** Whether the stored results continue a registration. Otherwise each probe's first result decides. */
  readonly isContinued: boolean;
  /** Records a result, unless `isCurrent` returns false by the time of the change. */
  onResult(checkId: string, result: CheckResult, isCurrent: () => boolean): Promise<void>;
  /** Returns whether the cluster serves the instance as a suspect, which defers its deregistration. */
  isServed(): boolean;
  /** Called when a check has been critical for its `deregisterAfterMs`. */
  onCriticalTooLong(checkId: string, isCurrent: () => boolean): void;
  /** Called when a probe begins to have no result, because the agent lacks a resource. */
  onSkipped(checkId: string, error: Error): void;
}

interface Timer {
  readonly ms: number;
  readonly cancel: Cancel;
}

interface RunningCheck {
  readonly probe: Probe | CommandProbe | undefined;
  controller: AbortController;
  /** The check as it is recorded. */
  current: HealthCheck;
  /** It outlasts a recheck, which restarts the schedule. */
  streak?: ResultStreak | undefined;
  /** For a default probe: runs it outside its schedule, or joins the current run. */
  runNow?: () => Promise<void>;
  ttl?: Timer | undefined;
  deregistration?: Timer | undefined;
}

export class InstanceChecks {
  readonly #deps: InstanceChecksDeps;
  readonly #running = new Map<string, RunningCheck>();
  /** The revision of the last recheck, which all results carry. */
  #recheckRevision: number | undefined;

  constructor(deps: InstanceChecksDeps) {
    this.#deps = deps;
  }

  /** Starts and stops checks. One whose definition is unchanged keeps its schedule. */
  update({ extension, commands }: InstanceRecord): void {
    const { definitions, health } = extension;
    this.#recheckRevision ??= Math.max(0, ...health.checks.map((it) => it.recheckRevision ?? 0));
    for (const id of this.#running.keys()) if (!definitions.has(id)) this.#stopCheck(id);
    for (const check of health.checks.filter(({ id }) => definitions.has(id))) {
      const { id } = check;
      const { probe: networkProbe, ttlMs, deregisterAfterMs } = definitions.get(id)!;
      const probe = commands.get(id) ?? networkProbe;
      if (!isDeepStrictEqual(this.#running.get(id)?.probe, probe)) this.#stopCheck(id);
      const running = this.#running.get(id) ?? this.#startCheck(check, probe);
      running.current = check;
      if (probe === undefined && running.ttl?.ms !== ttlMs) this.#startTtl(id, running, ttlMs);
      this.#updateDeregistration(check, running, deregisterAfterMs);
    }
  }

  /** Restarts the TTL of a check, if it has one. */
  restartTtl(checkId: string): void {
    const running = this.#running.get(checkId);
    if (running?.ttl !== undefined) this.#startTtl(checkId, running, running.ttl.ms);
  }

  /** Runs every probe now. A run in progress is abandoned, because it has begun too early. */
  recheck(revision: number): void {
    this.#recheckRevision = revision;
    for (const running of this.#running.values()) {
      running.controller.abort();
      running.controller = new AbortController();
      void this.#runProbe(running);
    }
  }

  /** Runs the default probe now, if there is one. Other checks count their runs. */
  async runDefaultProbe(): Promise<void> {
    for (const { runNow } of this.#running.values()) if (runNow !== undefined) return runNow();
  }

  stop(): void {
    for (const id of this.#running.keys()) this.#stopCheck(id);
  }

  #startCheck(current: HealthCheck, probe: RunningCheck['probe']): RunningCheck {
    const running = { probe, current, controller: new AbortController() };
    this.#running.set(current.id, running);
    void this.#runProbe(running);
    return running;
  }

  #stopCheck(id: string): void {
    const running = this.#running.get(id);
    if (running === undefined) return;
    this.#running.delete(id);
    running.controller.abort();
    running.ttl?.cancel();
    running.deregistration?.cancel();
    running.ttl = undefined;
    running.deregistration = undefined;
  }

  async #runProbe(running: RunningCheck): Promise<void> {
    const { probe } = running;
    if (probe === undefined) return;
    const { id } = running.current;
    const { signal } = running.controller;
    const recheckRevision = this.#recheckRevision!;
    let hasResult = this.#deps.isContinued || running.streak !== undefined;
    const streak = running.streak ?? new ResultStreak(probe);
    running.streak = streak;
    const isDefault = 'target' in probe && isDefaultTarget(probe.target);
    // A recheck starts without memory, because the server may have been restarted.
    const memory: ProbeMemory = {};
    let reusedCheck: Check | undefined;
    let couldRun = true;
    const run = joinRuns(async () => {
      try {
        const check = reusedCheck ?? (await this.#deps.loadCheck(probe, memory));
        const result = await runCheck(check, probe.timeoutMs, signal, this.#deps.checkTimers);
        // Finding the host's address costs as much as a default probe, and can wait until one fails.
        reusedCheck = isDefault && result.status === 'passing' ? check : undefined;
        couldRun = true;
        // One result confirms or ends a good status from before the registration or the last recheck.
        const { current } = running;
        const isUnconfirmed =
          current.status !== 'critical' &&
          (!hasResult || current.recheckRevision !== recheckRevision);
        hasResult = true;
        if (streak.record(result) || isUnconfirmed)
          await this.#deps.onResult(id, { ...result, recheckRevision }, () => !signal.aborted);
      } catch (error) {
        if (couldRun && !signal.aborted) this.#deps.onSkipped(id, error as Error);
        couldRun = false;
      }
    });
    if (isDefault) running.runNow = run;
    const getIntervalMs = () => (isDefault ? this.#spread(probe.intervalMs) : probe.intervalMs);
    return runPeriodically(run, { time: this.#deps.time, getIntervalMs }, signal);
  }

  /** Default probes share one interval. Jitter keeps them from all running at once. */
  #spread(intervalMs: number): number {
    const ms = addJitter(intervalMs, this.#deps.random);
    return ms - ((this.#deps.time.nowMs() + ms) % PROBE_BATCH_MS);
  }

  #startTtl(id: string, running: RunningCheck, ms: number): void {
    running.ttl?.cancel();
    const result = { status: 'critical', output: 'TTL expired', timedOut: true } as const;
    const expire = (): void => void this.#deps.onResult(id, result, () => running.ttl === timer);
    const timer = { ms, cancel: this.#deps.time.after(ms, expire) };
    running.ttl = timer;
  }

  #updateDeregistration({ id, status }: HealthCheck, running: RunningCheck, afterMs: number): void {
    const ms = status === 'critical' ? afterMs : 0;
    if ((running.deregistration?.ms ?? 0) === ms) return;
    running.deregistration?.cancel();
    running.deregistration = undefined;
    if (ms > 0) this.#startDeregistration(id, running, ms, false);
  }

  /** An instance that was served gets the full time again, in which it can recover like the others. */
  #startDeregistration(id: string, running: RunningCheck, ms: number, wasServed: boolean): void {
    const expire = (): void => {
      const isServed = this.#deps.isServed();
      if (isServed || wasServed) this.#startDeregistration(id, running, ms, isServed);
      else this.#deps.onCriticalTooLong(id, () => running.deregistration === timer);
    };
    const timer: Timer = { ms, cancel: this.#deps.time.after(ms, expire) };
    running.deregistration = timer;
  }
}
