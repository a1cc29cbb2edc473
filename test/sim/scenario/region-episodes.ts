/**
 * Generates the links between regions, and the episodes that move traffic over them. They run beside
 * each region's own episodes and releases.
 */
import { type SeededRandom, shuffled } from '../world.js';
import { drawSome } from './episodes.js';
import {
  CALLER_HOSTS,
  getServiceName,
  LINK_TOKEN,
  type LinkSpec,
  MEMBERS,
  type Operation,
  type Region,
  SERVER_HOSTS,
  type Step,
} from './scenario.js';
import { SETTLE_MS } from './truth/timing.js';

/** Around the time after which copies are stale, and longer than the settling time. */
const DURATIONS_MS = [3_000, 9_000, 12_000, 25_000, 25_000, 40_000, 40_000];
const GAPS_MS = [0, 5_000, 20_000, 20_000, 45_000];

/** The plan of an episode, for one service of one link. */
interface LinkPlan extends Pick<LinkSpec, 'region' | 'from'> {
  readonly random: SeededRandom;
  readonly service: string;
  readonly forMs: number;
  /** All regions from which `region` imports the service. */
  readonly sources: readonly Region[];
  listServers(region: Region): readonly string[];
  add(region: Region, afterMs: number, operation: Operation): void;
}

/** Returns a ring, with any of the links that would make it a mesh. */
export function drawLinks(
  random: SeededRandom,
  regions: readonly Region[],
  services: readonly string[],
): LinkSpec[] {
  return regions.flatMap((region, i) =>
    regions.flatMap((from, j) => {
      if (j === (i + 1) % regions.length) return { region, from, services };
      return i !== j && random.below(3) > 0
        ? { region, from, services: drawSome(random, services) }
        : [];
    }),
  );
}

/** Returns the steps to add to those of the regions. `database` is the service with a primary. */
export function planLinks(
  random: SeededRandom,
  links: readonly LinkSpec[],
  steps: readonly Step[],
  database: string,
): Step[] {
  const added: Step[] = [];
  const createPlan = ({ region, from }: LinkSpec, service: string, nowMs: number): LinkPlan => ({
    random,
    region,
    from,
    service,
    forMs: random.pick(DURATIONS_MS),
    sources: links
      .filter((it) => it.region === region && it.services.includes(service))
      .map((it) => it.from),
    listServers: (where) =>
      listServers(steps, where, nowMs).filter((it) => getServiceName(it) === service),
    add: (where, afterMs, operation) =>
      added.push({ atMs: nowMs + afterMs, region: where, ...operation }),
  });
  for (const link of links)
    for (const service of link.services) {
      const plan = createPlan(link, service, 0);
      addLookups(plan, service === database);
      if (plan.from === plan.sources[0] && random.below(6) > 0) preferLocal(plan);
    }
  const endMs = Math.max(...steps.map(({ atMs }) => atMs));
  for (let nowMs = SETTLE_MS + 3_000; nowMs < endMs; nowMs += random.pick(GAPS_MS)) {
    const link = random.pick(links);
    random.pick(EPISODES)(createPlan(link, random.pick(link.services), nowMs));
  }
  return added;
}

/** Returns the servers that have been started, and not stopped for good. */
function listServers(steps: readonly Step[], region: Region, nowMs: number): string[] {
  const servers = new Set<string>();
  for (const step of steps) {
    if (step.atMs > nowMs || step.region !== region) continue;
    if (step.do === 'start') servers.add(step.server);
    if ((step.do === 'stop' || step.do === 'crash') && !step.forMs) servers.delete(step.server);
  }
  return [...servers];
}

function addLookups({ random, region, from, service, add }: LinkPlan, hasPrimary: boolean): void {
  const caller = {
    do: 'call',
    service,
    host: CALLER_HOSTS[0]!,
    via: random.pick(['sdk', 'sdk', 'dns', 'consul'] as const),
    from,
  } as const;
  add(region, 0, caller);
  if (hasPrimary && caller.via !== 'consul') add(region, 0, { ...caller, role: 'primary' });
  if (random.below(4) === 0) add(region, 0, { ...caller, from: region });
}

function setRegions(
  { random, region, service, add }: LinkPlan,
  afterMs: number,
  regions: readonly Region[],
): void {
  const failover = { regions, minimum: random.pick([1, 1, 2, 3]) };
  add(region, afterMs, { do: 'set', service, settings: { failover } });
}

function preferLocal(plan: LinkPlan, afterMs = 0): void {
  setRegions(plan, afterMs, [plan.region, ...shuffled(plan.sources, plan.random)]);
}

function evacuate(plan: LinkPlan): void {
  const { random, region, sources, forMs } = plan;
  setRegions(plan, 0, [...shuffled(sources, random), region]);
  if (random.below(2) === 0) cutWan(plan, 5_000);
  if (random.below(4) > 0) preferLocal(plan, forMs + 25_000);
}

function cutWan({ random, region, from, forMs, add }: LinkPlan, afterMs = 0): void {
  const members = random.below(4) === 0 ? drawSome(random, MEMBERS) : MEMBERS;
  add(region, afterMs, { do: 'cut-wan', from, members, forMs });
  if (random.below(4) > 0) add(from, afterMs, { do: 'cut-wan', from: region, members, forMs });
}

function flapWan({ region, from, add }: LinkPlan): void {
  for (let i = 0; i < 4; i++)
    add(region, i * 5_000, { do: 'cut-wan', from, members: MEMBERS, forMs: 4_000 });
}

/** All local servers of the service stop, fail or are drained together. */
function loseService(plan: LinkPlan): void {
  const { random, region, forMs, add } = plan;
  const fault = random.pick(['stop', 'crash', 'hang', 'drain', 'cut'] as const);
  if (fault === 'cut') add(region, 0, { do: fault, hosts: SERVER_HOSTS, members: MEMBERS, forMs });
  else
    for (const server of plan.listServers(region))
      add(
        region,
        0,
        fault === 'drain'
          ? { do: fault, server, forMs, force: true }
          : { do: fault, server, forMs },
      );
  if (random.below(3) === 0) cutWan(plan, random.pick([0, 5_000]));
}

function deployDuringCut(plan: LinkPlan): void {
  cutWan(plan);
  for (const server of plan.listServers(plan.from).slice(0, 3))
    plan.add(plan.from, 1_000, { do: 'stop', server, forMs: plan.random.pick([1_000, 60_000]) });
}

/** Each member restarts in turn, which changes the leader, or two stop together. */
function restartMembers({ random, from, forMs, add }: LinkPlan): void {
  const cause = random.pick(['kill', 'power'] as const);
  const losesQuorum = random.below(2) === 0;
  for (const [i, member] of shuffled(MEMBERS, random).entries())
    if (!losesQuorum) add(from, i * 4_000, { do: 'stop-member', member, cause, forMs: 2_000 });
    else if (i > 0) add(from, 0, { do: 'stop-member', member, cause, forMs });
}

function rotateLinkToken({ random, from, add }: LinkPlan): void {
  add(from, 0, { do: 'rotate', token: LINK_TOKEN, leaked: random.below(2) === 0 });
}

const EPISODES: readonly ((plan: LinkPlan) => void)[] = [
  evacuate,
  evacuate,
  loseService,
  loseService,
  loseService,
  preferLocal,
  cutWan,
  flapWan,
  deployDuringCut,
  restartMembers,
  rotateLinkToken,
];
