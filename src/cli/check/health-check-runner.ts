/**
 * Runs a periodic health check and updates the instance's state (STARTING, UP or DOWN) in the
 * catalog to match. Never rejects. The state last sent to the cluster is tracked separately from
 * the probe result, so that a failed update is retried.
 */
import type { InstanceState, Registration } from '../../client/index.js';
import { describeDuration } from '../../format/units.js';
import { runCheckLoop } from '../../lifecycle/health-check-loop.js';
import { CHECK_STARTING_INTERVAL_MS } from '../../model/client-limits.js';
import { isRollcallError } from '../../model/errors.js';
import type { CheckTarget } from '../option-parsers.js';
import { type ProbeFailure, probe } from './health-probes.js';

/** The parts of a registration that the health check needs. */
export type CheckedRegistration = Pick<Registration, 'signal' | 'setState'>;

export interface CheckOptions extends Thresholds {
  readonly target: CheckTarget;
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** Logs a message about the instance for the user. */
  readonly log: (text: string) => void;
}

/**
 * The timeout for sending a state change to the cluster. A failed update is retried after the next
 * probe.
 */
const SET_STATE_TIMEOUT_MS = 2_000;
/**
 * The random jitter of the probe interval, as a fraction of it, so that many checks of one server
 * spread out.
 */
const JITTER = 0.1;

/** Runs the health check until `signal` aborts or the registration ends. */
export async function runHealthCheck(
  registration: CheckedRegistration,
  options: CheckOptions,
  signal: AbortSignal,
): Promise<void> {
  const stopSignal = AbortSignal.any([signal, registration.signal]);
  const reporter = new StateReporter(registration, options);
  const { target, timeoutMs } = options;
  const timeoutMessage = `no response within ${describeDuration(timeoutMs)}`;
  await runCheckLoop(
    {
      runCheck: (probeSignal) => probe(target, probeSignal),
      timeoutMs,
      onResult: async (result, hasTimedOut) => {
        if (result.status === 'fulfilled') await reporter.report(result.value, stopSignal);
        else if (hasTimedOut) await reporter.report(timeoutMessage, stopSignal);
        else reporter.reportProbeError(result.reason as Error);
        return reporter.pauseMs * (1 + JITTER * (2 * Math.random() - 1));
      },
    },
    stopSignal,
  );
}

class StateReporter {
  readonly #registration: CheckedRegistration;
  readonly #options: CheckOptions;
  readonly #tracker: HealthStateTracker;
  /**
   * The state last confirmed by the cluster, or undefined if an update failed and the outcome is
   * unknown.
   */
  #reportedState: CheckedState | undefined = 'STARTING';
  #couldProbe = true;
  /**
   * The failure reason of the latest probe, or undefined if it passed. The reason can change while
   * the instance's state does not, for example from "connection refused" to a persistent 404.
   */
  #latestFailure: ProbeFailure;
  #repeatCount = 0;
  /** The failure reason that was last logged. */
  #loggedFailure: ProbeFailure;

  constructor(registration: CheckedRegistration, options: CheckOptions) {
    this.#registration = registration;
    this.#options = options;
    this.#tracker = new HealthStateTracker(options);
  }

  /**
   * The delay before the next probe. It is shorter while the instance is STARTING, to detect
   * readiness quickly.
   */
  get pauseMs(): number {
    const { intervalMs } = this.#options;
    if (this.#tracker.state !== 'STARTING') return intervalMs;
    return Math.min(intervalMs, CHECK_STARTING_INTERVAL_MS);
  }

  /**
   * Logs, once, that the probe could not run because this process lacks a resource such as file
   * descriptors. The instance's state is left unchanged.
   */
  reportProbeError({ message }: Error): void {
    if (this.#couldProbe) this.#options.log(`cannot be checked: ${message}`);
    this.#couldProbe = false;
  }

  async report(failure: ProbeFailure, stopSignal: AbortSignal): Promise<void> {
    this.#couldProbe = true;
    const { fall, log } = this.#options;
    const state = this.#tracker.report(failure === undefined);
    this.#repeatCount = failure === this.#latestFailure ? this.#repeatCount + 1 : 1;
    this.#latestFailure = failure;
    const isNewFailure = this.#repeatCount >= fall && failure !== this.#loggedFailure;
    const isSlowToStart = state === 'STARTING' && this.#tracker.streak === fall;
    const isFailing = state !== 'UP' && failure !== undefined;
    if (isFailing && state === this.#reportedState && (isSlowToStart || isNewFailure)) {
      this.#loggedFailure = failure;
      log(`is still ${state}: health check fails: ${failure}`);
    }
    if (state === this.#reportedState) return;
    this.#loggedFailure = failure;
    const wasReported = await this.#publishState(
      state,
      failure ?? 'health check succeeds',
      stopSignal,
    );
    this.#reportedState = wasReported ? state : undefined;
  }

  async #publishState(
    state: CheckedState,
    reason: string,
    stopSignal: AbortSignal,
  ): Promise<boolean> {
    const { log } = this.#options;
    try {
      const callOptions = { timeoutMs: SET_STATE_TIMEOUT_MS, signal: stopSignal };
      const { revision } = await this.#registration.setState(state, callOptions);
      log(`${state}: ${reason}, rev ${revision}`);
      return true;
    } catch (error) {
      if (!isRollcallError(error)) throw error;
      const shouldLog = this.#reportedState !== undefined && !stopSignal.aborted;
      if (shouldLog) log(`${state}: ${reason}; not yet reported to the cluster: ${error.message}`);
      return false;
    }
  }
}

type CheckedState = InstanceState & ('STARTING' | 'UP' | 'DOWN');

interface Thresholds {
  /** The number of consecutive successes that mark the instance UP. */
  readonly rise: number;
  /** The number of consecutive failures that mark the instance DOWN. */
  readonly fall: number;
}

/**
 * Derives an instance's state from probe results, using rise and fall thresholds. Has no side
 * effects. Invariant: an instance that has never passed stays STARTING however often its check
 * fails, because it is slow to start rather than broken.
 */
export class HealthStateTracker {
  readonly #thresholds: Thresholds;
  #state: CheckedState = 'STARTING';
  #hasEverPassed = false;
  #lastPassed = false;
  #streak = 0;

  constructor(thresholds: Thresholds) {
    this.#thresholds = thresholds;
  }

  get state(): CheckedState {
    return this.#state;
  }

  /** The number of consecutive probes, including the latest, that all passed or all failed. */
  get streak(): number {
    return this.#streak;
  }

  /** Records one probe result and returns the resulting state. */
  report(hasPassed: boolean): CheckedState {
    this.#streak = hasPassed === this.#lastPassed ? this.#streak + 1 : 1;
    this.#lastPassed = hasPassed;
    this.#hasEverPassed ||= hasPassed;
    const { rise, fall } = this.#thresholds;
    if (hasPassed && this.#streak >= rise) this.#state = 'UP';
    if (!hasPassed && this.#hasEverPassed && this.#streak >= fall) this.#state = 'DOWN';
    return this.#state;
  }
}
