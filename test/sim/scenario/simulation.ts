/**
 * Runs a scenario: production members, agents, servers, callers and commands in virtual time,
 * beside a ground truth. It checks that calls reach a server that can respond (invariants A to J in
 * docs/internals/guarantees.md).
 */
import '../../../src/client/registration/periodic-checks.js';
import { inspect } from './inspections.js';
import type { Violation } from './invariants.js';
import { describeOperation, runOperation } from './operations/index.js';
import {
  AGENT_HOSTS,
  AGENT_TOKEN,
  CALLER_HOSTS,
  getServiceName,
  HOME_REGION,
  LINK_TOKEN,
  listRegions,
  type Scenario,
  SERVER_HOSTS,
} from './scenario.js';
import { trace } from './system/program.js';
import { observeRollouts } from './system/rollout-observer.js';
import { Run } from './system/run.js';
import { ADMIN_TOKEN, System } from './system/system.js';
import { addLink, runImporters } from './system/wan.js';
import { SETTLE_MS } from './truth/timing.js';

/** The time for the first election, and for the agents to connect. */
const STARTUP_MS = 2_000;
/** Callers make a few calls in a settled system before its reports are inspected. */
const QUIET_MS = 2_000;
const POLL_MS = 250;
const CALLER_NETWORK = '10.9.0';

/** The times of the violations count from the scenario's time 0. */
export type ScenarioResult = Pick<System, 'cluster'> & Pick<Run, 'violations'>;

export interface RunLimits {
  /** Ends the run at the first violation for which it returns true. */
  readonly isFinal?: (violation: Violation) => boolean;
  /** Ends the run at this time of the scenario. */
  readonly untilMs?: number;
}

export async function runScenario(
  scenario: Scenario,
  { isFinal = () => false, untilMs }: RunLimits = {},
): Promise<ScenarioResult> {
  const run = new Run(scenario.seed);
  for (const region of listRegions(scenario))
    run.systems.set(region, new System(run, region, scenario));
  const systems = [...run.systems.values()];
  const [home, ...others] = systems as [System, ...System[]];
  let [startMs, isOver] = [0, false];
  const runAllSteps = async (): Promise<void> => {
    await Promise.all(systems.map((system) => runSteps(system, scenario)));
    // A region's last quiet point does not wait for its links.
    if (others.length > 0) await home.sleep(SETTLE_MS + QUIET_MS);
  };
  const runToEnd = async (): Promise<void> => {
    await Promise.all(systems.map((system) => setUp(system, scenario)));
    for (const link of scenario.links ?? []) await addLink(run.systems.get(link.region)!, link);
    startMs = run.world.nowMs();
    const steps = runAllSteps();
    await (untilMs === undefined ? steps : Promise.race([steps, home.sleep(untilMs)]));
    isOver = true;
  };
  run.spawn(runToEnd());
  await run.runUntil(() => isOver || run.violations.some(isFinal));
  home.cluster.problems.push(...others.flatMap(({ cluster }) => cluster.problems));
  const violations = run.violations.map((found) => ({ ...found, atMs: found.atMs - startMs }));
  return { cluster: home.cluster, violations };
}

async function setUp(system: System, scenario: Scenario): Promise<void> {
  const { truth } = system;
  for (const [i, name] of SERVER_HOSTS.entries()) {
    const agentName = AGENT_HOSTS.includes(name) ? name : undefined;
    truth.addHost({ name, address: `${truth.network}.0.${i + 1}`, agentName, isClone: false });
  }
  for (const [i, name] of CALLER_HOSTS.entries())
    truth.addHost({ name, address: `${CALLER_NETWORK}.${i + 1}`, agentName: name, isClone: false });
  for (const other of system.run.systems.values())
    if (other !== system) truth.peers.push(other.truth);
  if (truth.peers.length > 0) runImporters(system);
  observeRollouts(system);
  system.members.update();
  await system.sleep(STARTUP_MS);
  if (scenario.isSecured) await enforceAccessRules(system, scenario);
  for (const host of truth.hosts.values()) system.startAgent(host);
  await system.sleep(STARTUP_MS);
}

async function enforceAccessRules(
  { operator, tokens, truth }: System,
  { steps }: Scenario,
): Promise<void> {
  const run = async (line: string): Promise<string> => {
    const { outcome, stdout, error } = await operator.run(`access ${line}`);
    if (outcome !== 'ok') throw new Error(`rollcall access ${line} has failed: ${error}`);
    return stdout.trim();
  };
  tokens.set(ADMIN_TOKEN, await run(`token create ${ADMIN_TOKEN} --role admin`));
  tokens.set(AGENT_TOKEN, await run(`token create ${AGENT_TOKEN} --role service`));
  for (const service of new Set(
    steps.flatMap((step) => (step.do === 'start' ? getServiceName(step.server) : [])),
  ))
    tokens.set(service, await run(`token create --service ${service}`));
  if (truth.peers.length > 0) {
    await run('role set importer "read *"');
    tokens.set(LINK_TOKEN, await run(`token create ${LINK_TOKEN} --role importer`));
  }
  await run('role set reporter "read *" "report *"');
  await run(`grant ip:${CALLER_NETWORK}.0/24 reporter`);
  await run('mode enforce --allow-unauthenticated-peers');
}

async function upgrade({ operator, world }: System): Promise<void> {
  const { outcome, error } = await operator.run('upgrade');
  if (outcome !== 'ok') throw new Error(`rollcall upgrade has failed: ${error}`);
  world.count('upgrade');
}

/** Starts each step at its time, inspects at each quiet point, and ends with the last of those. */
async function runSteps(system: System, scenario: Scenario): Promise<void> {
  const { world, truth } = system;
  const steps = scenario.steps.filter(({ region = HOME_REGION }) => region === truth.region);
  let remaining = steps.length;
  let changeCount = 0;
  if (scenario.upgradeAtMs !== undefined)
    world.schedule(scenario.upgradeAtMs, () => system.run.spawn(upgrade(system)));
  for (const step of steps)
    world.schedule(step.atMs, () => {
      trace(world, `>>> ${system.prefix}${describeOperation(step)}`);
      world.count(`operation ${step.do}`);
      changeCount++;
      const end = (): void => {
        remaining--;
        changeCount++;
      };
      system.run.spawn(runOperation(system, step).then(end));
    });
  const listVersions = () => [...truth.services.values()].map((it) => truth.getVersions(it));
  const countChanges = () => listVersions().reduce((sum, { log }) => sum + log.length, changeCount);
  const isSettled = () =>
    truth.isClusterSettled &&
    listVersions().every((versions) => versions.isSettled) &&
    !truth.drains.isAnyChanging &&
    [...truth.services.values()].every((service) => truth.isSettled(service));
  for (
    let inspectedAt = -1;
    remaining > 0 || inspectedAt !== countChanges();
    await system.sleep(POLL_MS)
  ) {
    const count = countChanges();
    const isUnchanged = () => countChanges() === count && isSettled();
    if (inspectedAt === count || !isSettled()) continue;
    await system.sleep(QUIET_MS);
    if (!isUnchanged()) continue;
    await inspect(system, isUnchanged);
    if (isUnchanged()) inspectedAt = count;
  }
}
