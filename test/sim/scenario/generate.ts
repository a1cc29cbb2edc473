/**
 * Generates the scenario of a seed: services and callers at time 0, then 20 to 50 operations. In most
 * seeds, one service has up to three releases beside them. An odd seed has two or three regions
 * instead, each with two services and a share of the operations, so that it costs about the same.
 */

import { SeededRandom, shuffled } from '../world.js';
import { EPISODES, type Plan } from './episodes.js';
import { drawLinks, planLinks } from './region-episodes.js';
import { planReleases, type Track } from './releases.js';
import {
  AGENT_HOSTS,
  CALLER_HOSTS,
  type CallerSpec,
  getServiceName,
  type Kind,
  type Operation,
  REGIONS,
  type Scenario,
  SERVER_HOSTS,
  type ServerSpec,
  type Step,
} from './scenario.js';
import { TRAITS } from './truth/servers.js';
import { SETTLE_MS } from './truth/timing.js';

const OPERATIONS_MIN = 20;
const OPERATIONS_MAX = 50;
const SERVICES = ['web', 'orders', 'Billing', 'userAPI'];
const DATABASE = 'db';
const ALL_KINDS = Object.keys(TRAITS) as Kind[];
/** The kinds that can change a tag while they are registered, and that reveal a failure. */
const DATABASE_KINDS: readonly Kind[] = [
  'session',
  'session-check',
  'ttl',
  'consul-ttl',
  'consul-probe',
  'agent-file',
  'agent-consul',
];
/** The kinds whose checks Rollcall runs have the most ways to go wrong. */
const FREQUENT_KINDS: readonly Kind[] = [
  'consul-probe',
  'consul-probe',
  'agent-file',
  'agent-file',
];
const PROTOCOLS = ['sdk', 'proxy', 'dns', 'consul'] as const;
const LARGE_SERVICE = 30;

export function generateScenario(seed: number): Scenario {
  const random = new SeededRandom(seed);
  const isSecured = random.below(3) === 0;
  if (seed % 2 === 1) return { seed, isSecured, ...generateRegions(random, isSecured) };
  const databases = random.below(3) > 0 ? [DATABASE] : [];
  const plan = new ScenarioPlan(random, isSecured, [
    ...shuffled(SERVICES, random).slice(0, 3),
    ...databases,
  ]);
  for (const [i, service] of plan.services.entries())
    addService(plan, service, i === 0 && random.below(4) === 0);
  const released = random.pick(plan.services.filter((service) => service !== DATABASE));
  return { seed, isSecured, steps: planOperations(plan, released, 1) };
}

function generateRegions(random: SeededRandom, isSecured: boolean) {
  const regions = REGIONS.slice(0, random.pick([2, 2, 3]));
  const [released, other] = shuffled(SERVICES, random) as [string, string];
  const services = [released, random.pick([other, DATABASE, DATABASE])];
  const steps = regions.flatMap((region): Step[] => {
    const plan = new ScenarioPlan(random, isSecured, services);
    for (const service of services)
      addService(plan, service, service !== DATABASE && random.below(16) === 0);
    return planOperations(plan, released, regions.length).map((step) => ({ ...step, region }));
  });
  const links = drawLinks(random, regions, services);
  steps.push(...planLinks(random, links, steps, DATABASE));
  return { links, steps: steps.sort((a, b) => a.atMs - b.atMs) };
}

/** Adds the episodes and releases of one region, and returns all its steps. */
function planOperations(plan: ScenarioPlan, released: string, regionCount: number): Step[] {
  const { random } = plan;
  const releases = random.below(4) > 0 ? planReleases(plan, released) : undefined;
  const episodeSteps: Step[] = [];
  // Swarm testing: a seed leaves out some episodes, so that it repeats the others.
  const episodes = EPISODES.filter(() => random.below(3) > 0).flatMap(([episode, weight]) =>
    Array<typeof episode>(weight).fill(episode),
  );
  const target = OPERATIONS_MIN + random.below(OPERATIONS_MAX - OPERATIONS_MIN + 1);
  plan.nowMs = SETTLE_MS + 3_000;
  const advanceReleases = createTrackRunner(plan, releases);
  // In some seeds, the first rollout has the cluster to itself.
  if (releases !== undefined) plan.nowMs += random.pick([0, 0, 20_000, 45_000]);
  for (let i = 0; i < 2 * OPERATIONS_MAX && episodeSteps.length < target / regionCount; i++) {
    advanceReleases(plan.nowMs);
    const [episode] = random.pick(EPISODES);
    const count = plan.steps.length;
    (random.pick(episodes) ?? episode)(plan);
    if (plan.steps.length === count) continue;
    episodeSteps.push(...plan.steps.slice(count));
    const isRestore = plan.steps.at(-1)!.do === 'restore';
    const gapsMs = isRestore ? [25_000, 95_000] : [0, 0, 1_000, 5_000, 20_000, 20_000, 25_000];
    plan.nowMs += random.pick(gapsMs);
  }
  advanceReleases(Number.MAX_VALUE);
  const excess = episodeSteps.slice(OPERATIONS_MAX);
  return plan.steps.filter((step) => !excess.includes(step)).sort((a, b) => a.atMs - b.atMs);
}

