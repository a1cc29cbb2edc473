/**
 * Runs a test program that exercises a ZooKeeper client, injects the faults that it requests, and
 * collects the result of each step. The program prints one message per line:
 *
 * ```text
 * ok FEATURE: STEP
 * FAILED FEATURE: STEP: REASON
 * ask kill leader | kill PORT | kill majority | start all | freeze PATH     (the reply is "done")
 * end
 * ```
 */
import { onTestFinished } from 'vitest';
import { until } from '../fault-injection/drill.js';
import { Program } from '../system/languages.js';
import { connectString, type Ensemble, waitForLeaderPort } from './ensemble.js';
import { sendFourLetterCommand } from './four-letter.js';

const STEP_RESULT_PATTERN = /^(ok|FAILED) ([^:]+): /;

/** The results of one client: the failure lines of each feature. */
export type FailuresByFeature = ReadonlyMap<string, readonly string[]>;

/**
 * Runs a test program against the ensemble. `stepTimeoutMs` applies to each step and defaults to
 * the usual timeout for test programs.
 */
export async function runSteps(
  command: readonly string[],
  ensemble: Ensemble,
  stepTimeoutMs?: number,
): Promise<FailuresByFeature> {
  const program = new Program([...command, connectString(ensemble)], process.cwd());
  onTestFinished(() => program.kill());
  const killed = new Set<number>();
  for (let lineIndex = 0; ; lineIndex++) {
    const line = await program.until(/./, lineIndex, stepTimeoutMs);
    if (line === 'end') return collectResults(program.lines);
    if (!line.startsWith('ask ')) continue;
    await injectFault(line.split(' ').slice(1), { program, ensemble, killed });
    program.writeLine('done');
  }
}

function collectResults(lines: readonly string[]): FailuresByFeature {
  const steps = new Map<string, string[]>();
  for (const line of lines) {
    const [, result, feature] = STEP_RESULT_PATTERN.exec(line) ?? [];
    if (feature === undefined) continue;
    const failures = steps.get(feature) ?? [];
    steps.set(feature, result === 'ok' ? failures : [...failures, line]);
  }
  return steps;
}

interface FaultContext {
  readonly program: Program;
  readonly ensemble: Ensemble;
  readonly killed: Set<number>;
}

async function injectFault(
  [verb, target]: readonly string[],
  context: FaultContext,
): Promise<void> {
  const { ensemble, killed } = context;
  if (verb === 'kill') {
    for (const port of await selectPortsToKill(target!, context)) {
      killed.add(port);
      await ensemble.kill(port);
    }
  } else if (verb === 'start') {
    await Promise.all([...killed].map((port) => ensemble.start(port)));
    killed.clear();
  } else if (verb === 'freeze') await freezeUntilGone(target!, context);
  else throw new Error(`unknown fault request: ${verb} ${target}`);
}

async function selectPortsToKill(
  target: string,
  { ensemble, killed }: FaultContext,
): Promise<readonly number[]> {
  if (target === 'leader') return [await waitForLeaderPort(ensemble)];
  if (target !== 'majority') return [Number(target)];
  return ensemble.ports.filter((port) => !killed.has(port)).slice(1);
}

/**
 * Suspends the program, like a paused machine, until its session has expired without the client
 * noticing.
 */
async function freezeUntilGone(
  path: string,
  { program, ensemble, killed }: FaultContext,
): Promise<void> {
  const livePort = ensemble.ports.find((port) => !killed.has(port))!;
  const nodeExists = async (): Promise<boolean> =>
    (await sendFourLetterCommand(livePort, 'dump')).includes(`\t${path}\n`);
  await until(nodeExists, `${path} among the ephemeral nodes`);
  program.child.kill('SIGSTOP');
  await until(async () => !(await nodeExists()), `the end of the session of ${path}`);
  program.child.kill('SIGCONT');
}
