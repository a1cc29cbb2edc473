/**
 * `rollcall drain TARGET -- COMMAND`: drains, waits for the callers, runs COMMAND, undrains, and waits
 * until the instances are healthy again.
 *
 * Invariants: it succeeds only if all of that has, so that a loop over hosts stops at the first
 * failure. It runs COMMAND only under its own drain, and lifts no other. The drain's reason
 * identifies the attempt while it runs, and tells afterwards whether it may be repeated.
 */

import { randomBytes } from 'node:crypto';
import type { Instance } from '../client/index.js';
import { describeDuration } from '../common/format/units.js';
import { inlineCommand, shellQuote } from '../common/lib/shell-quote.js';
import { sleep } from '../common/lib/time/timeout.js';
import { isRollcallError } from '../common/model/errors.js';
import { canRecheck, isProbe } from '../common/model/health-check.js';
import { isHealthy } from '../common/model/instance.js';
import { getCommandDeps } from './command-deps.js';
import { type DrainSelection, describeUnmetGoals, type Goal } from './drain-selection.js';
import { EXIT, Exit, Failure } from './errors.js';
import { runInForeground } from './exec/guarded-command.js';
import { onSignals } from './exec/signals.js';
import { describeAuthor } from './instance-actions.js';
import { describeInstanceName } from './option-parsers.js';
import { note, printable, printText } from './output.js';

const POLL_INTERVAL_MS = 250;

export interface DrainProcedureOptions {
  readonly commandLine: readonly string[];
  readonly reason: string;
  readonly force: boolean;
  readonly dryRun: boolean;
  /** How long the requests that no caller reports may take to finish before COMMAND. */
  readonly delayMs: number;
  /** How long the reported requests may take, and the instances to be healthy after COMMAND. */
  readonly waitMs: number;
  /** Drains the selection, and resolves once its callers know. */
  drain(reason: string): Promise<void>;
  /** Resolves once callers report no more requests on the instances, or after `waitMs`. */
  waitForRequests(instances: readonly Instance[]): Promise<void>;
}

/** A suspect has no runner for its checks, so an undrain would not repeat them. */
const isRegistered = ({ suspect }: Instance): boolean => !suspect;

export class DrainProcedure {
  readonly #selection: DrainSelection;
  readonly #options: DrainProcedureOptions;
  readonly #subject: string;
  readonly #undrainLine: string;
  readonly #ownReason: string;
  readonly #repeatableReason: string;
  #deadlineMs = 0;

  constructor(selection: DrainSelection, options: DrainProcedureOptions) {
    this.#selection = selection;
    this.#options = options;
    this.#subject = selection.args.join(' ').replace(/^--/, '');
    this.#undrainLine = inlineCommand`rollcall undrain ${selection.args}`;
    this.#ownReason = `${options.reason}, attempt ${randomBytes(3).toString('hex')}`;
    this.#repeatableReason = `${options.reason}, failed`;
  }