/** Returns a function that adds the track's steps up to a time, and moves the plan to that time. */
function createTrackRunner(plan: ScenarioPlan, track: Track | undefined) {
  let nextAtMs = plan.nowMs;
  return (untilMs: number): void => {
    while (nextAtMs <= untilMs) {
      plan.nowMs = nextAtMs;
      nextAtMs += track?.next().value ?? Number.POSITIVE_INFINITY;
    }
    plan.nowMs = untilMs;
  };
}

function addService(plan: ScenarioPlan, service: string, isLarge: boolean): void {
  const { random } = plan;
  const isDatabase = service === plan.database;
  const count = isLarge ? LARGE_SERVICE : random.pick(isDatabase ? [2, 3] : [1, 2, 3, 3]);
  for (let i = 0; i < count; i++)
    plan.addServer(0, service, {
      ...(isDatabase && i === 0 && { role: 'primary' }),
      ...(random.below(4) === 0 && { version: 2 }),
    });
  const addCaller = (fields: Omit<CallerSpec, 'service' | 'host'>) =>
    plan.add(0, { do: 'call', service, host: random.pick(CALLER_HOSTS), ...fields });
  const poller = random.pick(['dns', 'consul'] as const);
  for (const via of [poller, random.pick(['sdk', 'proxy'] as const)]) addCaller({ via });
  if (!isDatabase)
    return addCaller({
      via: random.pick(['sdk', 'dns', 'consul'] as const),
      version: random.pick([1, 2]),
    });
  for (const via of ['sdk', 'proxy', 'dns'] as const) addCaller({ via, role: 'primary' });
  addCaller({ via: random.pick(PROTOCOLS), role: 'replica' });
}

class ScenarioPlan implements Plan {
  readonly random: SeededRandom;
  readonly services: readonly string[];
  readonly database: string | undefined;
  readonly steps: Step[] = [];
  /** The beginning of the current episode. */
  nowMs = 0;
  readonly #kinds = new Map<string, readonly Kind[]>();
  #servers: ServerSpec[] = [];
  #serverCount = 0;

  constructor(random: SeededRandom, isSecured: boolean, services: readonly string[]) {
    this.random = random;
    this.database = services.find((service) => service === DATABASE);
    this.services = services;
    // The simulated ZooKeeper client has no credentials.
    const kinds = [
      ...ALL_KINDS.filter((kind) => !isSecured || kind !== 'zookeeper'),
      ...FREQUENT_KINDS,
    ];
    for (const service of this.services) {
      const choices = service === DATABASE ? DATABASE_KINDS : kinds;
      this.#kinds.set(service, random.below(4) === 0 ? choices : [random.pick(choices)]);
    }
  }

  readonly listServers = (service: string): readonly ServerSpec[] =>
    this.#servers.filter(({ server }) => getServiceName(server) === service);

  readonly add = (afterMs: number, operation: Operation): void => {
    this.steps.push({ atMs: this.nowMs + afterMs, ...operation });
    const role = operation.do === 'tag' || operation.do === 'stop' ? operation.role : undefined;
    if (role !== undefined && 'server' in operation)
      this.#servers = this.#servers.map((spec) =>
        spec.server === operation.server ? { ...spec, role } : spec,
      );
    if ((operation.do === 'stop' || operation.do === 'crash') && operation.forMs === undefined)
      this.#servers = this.#servers.filter(({ server }) => server !== operation.server);
  };

  readonly addServer = (
    afterMs: number,
    service: string,
    fields: Partial<ServerSpec> = {},
  ): ServerSpec => {
    const { random } = this;
    const drawnKind = random.pick(this.#kinds.get(service)!);
    const needsAgent = TRAITS[drawnKind].reporter === 'agent';
    const { host = random.pick(needsAgent ? AGENT_HOSTS : SERVER_HOSTS) } = fields;
    const kind = needsAgent && !AGENT_HOSTS.includes(host) ? 'session-check' : drawnKind;
    const weight = random.pick([100, 100, 100, 100, 300, kind.includes('consul') ? 200 : 0]);
    const number = ++this.#serverCount;
    const spec: ServerSpec = {
      server: `${service}/${service}-${number}`,
      host,
      port: 8_000 + number,
      kind,
      ...(weight !== 100 && { weight }),
      ...(service === DATABASE && { role: 'replica' }),
      ...fields,
    };
    this.#servers.push(spec);
    this.add(afterMs, { do: 'start', ...spec });
    return spec;
  };
}
