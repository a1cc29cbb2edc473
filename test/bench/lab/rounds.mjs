/**
 * Runs all scenarios against one shared cluster and server fleet. Runs are grouped by scenario, so
 * that all contenders face each one under the same machine conditions.
 */
import { makeTempDir, removeTempDir } from '../processes.mjs';
import { Cluster } from './cluster.mjs';
import { HOP, POLICIES } from './contenders/names.mjs';
import { Fleet } from './fleet.mjs';
import { isInstalled } from './haproxy.mjs';
import { measure } from './measure.mjs';
import { runOnce } from './run.mjs';
import { SCENARIOS } from './scenarios.mjs';
import { describeScenario, LEGEND } from './table.mjs';

/** Duration of the warm-up run, before anything is measured. */
const WARM_UP_SECONDS = 4;
const DISCOVERY_CONTENDERS = [...POLICIES, 'dispatcher', 'grpc-rollcall'];

export async function runScenarios(options, { say, print }) {
  const plan = planRuns(options, say);
  const runs = plan.flatMap(({ contenders }) => contenders).length;
  say(`${runs} runs of ${options.seconds} s; starting the cluster and ${options.servers} servers`);
  const world = await openWorld(options);
  const results = [];
  try {
    await warmUp(world, plan[0].contenders[0], options);
    for (const { scenario, contenders } of plan) {
      const scenarioResults = await runAll(world, { scenario, contenders, options, say });
      results.push(...scenarioResults);
      print(`${describeScenario(scenario, scenarioResults)}\n`);
    }
    print(LEGEND);
    return results;
  } finally {
    await closeWorld(world);
  }
}

/**
 * Runs once without measuring, because the server processes are also slow until the JIT has
 * compiled them.
 */
async function warmUp(world, contender, { rate }) {
  const [scenario] = SCENARIOS;
  await runOnce(world, { scenario, contender, rate, seconds: WARM_UP_SECONDS });
}

/**
 * Pairs each scenario with the contenders it applies to. Proxy failures only apply to the proxy,
 * and cluster failures only to contenders that use service discovery.
 */
function planRuns({ scenarios, policies }, say) {
  const isHaproxyAvailable = !policies.includes(HOP) || isInstalled();
  if (!isHaproxyAvailable)
    say('haproxy IS NOT INSTALLED AND IS SKIPPED (Debian: apt-get install haproxy)');
  const usable = policies.filter((name) => name !== HOP || isHaproxyAvailable);
  const appliesTo =
    ({ onlyDiscovery, onlyHop }) =>
    (name) => {
      if (onlyDiscovery) return DISCOVERY_CONTENDERS.includes(name);
      return !onlyHop || name === HOP;
    };
  const plan = scenarios.map((scenario) => {
    return { scenario, contenders: usable.filter(appliesTo(scenario)) };
  });
  return plan.filter(({ contenders }) => contenders.length > 0);
}

async function openWorld({ servers }) {
  const dir = makeTempDir();
  const cluster = await Cluster.start();
  const fleet = await Fleet.start(servers, cluster.endpoints);
  return { dir, cluster, fleet };
}

async function closeWorld({ dir, cluster, fleet }) {
  await fleet.close();
  await cluster.close();
  removeTempDir(dir);
}

async function runAll(world, { scenario, contenders, options, say }) {
  const { rate, seconds } = options;
  const results = [];
  for (const contender of contenders) {
    const runOptions = { scenario, contender, rate, seconds };
    try {
      const result = measure(await runOnce(world, runOptions), runOptions);
      results.push(result);
      say(`${scenario.name}, ${contender}: ${summarizeResult(result)}`);
    } catch (error) {
      // One failing contender must not prevent the others from running.
      say(`${scenario.name}, ${contender}: NO RESULT: ${error.message}`);
      process.exitCode = 1;
      await world.cluster.startAll();
    }
  }
  return results;
}

const summarizeResult = ({ failed, requests, p99 }) =>
  `${failed} of ${requests} failed, p99 ${p99.toFixed(1)} ms`;