  async run(): Promise<void> {
    const { force, dryRun, drain } = this.#options;
    const drains = await this.#selection.readDrains();
    const other = drains.find(({ reason }) => reason !== this.#repeatableReason);
    if (other !== undefined && !force)
      throw new Failure(
        `${this.#subject} is already drained by ${describeAuthor(other)}, and this command would lift that drain`,
        `once that work has ended, run ${this.#undrainLine}, or add --force`,
      );
    const stopHandling = onSignals(['SIGINT', 'SIGTERM'], (signal) => {
      note(
        printable(`interrupted: if ${this.#subject} is still drained, run ${this.#undrainLine}`),
      );
      stopHandling();
      process.kill(process.pid, signal);
    });
    try {
      await drain(this.#ownReason);
      if (dryRun) printText(`would run ${this.#commandText}, and then undrain ${this.#subject}`);
      else await this.#restart();
    } finally {
      stopHandling();
    }
  }

  get #commandText(): string {
    return printable(this.#options.commandLine.map(shellQuote).join(' '));
  }

  async #restart(): Promise<void> {
    const { commandLine, delayMs, waitMs } = this.#options;
    const { time } = getCommandDeps();
    note(`waiting ${describeDuration(delayMs)} for active requests to finish`);
    await sleep(time, delayMs);
    await this.#options.waitForRequests(await this.#selection.readInstances());
    const before = await this.#selection.readInstances();
    const goals = this.#selection.listGoals(before);
    if (!(await this.#isStillDrained())) throw this.#createEndedError();
    note(`running ${this.#commandText}`);
    const code = await runInForeground(commandLine);
    this.#deadlineMs = time.nowMs() + waitMs;
    if (code !== 0) throw await this.#fail(code, `${commandLine[0]} exited with ${code}`, goals);

    // An instance that registered after the undrain could bring the results of its old process.
    await this.#waitFor(goals, isRegistered);
    await this.#undrain(before);
    await this.#waitFor(goals, isHealthy);
    printText(`${this.#subject} ${goals.length > 0 ? 'serves again' : 'has no instances'}`);
  }

  async #undrain(before: readonly Instance[]): Promise<void> {
    const kept = (await this.#readInstances()).filter((it) => isSameRegistration(it, before));
    if (!(await this.#isStillDrained())) {
      // The drain of a host ends when a new agent replaces the drained one.
      if (kept.length > 0) throw this.#createEndedError();
      return;
    }
    const unconfirmed = kept.filter(({ checks }) => !checks?.some(canRecheck));
    const outdated = unconfirmed.find(({ checks }) => checks?.some(isProbe));
    if (outdated !== undefined)
      throw new Failure(
        `${this.#subject} stays drained: the checks of ${describeInstanceName(outdated)} are not repeated after a drain, so their results may be those of the previous process`,
        `test the server, and run ${this.#undrainLine}; to avoid this, upgrade the cluster and the program that runs the checks`,
      );
    for (const name of unconfirmed.map(describeInstanceName))
      note(
        printable(`warning: no check confirms that ${name} has started, so it gets traffic now`),
      );
    await this.#retry(() => this.#selection.undrain(this.#options.reason));
    printText(`${this.#subject} undrained`);
  }

  /** Returns false if the drain has ended, and throws if another has replaced it. */
  async #isStillDrained(): Promise<boolean> {
    const drains = await this.#retry(() => this.#selection.readDrains());
    const other = drains.find(({ reason }) => reason !== this.#ownReason);
    if (other === undefined) return drains.length === this.#selection.drainCount;
    throw new Failure(
      `${this.#subject} has meanwhile been drained by ${describeAuthor(other)}, and stays drained`,
      `once that work has ended, run ${this.#undrainLine}`,
    );
  }

  #createEndedError(): Failure {
    const message = `the drain of ${this.#subject} has ended too early`;
    return new Failure(message, 'see `rollcall events audit`, and test the server');
  }

  async #waitFor(goals: readonly Goal[], counts: (instance: Instance) => boolean): Promise<void> {
    const { time } = getCommandDeps();
    for (let lastText = ''; ; await sleep(time, POLL_INTERVAL_MS)) {
      const text = describeUnmetGoals(goals, await this.#readInstances(), counts);
      if (text === '') return;
      if (time.nowMs() >= this.#deadlineMs) {
        const message = `${text} after ${describeDuration(this.#options.waitMs)}`;
        throw await this.#fail(EXIT.timeout, message, goals);
      }
      if (text !== lastText) note(printable(`waiting: ${text}`));
      lastText = text;
    }
  }

  /**
   * Records a failure in the drain's reason. A repeat would not know of the instances that a host has
   * lost, so those leave a drain that it refuses to lift.
   */
  async #fail(code: number, message: string, goals: readonly Goal[]): Promise<Exit> {
    const { reason, force } = this.#options;
    const hostGoals = goals.filter(({ id }) => id === undefined);
    const hasLost = describeUnmetGoals(hostGoals, await this.#readInstances(), isRegistered) !== '';
    if (!(await this.#isStillDrained()) && !hasLost)
      return new Exit(code, message, 'see `rollcall why SERVICE/ID`, or use a longer --wait');
    const failure = hasLost ? `${reason}, and instances are missing` : this.#repeatableReason;
    const state = await this.#selection.drain({ reason: failure, force }).then(
      () => 'stays drained',
      (error: Error) => `could not be marked as failed: ${error.message}`,
    );
    const hint = hasLost ? 'start its missing instances, and' : 'repeat this command, or';
    return new Exit(
      code,
      `${message}; ${this.#subject} ${state}`,
      `${hint} run ${this.#undrainLine}`,
    );
  }

  #readInstances(): Promise<readonly Instance[]> {
    return this.#retry(() => this.#selection.readInstances());
  }

  /** COMMAND may have restarted a member too, so an outage of the cluster does not end the wait. */
  async #retry<T>(request: () => Promise<T>): Promise<T> {
    const { time } = getCommandDeps();
    for (; ; await sleep(time, POLL_INTERVAL_MS)) {
      try {
        return await request();
      } catch (error) {
        const isRetryable = isRollcallError(error) && error.retryable;
        if (!isRetryable || time.nowMs() >= this.#deadlineMs) throw error;
      }
    }
  }
}

function isSameRegistration({ service, id, incarnation }: Instance, others: readonly Instance[]) {
  return others.some(
    (it) => it.service === service && it.id === id && it.incarnation === incarnation,
  );
}
