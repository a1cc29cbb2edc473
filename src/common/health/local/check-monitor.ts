/**
 * Runs the health checks of a registering program, for `rollcall register` and `register`.
 * It reports each change of a check's status, and ends the instance's STARTING state once no check
 * is starting. The checks run whether or not the cluster is reachable.
 */
import { setMaxListeners } from 'node:events';
import { inspect } from 'node:util';
import type { Random } from '../../lib/environment.js';
import { systemRandom } from '../../lib/system-random.js';
import { TIMER_MS_MAX } from '../../lib/time/system-clock.js';
import {
  type CheckKind,
  type CheckReport,
  type CheckResult,
  isSameResult,
  pickResult,
} from '../../model/health-check.js';
import type { CheckFunction, PeriodicCheck } from '../../model/periodic-check.js';
import {
  abandonOnAbort,
  addJitter,
  CHECK_TIMERS,
  type Check,
  type CheckTimers,
  joinRuns,
  runCheck,
  runPeriodically,
} from '../check-loop.js';
import type { DefaultTarget, ProbeMemory } from '../default-probe.js';
import { CHECK_STARTING_INTERVAL_MS } from '../limits.js';
import { type InstanceEndpoint, parseProbeUrl } from '../probe-target.js';
import { createResult } from '../probes/probe-policy.js';
import { toProbeSettings } from './check-options.js';
import { type CheckedState, HealthStateTracker } from './health-state.js';

const INTERVAL_MS_DEFAULT = 5_000;
const TIMEOUT_MS_DEFAULT = 2_000;
const FAILURES_DEFAULT = 2;
/** The timeout of a write to the cluster. A failed write is repeated after the next result. */
const REPORT_TIMEOUT_MS = 2_000;

interface WriteOptions {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

interface WriteResult {
  readonly revision: number;
}

/** The registration that receives the results. */
export interface CheckSink {
  reportCheck(
    check: CheckReport,
    options: WriteOptions & { readonly isPeriodic: true },
  ): Promise<WriteResult>;
  /** Changes the instance's own state to UP, if it is still STARTING. */
  markStarted(options: WriteOptions): Promise<WriteResult>;
  /** Calls the listener whenever the cluster waits for a new run of the checks. */
  onRecheck(listener: (revision: number) => void): void;
}

/** A check of the application, or the default probe with its schedule. */
export interface MonitorCheck extends Omit<PeriodicCheck, 'probe'> {
  readonly probe: PeriodicCheck['probe'] | DefaultTarget;
}

export interface CheckMonitorOptions {
  readonly checks: readonly MonitorCheck[];
  /** A static instance outlives its monitor, so the end of its drain must not wait for one. */
  readonly isStatic?: boolean | undefined;
  /** Returns the address on which the server listens, for URLs without a host. */
  readonly getEndpoint: () => InstanceEndpoint;
  /** Logs a message whose subject is the instance, such as "DOWN: check db: 503, rev 7". */
  readonly log: (level: 'info' | 'warn', text: string) => void;
  /** Called when the state that the checks give the instance changes. */
  readonly onStateChange?: (state: CheckedState) => void;
  /** Called with the error of each failed run of a check function. */
  readonly onFunctionError?: (error: unknown) => void;
  readonly random?: Random;
  readonly timers?: CheckTimers | undefined;
}

interface MonitoredCheck {
  readonly options: MonitorCheck;
  readonly kind: CheckKind;
  readonly run: Check;
  readonly tracker: HealthStateTracker;
  readonly failuresBeforeCritical: number;
  /** The result that the cluster confirmed. Undefined before that, and after a failed write. */
  reported?: CheckResult | undefined;
  /**
   * The output of the latest result, and how often it was repeated. It can change while the status
   * does not, for example from "connection refused" to a persistent 404.
   */
  latestOutput?: string;
  repeatCount: number;
  loggedOutput?: string;
  couldRun: boolean;
  /** Runs the check outside its schedule, or joins the current run. */
  runNow?: () => Promise<void>;
}

export class CheckMonitor {
  readonly #options: CheckMonitorOptions;
  readonly #checks: readonly MonitoredCheck[];
  readonly #stopController = new AbortController();
  /** Ends the current runs and their schedules. */
  #loopController = new AbortController();
  #recheckRevision = 0;
  #sink: CheckSink | undefined;
  #firstRuns: Promise<unknown> | undefined;
  #isMarkedStarted = false;
  #isSyncing = false;
  #needsSync = false;
  #hasSyncFailed = false;

