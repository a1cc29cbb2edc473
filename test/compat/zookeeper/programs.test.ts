/**
 * Goal: programs that are written for ZooKeeper, as they come from Maven Central, do their work against Rollcall, and go on
 * with it when the leader is killed.
 */
import { expect, onTestFinished, test } from 'vitest';
import { skipIfMissing } from '../../support/needs.js';
import { startEnsemble } from '../../support/zookeeper/ensemble.js';
import { fetchProgram, findMissingMavenTools } from '../../support/zookeeper/maven.js';
import { runSteps } from '../../support/zookeeper/steps.js';

/** The first run loads some 50 MB for each. */
const TIMEOUT_MS = 600_000;
/** For whatever must come true: they start several JVMs, on a busy machine. */
const PATIENCE_MS = 90_000;

test.for([
  ['Kafka', 'brokers find each other, and who controls them', 'Messages'],
  ['Helix', 'a controller shares out shards among those that live', 'Shards'],
  ['Dubbo', 'callers follow servers that come, die and go', 'Registry'],
] as const)('%s: %s', { timeout: TIMEOUT_MS }, async ([name, , main], context) => {
  skipIfMissing(context, findMissingMavenTools());
  const program = await fetchProgram(name.toLowerCase(), main, PATIENCE_MS);
  if (typeof program === 'string') return context.skip(program);
  onTestFinished(program.remove);
  const steps = await runSteps(program.command, await startEnsemble(), 2 * PATIENCE_MS);
  expect([...steps]).toEqual([[name, []]]);
});
