/**
 * Runs the `--verify` command of a rollout. The command comes only from this process's command
 * line. It is never written to the cluster, not even in the reason for a rollback.
 */
import type { Verification } from '../../../catalog/rollout.js';
import { formatVersionTag, getStageKey } from '../../../catalog/traffic-split.js';
import { describeDuration } from '../../../format/units.js';
import type { Instance } from '../../../model/instance.js';
import type { Rollout } from '../../../model/rollout.js';
import type { Split } from '../../../model/split.js';
import { EXIT, Failure } from '../../errors.js';

/** Verifies one rollout step, given the instances of the new version. Never rejects. */
export type Verify = (
  split: Split,
  instances: readonly Instance[],
  signal: AbortSignal,
) => Promise<Verification>;

export function createCommandVerifier(service: string, command: string, timeoutMs: number): Verify {
  return async (split, instances, signal) => {
    const { runHook } = await import('../watch/hooks.js');
    const variables = {
      ROLLCALL_SERVICE: service,
      ROLLCALL_VERSION: formatVersionTag(split),
      ROLLCALL_WEIGHT: String(split.weight),
      ROLLCALL_URLS: instances.map(({ url }) => url).join(' '),
    };
    const code = await runHook(command, { variables, signal }, timeoutMs);
    if (code === 0) return 'passed';
    const outcome =
      code === EXIT.timeout
        ? `timed out (--verify-timeout is ${describeDuration(timeoutMs)})`
        : `exited with code ${code}`;
    return { failure: `the --verify command ${outcome} at ${split.weight} %` };
  };
}

/** Throws unless the presence of `--verify` matches how the rollout was started. */
export function checkVerifyFlag(service: string, rollout: Rollout, hasVerifyFlag: boolean): void {
  if (rollout.requiresVerify === hasVerifyFlag) return;
  const subject = `the rollout of ${formatVersionTag(rollout.split)} for ${service}`;
  if (hasVerifyFlag)
    throw new Failure(
      `${subject} was started without --verify`,
      `leave out --verify, or run \`rollcall rollout undo ${service}\` and start again`,
    );
  throw new Failure(
    `${subject} was started with --verify, and the command is not stored`,
    'pass --verify COMMAND again',
  );
}

interface VerificationRun {
  readonly stage: string;
  readonly abort: AbortController;
  readonly ended: Promise<void>;
  result?: Verification;
}

/**
 * Runs the verification of each rollout step once, in the background, while this process holds the
 * rollout lock. An interrupted run has no result, so a signal or a lost lock never causes a
 * rollback.
 */
export class StepVerifier {
  readonly #verify: Verify;
  readonly #leaderSignal: AbortSignal;
  #run: VerificationRun | undefined;

  constructor(verify: Verify, leaderSignal: AbortSignal) {
    this.#verify = verify;
    this.#leaderSignal = leaderSignal;
  }

  /**
   * Starts verifying this step, unless its verification has already started or the new version has
   * no instances.
   */
  async start(split: Split, readInstances: () => Promise<readonly Instance[]>): Promise<void> {
    const stage = getStageKey(split);
    if (this.#run?.stage === stage) return;
    await this.stop();
    const instances = await readInstances();
    if (instances.length === 0 || this.#leaderSignal.aborted) return;
    const abortController = new AbortController();
    const signal = AbortSignal.any([this.#leaderSignal, abortController.signal]);
    const completion = this.#verify(split, instances, signal).then((result) => {
      if (!signal.aborted) run.result = result;
    });
    const run: VerificationRun = { stage, abort: abortController, ended: completion };
    this.#run = run;
  }

  resultFor(split: Split): Verification | undefined {
    return this.#run?.stage === getStageKey(split) ? this.#run.result : undefined;
  }

  /** Terminates a running command, and resolves when it has exited. */
  async stop(): Promise<void> {
    this.#run?.abort.abort();
    await this.#run?.ended;
  }
}