  /** The checks must have passed `validatePeriodicChecks`. */
  constructor(options: CheckMonitorOptions) {
    this.#options = options;
    this.#checks = options.checks.map((check) => {
      const { successesBeforePassing = 1, failuresBeforeCritical = FAILURES_DEFAULT } = check;
      const tracker = new HealthStateTracker({ successesBeforePassing, failuresBeforeCritical });
      const progress = { tracker, failuresBeforeCritical, repeatCount: 0, couldRun: true };
      return { ...progress, ...createCheck(check, options), options: check };
    });
  }

  get state(): CheckedState {
    const states = this.#checks.map(({ tracker }) => tracker.state);
    if (states.includes('STARTING')) return 'STARTING';
    return states.includes('DOWN') ? 'DOWN' : 'UP';
  }

  /** The checks that have a status, for a registration that is about to be made. */
  get reports(): CheckReport[] {
    return this.#checks.flatMap((check) => toReport(check) ?? []);
  }

  /** Starts the checks once. Resolves when each has run, or when the monitor is stopped. */
  async start(): Promise<void> {
    this.#firstRuns ??= this.#startLoops();
    await this.#firstRuns;
  }

  /** Starts reporting to a registration. */
  reportTo(sink: CheckSink): void {
    if (sink !== this.#sink) sink.onRecheck((revision) => this.#recheck(revision));
    this.#sink = sink;
    void this.#sync();
  }

  /** Runs the default probe now, if there is one. Other checks count their runs, so no caller may cause one. */
  async runDefaultProbe(): Promise<void> {
    await this.#checks.find(({ options }) => typeof options.probe === 'object')?.runNow?.();
  }

  stop(): void {
    this.#stopController.abort();
    this.#loopController.abort();
  }

  /** Stops the monitor as soon as the signal aborts. */
  stopOn(signal: AbortSignal): void {
    if (signal.aborted) this.stop();
    else signal.addEventListener('abort', () => this.stop(), { once: true });
  }

  /** Runs every check now. A run in progress is abandoned, because it has begun too early. */
  #recheck(revision: number): void {
    if (this.#stopController.signal.aborted) return;
    this.#recheckRevision = revision;
    if (this.#firstRuns === undefined) return;
    this.#loopController.abort();
    this.#loopController = new AbortController();
    void this.#startLoops();
  }

  #startLoops(): Promise<unknown> {
    const { signal } = this.#loopController;
    // Each check listens to the signal while it runs and while it waits.
    setMaxListeners(0, signal);
    return Promise.all(this.#checks.map((check) => this.#startLoop(check, signal)));
  }

  #startLoop(check: MonitoredCheck, signal: AbortSignal): Promise<void> {
    const { timers = CHECK_TIMERS } = this.#options;
    const schedule = { time: timers, getIntervalMs: () => this.#getIntervalMs(check) };
    const runNow = joinRuns(() => this.#run(check, signal));
    check.runNow = runNow;
    return new Promise((resolve) => {
      const run = () => runNow().then(resolve);
      void runPeriodically(run, schedule, signal).then(resolve);
    });
  }

  #getIntervalMs({ options, tracker }: MonitoredCheck): number {
    const { intervalMs = INTERVAL_MS_DEFAULT } = options;
    const { random = systemRandom } = this.#options;
    const maxMs = tracker.state === 'STARTING' ? CHECK_STARTING_INTERVAL_MS : TIMER_MS_MAX;
    return Math.min(addJitter(intervalMs, random), maxMs);
  }

  async #run(check: MonitoredCheck, signal: AbortSignal): Promise<void> {
    const { id, timeoutMs = TIMEOUT_MS_DEFAULT } = check.options;
    const { timers, isStatic } = this.#options;
    const result = await runCheck(check.run, timeoutMs, signal, timers).catch(
      ({ message }: Error) => {
        if (check.couldRun && !signal.aborted)
          this.#options.log('warn', `cannot run check ${id}: ${message}`);
      },
    );
    if (signal.aborted) return;
    check.couldRun = result !== undefined;
    if (result === undefined) return;
    const previousState = this.state;
    check.tracker.record(isStatic ? result : { ...result, recheckRevision: this.#recheckRevision });
    if (this.state !== previousState) this.#options.onStateChange?.(this.state);
    this.#logNewFailure(check, result);
    void this.#sync();
  }

  /** Logs a persistent new output of a critical check, which the cluster does not record. */
  #logNewFailure(check: MonitoredCheck, { status, output }: CheckResult): void {
    check.repeatCount = output === check.latestOutput ? check.repeatCount + 1 : 1;
    check.latestOutput = output;
    if (status !== 'critical' || check.reported?.status !== 'critical') return;
    if (check.repeatCount < check.failuresBeforeCritical || output === check.loggedOutput) return;
    check.loggedOutput = output;
    this.#options.log('warn', `is still ${this.state}: ${describeResult(toReport(check)!)}`);
  }

  /** Sends one write at a time, so that a slow cluster does not delay the checks. */
  async #sync(): Promise<void> {
    this.#needsSync = true;
    const sink = this.#sink;
    if (sink === undefined || this.#isSyncing) return;
    this.#isSyncing = true;
    while (this.#needsSync && !this.#stopController.signal.aborted) {
      this.#needsSync = false;
      await this.#writeChanges(sink);
    }
    this.#isSyncing = false;
  }

  /** Writes the checks before the state, so that an instance that is DOWN is never listed as UP. */
  async #writeChanges(sink: CheckSink): Promise<void> {
    const { signal } = this.#stopController;
    const writeOptions = { timeoutMs: REPORT_TIMEOUT_MS, signal };
    const { state } = this;
    const changes = this.#checks.flatMap((check) => {
      const report = toReport(check);
      const isReported = report && check.reported && isSameResult(report, check.reported);
      return report && !isReported ? [{ check, report }] : [];
    });
    const endsStartup = state !== 'STARTING' && !this.#isMarkedStarted;
    if (changes.length === 0 && !endsStartup) return;
    const reports = changes.length > 0 ? changes.map(({ report }) => report) : this.reports;
    const prefix = state === 'STARTING' ? 'is still ' : '';
    const text = `${prefix}${state}: ${reports.map(describeResult).join('; ')}`;
    try {
      // All results are handed over at once. The registration keeps them even if a write fails.
      const writes = changes.map(async ({ check, report }) => {
        check.reported = undefined;
        const { revision } = await sink.reportCheck(report, { ...writeOptions, isPeriodic: true });
        check.reported = report;
        check.loggedOutput = report.output;
        return revision;
      });
      await Promise.allSettled(writes);
      let revision = Math.max(0, ...(await Promise.all(writes)));
      // A shutdown may have begun meanwhile, whose DRAINING state must stay.
      signal.throwIfAborted();
      if (endsStartup) ({ revision } = await sink.markStarted(writeOptions));
      this.#isMarkedStarted ||= endsStartup;
      this.#hasSyncFailed = false;
      this.#options.log(state === 'UP' ? 'info' : 'warn', `${text}, rev ${revision}`);
    } catch (error) {
      const reason = (error as Error).message;
      if (!this.#hasSyncFailed && !signal.aborted)
        this.#options.log('warn', `${text}; not yet reported to the cluster: ${reason}`);
      this.#hasSyncFailed = true;
    }
  }
}

