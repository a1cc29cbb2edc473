/** Runs the production CLI in virtual time, on a machine that always has a route to the members. */
import { EventEmitter } from 'node:events';
import { CommanderError } from 'commander';
import { type CommandDeps, commandDepsStorage } from '../../../../src/cli/command-deps.js';
import type { Command } from '../../../../src/cli/command-helpers.js';
import { describeFailure, EXIT, Exit } from '../../../../src/cli/errors.js';
import { createProgram } from '../../../../src/cli/program.js';
import { isRollcallError } from '../../../../src/common/model/errors.js';
import type { SimCluster } from '../../interfaces.js';
import { type GetToken, Program, trace } from './program.js';
import type { Run } from './run.js';

const OPERATOR_HOST = { name: 'operator', address: '10.8.0.1' };
const RETRY_MS = 1_000;

export interface CommandResult {
  /** `refused` means that nothing was changed, and `invalid` that the command does not exist. */
  readonly outcome: 'ok' | 'refused' | 'unknown' | 'invalid';
  readonly stdout: string;
  readonly error: string;
}

export interface CommandOptions extends Pick<CommandDeps, 'runHook'> {
  /** True if it may run for ever, so that backups and restores cannot wait for it. */
  readonly isBackground?: boolean;
  readonly killAfterMs?: number | undefined;
}

export interface OperatorDeps {
  readonly cluster: SimCluster;
  readonly getToken: GetToken;
  readonly run: Run;
}

export class Operator {
  readonly #deps: OperatorDeps;
  /** The commands that run, except in the background. */
  runningCount = 0;
  startedCount = 0;

  constructor(deps: OperatorDeps) {
    this.#deps = deps;
  }

  /** Runs a command line, without the word `rollcall`. An argument with spaces needs quotes. */
  async run(
    line: string,
    { isBackground, killAfterMs, runHook }: CommandOptions = {},
  ): Promise<CommandResult> {
    const { cluster, getToken, run } = this.#deps;
    run.commandCount++;
    if (!isBackground) this.runningCount++;
    const program = new Program(cluster, OPERATOR_HOST, `command ${++this.startedCount}`);
    const words = line.match(/"[^"]*"|\S+/g)!.map((word) => word.replaceAll('"', ''));
    const args = [...words, '--endpoints', program.net.endpoints.join()];
    const command = silence(await run.outsideTime(() => createProgram(args)));
    const output = { stdout: '', stderr: '' };
    const deps: CommandDeps = {
      time: program.time,
      connect: async (_, options) => program.connect(getToken, { ...options, label: 'rollcall' }),
      findConnectError: async () => 'the simulator has no sockets',
      diagnoseEndpoints: async () => undefined,
      signals: new EventEmitter(),
      runHook,
      write: (stream, text) => {
        output[stream] += text;
      },
    };
    const ended = commandDepsStorage
      .run(deps, () => command.parseAsync(args, { from: 'user' }))
      .then(() => ({ outcome: 'ok', error: '' }) as const, classify);
    const killed = new Promise<Awaited<typeof ended>>((resolve) => {
      if (killAfterMs !== undefined)
        cluster.world.schedule(killAfterMs, () => resolve({ outcome: 'unknown', error: 'killed' }));
    });
    const result = await Promise.race([ended, killed]);
    if (!isBackground) this.runningCount--;
    // The storage slows down every promise for as long as it is enabled.
    if (--run.commandCount === 0) commandDepsStorage.disable();
    program.exit('exit');
    trace(cluster.world, `rollcall ${line}: ${result.outcome} ${result.error}`);
    cluster.world.count(`command ${line.split(' ')[0]}: ${result.outcome}`);
    // A command can print the revision of its write, and then fail to read its effect.
    const isPartial = result.outcome === 'refused' && /, revision \d/.test(output.stdout);
    return { ...result, ...(isPartial && { outcome: 'unknown' }), stdout: output.stdout };
  }

  /** Repeats a command until it succeeds, unless it does not exist. */
  async runUntilDone(line: string, onRetry = () => {}): Promise<CommandResult> {
    for (;;) {
      const result = await this.run(line);
      if (result.outcome === 'ok' || result.outcome === 'invalid') return result;
      onRetry();
      await new Promise<void>((resolve) => this.#deps.cluster.world.schedule(RETRY_MS, resolve));
    }
  }
}

function silence(command: Command): Command {
  command.configureOutput({ writeOut() {}, writeErr() {} });
  command.commands.forEach(silence);
  return command;
}

function classify(error: unknown): Omit<CommandResult, 'stdout'> {
  if (error instanceof CommanderError) return { outcome: 'invalid', error: error.message };
  if (!(error instanceof Exit) && !isRollcallError(error)) throw error;
  if (error instanceof Exit && error.code === 0) return { outcome: 'ok', error: '' };
  const isRefused =
    (error instanceof Exit && error.code === EXIT.failure) ||
    (isRollcallError(error) && error.outcome === 'not-applied');
  return { outcome: isRefused ? 'refused' : 'unknown', error: describeFailure(error, '').message };
}
