/**
 * Tests that unmodified ZooKeeper applications from Maven Central work against Rollcall, and keep
 * working when the leader is killed.
 */
import { expect, onTestFinished, test } from 'vitest';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { startEnsemble } from '../../support/zookeeper/ensemble.js';
import { fetchProgram, findMissingMavenTools } from '../../support/zookeeper/maven.js';
import { runSteps } from '../../support/zookeeper/steps.js';

/** Test timeout. The first run downloads about 50 MB for each application. */
const TIMEOUT_MS = 600_000;
/** Timeout for each awaited condition. The applications start several JVMs on a busy machine. */
const WAIT_TIMEOUT_MS = 90_000;

test.for([
  ['Kafka', 'brokers discover each other and their controller', 'Messages'],
  ['Helix', 'the controller assigns shards to the live participants', 'Shards'],
  ['Dubbo', 'consumers track providers that join, crash and leave', 'Registry'],
] as const)(
  '%s works against the ZooKeeper adapter: %s',
  { timeout: TIMEOUT_MS },
  async ([name, , main], context) => {
    skipIfMissing(context, findMissingMavenTools());
    const program = await fetchProgram(name.toLowerCase(), main, WAIT_TIMEOUT_MS);
    if (typeof program === 'string') return context.skip(program);
    onTestFinished(program.remove);
    const steps = await runSteps(program.command, await startEnsemble(), 2 * WAIT_TIMEOUT_MS);
    expect([...steps]).toEqual([[name, []]]);
  },
);
