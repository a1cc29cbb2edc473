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
import { until } from '../drill.js';
import { Program } from '../languages.js';
import { connectString, type Ensemble, untilLeader } from './ensemble.js';
import { askWord } from './words.js';

const TAKEN = /^(ok|FAILED) ([^:]+): /;

/** The results of one client: the failure lines of each feature. */
export type Steps = ReadonlyMap<string, readonly string[]>;

/**
 * Runs a test program against the ensemble. `stepTimeoutMs` applies to each step and defaults to
 * the usual timeout for test programs.
 */
export async function takeSteps(
  command: readonly string[],
  ensemble: Ensemble,
  patienceMs?: number,
): Promise<Steps> {
  const program = new Program([...command, connectString(ensemble)], process.cwd());
  onTestFinished(() => program.kill());
  const killed = new Set<number>();
  for (let seen = 0; ; seen++) {
    const line = await program.until(/./, seen, patienceMs);
    if (line === 'end') return gather(program.lines);
    if (!line.startsWith('ask ')) continue;
    await obey(line.split(' ').slice(1), { program, ensemble, killed });
    program.say('done');
  }
}

function gather(lines: readonly string[]): Steps {
  const steps = new Map<string, string[]>();
  for (const line of lines) {
    const [, result, feature] = TAKEN.exec(line) ?? [];
    if (feature === undefined) continue;
    const failures = steps.get(feature) ?? [];
    steps.set(feature, result === 'ok' ? failures : [...failures, line]);
  }
  return steps;
}

interface Scene {
  readonly program: Program;
  readonly ensemble: Ensemble;
  readonly killed: Set<number>;
}

async function obey([verb, what]: readonly string[], scene: Scene): Promise<void> {
  const { ensemble, killed } = scene;
  if (verb === 'kill') {
    for (const port of await victims(what!, scene)) {
      killed.add(port);
      await ensemble.kill(port);
    }
  } else if (verb === 'start') {
    await Promise.all([...killed].map((port) => ensemble.start(port)));
    killed.clear();
  } else if (verb === 'freeze') await freezeUntilGone(what!, scene);
  else throw new Error(`unknown fault request: ${verb} ${what}`);
}

async function victims(what: string, { ensemble, killed }: Scene): Promise<readonly number[]> {
  if (what === 'leader') return [await untilLeader(ensemble)];
  if (what !== 'majority') return [Number(what)];
  return ensemble.ports.filter((port) => !killed.has(port)).slice(1);
}

/**
 * Suspends the program, like a paused machine, until its session has expired without the client
 * noticing.
 */
async function freezeUntilGone(path: string, { program, ensemble, killed }: Scene): Promise<void> {
  const alive = ensemble.ports.find((port) => !killed.has(port))!;
  const isThere = async (): Promise<boolean> =>
    (await askWord(alive, 'dump')).includes(`\t${path}\n`);
  await until(isThere, `${path} among the ephemeral nodes`);
  program.child.kill('SIGSTOP');
  await until(async () => !(await isThere()), `the end of the session of ${path}`);
  program.child.kill('SIGCONT');
}
