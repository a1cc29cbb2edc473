/**
 * `rollcall drain TARGET -- COMMAND`: drains, waits for the callers, runs COMMAND, undrains, and waits
 * until the instances are healthy again.
 *
 * Invariants: it succeeds only if all of that has, so that a loop over hosts stops at the first
 * failure. It runs COMMAND only under its own drain, and lifts no other. The drain's reason
 * identifies the attempt, and tells whether a repeat may take the drain over: before COMMAND has
 * started, which needs no write of an attempt that is killed or cut off, and after a failure.
 */

import { randomBytes } from 'node:crypto';
import type { Instance } from '../client/index.js';
import { describeDuration } from '../common/format/units.js';
import { inlineCommand, shellQuote } from '../common/lib/shell-quote.js';
import { sleep, startTimer } from '../common/lib/time/timeout.js';
import { isRollcallError } from '../common/model/errors.js';
import { canRecheck, isProbe } from '../common/model/health-check.js';
import { isHealthy } from '../common/model/instance.js';
import { getCommandDeps } from './command-deps.js';
import {
  type DrainSelection,
  describeUnmetGoals,
  findSuccessors,
  type Goal,
} from './drain-selection.js';
import { describeFailure, EXIT, Exit, Failure } from './errors.js';
import { runInForeground } from './exec/guarded-command.js';
import { onSignals } from './exec/signals.js';
import { describeAuthor } from './instance-actions.js';
import { describeInstanceName } from './option-parsers.js';
import { note, printable, printText } from './output.js';

const POLL_INTERVAL_MS = 250;
/** How long an interrupted attempt may take to record its failure. */
const INTERRUPT_MS_MAX = 3_000;
const NOT_STARTED = ', not started';

export interface DrainProcedureOptions {
  readonly commandLine: readonly string[];
  readonly reason: string;
  readonly force: boolean;
  readonly dryRun: boolean;
  /** How long the instances may take to be healthy after COMMAND. */
  readonly waitMs: number;
  /** Called when the cluster has responded for the first time. */
  onConnected(): void;
  /** Drains the selection, and resolves once its callers know. */
  drain(reason: string): Promise<void>;
  /** Resolves once the active requests on the instances have ended, or have had their time. */
  waitForRequests(instances: readonly Instance[]): Promise<void>;
}

/** A suspect has no runner for its checks, so an undrain would not repeat them. */
const isRegistered = ({ suspect }: Instance): boolean => !suspect;

export class DrainProcedure {
  readonly #selection: DrainSelection;
  readonly #options: DrainProcedureOptions;
  readonly #subject: string;
  readonly #undrainLine: string;
  readonly #runningReason: string;
  readonly #repeatableReason: string;
  #phase: 'draining' | 'running' | 'undrained' = 'draining';
  #goals: readonly Goal[] = [];
  #signal: NodeJS.Signals | undefined;
  #deadlineMs = 0;

  constructor(selection: DrainSelection, options: DrainProcedureOptions) {
    this.#selection = selection;
    this.#options = options;
    this.#subject = selection.args.join(' ').replace(/^--/, '');
    this.#undrainLine = inlineCommand`rollcall undrain ${selection.args}`;
    this.#runningReason = `${options.reason}, attempt ${randomBytes(3).toString('hex')}`;
    this.#repeatableReason = `${options.reason}, failed`;
  }