function toReport({ options, kind, tracker }: MonitoredCheck) {
  const { result } = tracker;
  return result && { id: options.id, kind, ...pickResult(result) };
}

function describeResult({ id, status, output }: CheckReport): string {
  return `check ${id} is ${status}${output === '' ? '' : `: ${output}`}`;
}

function createCheck(
  check: MonitorCheck,
  { getEndpoint, onFunctionError }: CheckMonitorOptions,
): Pick<MonitoredCheck, 'kind' | 'run'> {
  const { probe } = check;
  if (typeof probe === 'function')
    return { kind: 'custom', run: createFunctionCheck(probe, onFunctionError) };
  // Programs that have only check functions do not load the network probes.
  const probes = import('../probes/probe.js');
  if (typeof probe !== 'string') {
    const memory: ProbeMemory = {};
    const run: Check = async (signal) => (await probes).createDefaultProbe(probe, memory)(signal);
    return { kind: probe.kind, run };
  }
  const getTarget = () =>
    parseProbeUrl(probe, getEndpoint(), toProbeSettings({ ...check, probe }))!;
  const run: Check = async (signal) => (await probes).createProbe(getTarget())(signal);
  return { kind: getTarget().kind, run };
}

function createFunctionCheck(check: CheckFunction, onError?: (error: unknown) => void): Check {
  return async (signal) => {
    try {
      if ((await abandonOnAbort(() => check({ signal }), signal)) === true)
        return createResult('passing', '');
      throw new Error('the health check did not return true');
    } catch (error) {
      signal.throwIfAborted();
      onError?.(error);
      return createResult('critical', error instanceof Error ? error.message : inspect(error));
    }
  };
}