  async run(): Promise<void> {
    const { force, dryRun, drain, onConnected } = this.#options;
    const drains = await this.#selection.readDrains();
    onConnected();
    const other = drains.find(({ reason }) => !this.#mayTakeOver(reason));
    if (other !== undefined && !force)
      throw new Failure(
        `${this.#subject} is already drained by ${describeAuthor(other)}, and this command would lift that drain`,
        `once that work has ended, run ${this.#undrainLine}, or add --force`,
      );
    const stopHandling = onSignals(['SIGINT', 'SIGTERM'], (signal) => {
      stopHandling();
      this.#signal = signal;
      const exit = () => this.#exitAtSignal(`interrupted: ${this.#describeLeftovers()}`);
      if (this.#phase === 'running') startTimer(getCommandDeps().time, INTERRUPT_MS_MAX, exit);
      else exit();
    });
    try {
      await drain(this.#runningReason + NOT_STARTED);
      if (dryRun) printText(`would run ${this.#commandText}, and then undrain ${this.#subject}`);
      else await this.#restart();
    } catch (error) {
      if (isRollcallError(error) && !dryRun) note(printable(this.#describeLeftovers()));
      if (this.#signal === undefined) throw error;
      const { message, hint } = describeFailure(error, 'its address');
      this.#exitAtSignal(`${message}: ${hint}`);
    } finally {
      stopHandling();
    }
  }

  #mayTakeOver(reason: string): boolean {
    const isAttempt = reason.startsWith(`${this.#options.reason}, attempt `);
    return reason === this.#repeatableReason || (isAttempt && reason.endsWith(NOT_STARTED));
  }

  #exitAtSignal(text: string): void {
    note(printable(text));
    process.kill(process.pid, this.#signal);
  }

  /** Says what the attempt has left, after an error of the cluster that may prevent any request. */
  #describeLeftovers(): string {
    const program = this.#options.commandLine[0];
    if (this.#phase === 'undrained')
      return `${this.#subject} is undrained, but may not serve yet; see \`rollcall why SERVICE/ID\``;
    if (this.#phase === 'draining')
      return `${program} has not run; if ${this.#subject} is still drained, repeat this command, or run ${this.#undrainLine}`;
    return `${program} may have run; if ${this.#subject} is still drained, test it and run ${this.#undrainLine}, or repeat this command with --force`;
  }

  get #commandText(): string {
    return printable(this.#options.commandLine.map(shellQuote).join(' '));
  }

  async #restart(): Promise<void> {
    const { commandLine, waitForRequests, waitMs } = this.#options;
    await waitForRequests(await this.#selection.readInstances());
    const before = await this.#selection.readInstances();
    this.#goals = await this.#selection.readGoals(before);
    await this.#markStarted();
    if (this.#signal !== undefined) throw await this.#fail(EXIT.interrupted, 'interrupted');
    note(`running ${this.#commandText}`);
    const code = await runInForeground(commandLine);
    this.#deadlineMs = getCommandDeps().time.nowMs() + waitMs;
    if (code !== 0) throw await this.#fail(code, `${commandLine[0]} exited with ${code}`);

    // An instance that registered after the undrain could bring the results of its old process.
    await this.#waitFor(isRegistered);
    await this.#undrain(before);
    this.#phase = 'undrained';
    if (this.#signal !== undefined) this.#exitAtSignal(`interrupted: ${this.#describeLeftovers()}`);
    this.#printResult(await this.#waitFor(isHealthy));
  }

  /**
   * Closes the drain to repeats. One that has just read the previous reason may still write its own,
   * and the pause lets that write arrive before the second check.
   */
  async #markStarted(): Promise<void> {
    if (!(await this.#isStillDrained())) throw this.#createEndedError();
    this.#phase = 'running';
    await this.#selection.drain({ reason: this.#runningReason, force: this.#options.force });
    await sleep(getCommandDeps().time, POLL_INTERVAL_MS);
    if (!(await this.#isStillDrained())) throw this.#createEndedError();
  }

  #printResult(instances: readonly Instance[]): void {
    const successors = findSuccessors(this.#goals, instances);
    for (const [{ service, id }, successor] of successors)
      printText(`${describeInstanceName(successor)} serves in place of ${service}/${id}`);
    if (this.#goals.length === 0) printText(`${this.#subject} has no instances`);
    else if (successors.size < this.#goals.length) printText(`${this.#subject} serves again`);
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
    const other = drains.find(({ reason }) => !reason.startsWith(this.#runningReason));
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

  /** Resolves with the instances once enough of them count. */
  async #waitFor(counts: (instance: Instance) => boolean): Promise<readonly Instance[]> {
    const { time } = getCommandDeps();
    for (let lastText = ''; ; await sleep(time, POLL_INTERVAL_MS)) {
      const instances = await this.#readInstances();
      if (this.#signal !== undefined) throw await this.#fail(EXIT.interrupted, 'interrupted');
      const text = describeUnmetGoals(this.#goals, instances, counts);
      if (text === '') return instances;
      if (time.nowMs() >= this.#deadlineMs) {
        const message = `${text} after ${describeDuration(this.#options.waitMs)}`;
        throw await this.#fail(EXIT.timeout, message);
      }
      if (text !== lastText) note(printable(`waiting: ${text}`));
      lastText = text;
    }
  }

  /**
   * Records a failure in the drain's reason. A repeat would not know of the instances that a host has
   * lost, so those leave a drain that it refuses to lift.
   */
  async #fail(code: number, message: string): Promise<Exit> {
    const { reason, force } = this.#options;
    const hostGoals = this.#goals.filter(({ id }) => id === undefined);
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
    return this.#retry(() => this.#selection.readInstances(this.#goals));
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
