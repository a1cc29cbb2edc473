/**
 * The episodes from which scenarios are generated. An episode is what happens together in practice,
 * such as a failover and the return of the old primary. Episodes know nothing of each other, so
 * they overlap and repeat.
 */
import { type SeededRandom, shuffled } from '../world.js';
import {
  AGENT_HOSTS,
  AGENT_TOKEN,
  CALLER_HOSTS,
  getServiceName,
  MEMBERS,
  type Operation,
  SERVER_HOSTS,
  type ServerSpec,
  type Settings,
} from './scenario.js';
import { TRAITS } from './truth/servers.js';

/** The plan of a scenario so far. It follows the steps, and not their outcomes. */
export interface Plan {
  readonly random: SeededRandom;
  readonly services: readonly string[];
  /** The service that has a primary, if there is one. */
  readonly database: string | undefined;
  /** Returns the servers of a service that have not been stopped for good. */
  listServers(service: string): readonly ServerSpec[];
  /** Adds a step this long after the beginning of the episode. */
  add(afterMs: number, operation: Operation): void;
  /** Adds a step that starts a new server of the service. */
  addServer(afterMs: number, service: string, fields?: Partial<ServerSpec>): ServerSpec;
}

/** An interruption that is shorter than any timeout, and one that outlasts the settling time. */
const BRIEF_MS = [1_000, 2_000, 5_000, 8_000];
const LONG_MS = [20_000, 25_000, 40_000];
/** Longer than `DeregisterCriticalServiceAfter`. */
const VERY_LONG_MS = 80_000;
/** Longer than the settling time. */
const LATER_MS = 20_000;

function drawDuration(random: SeededRandom): number {
  const draw = random.below(20);
  return draw === 0 ? VERY_LONG_MS : random.pick(draw < 8 ? BRIEF_MS : LONG_MS);
}

export function drawSome<T>(random: SeededRandom, items: readonly T[]): T[] {
  return shuffled(items, random)
    .slice(0, 1 + random.below(items.length))
    .sort();
}

function drawServer({ random, services, listServers }: Plan): ServerSpec {
  return random.pick(listServers(random.pick(services)));
}

function drawDrainFlags(random: SeededRandom) {
  return {
    ...(random.below(3) === 0 && { forMs: random.pick([5_000, 20_000]) }),
    ...(random.below(3) === 0 && { force: true }),
  };
}

export function deploy(plan: Plan, service = plan.random.pick(plan.services)): void {
  const { random, add } = plan;
  const isInPlace = service === plan.database || random.below(2) === 0;
  for (const [i, { server, version = 1 }] of plan.listServers(service).slice(0, 3).entries()) {
    if (!isInPlace) plan.addServer(i * 3_000, service, { version: version + 1 });
    add(i * 3_000 + 2_000, { do: 'stop', server, ...(isInPlace && { forMs: 1_000 }) });
  }
}

function scaleIn(plan: Plan): void {
  const [, ...others] = shuffled(plan.listServers(plan.random.pick(plan.services)), plan.random);
  for (const { server } of others.slice(0, 2)) plan.add(0, { do: 'stop', server });
}

function crash(plan: Plan): void {
  const { server } = drawServer(plan);
  if (plan.random.below(3) > 0)
    return plan.add(0, { do: 'crash', server, forMs: drawDuration(plan.random) });
  plan.addServer(LATER_MS, getServiceName(server));
  plan.add(0, { do: 'crash', server });
  if (plan.random.below(2) === 0)
    plan.add(plan.random.pick([1_000, LATER_MS]), { do: 'deregister', server });
}

function hangOrFail(plan: Plan): void {
  plan.add(0, {
    do: plan.random.pick(['hang', 'fail'] as const),
    server: drawServer(plan).server,
    forMs: drawDuration(plan.random),
  });
}

function reuseAddress(plan: Plan): void {
  const { random, services } = plan;
  const { server, host, port } = drawServer(plan);
  const service = getServiceName(server);
  plan.addServer(0, service);
  plan.add(0, { do: 'crash', server });
  plan.addServer(
    random.pick([1_000, LATER_MS, LATER_MS]),
    random.pick(services.filter((other) => other !== service)),
    { host, port },
  );
}

/** A server restarts, and a later release registers it under a second name. */
function addSecondName(plan: Plan): void {
  const { server } = drawServer(plan);
  plan.add(0, { do: 'crash', server, forMs: plan.random.pick(BRIEF_MS) });
  plan.add(LATER_MS, { do: 'add-name', server, forMs: plan.random.pick(LONG_MS) });
}

function startTwice(plan: Plan): void {
  plan.add(0, { do: 'start-twice', server: drawServer(plan).server });
}

function failDependency({ random, services, add }: Plan): void {
  const service = random.pick(services);
  if (random.below(3) === 0) add(0, { do: 'set', service, settings: { failOpen: true } });
  add(0, {
    do: 'dependency',
    service,
    fault: random.pick(['failing', 'slow'] as const),
    forMs: drawDuration(random),
  });
}

function changeSettings({ random, services, add }: Plan): void {
  const settings = random.pick<Partial<Settings>>([
    { minimumHealthy: 50 },
    { minimumHealthy: 0 },
    { suspectTimeoutMs: 30_000 },
    { failOpen: true },
    { failOpen: false },
  ]);
  add(0, { do: 'set', service: random.pick(services), settings });
}

function reboot({ random, add }: Plan): void {
  add(0, { do: 'reboot', host: random.pick(SERVER_HOSTS), forMs: drawDuration(random) });
}

function stopAgents({ random, add }: Plan): void {
  const hosts =
    random.below(2) === 0 ? AGENT_HOSTS : [random.pick([...AGENT_HOSTS, ...CALLER_HOSTS])];
  const [signal, forMs] = [random.pick(['TERM', 'KILL'] as const), drawDuration(random)];
  for (const host of hosts) add(random.below(3) * 500, { do: 'stop-agent', host, signal, forMs });
}

function cloneHost({ random, add }: Plan): void {
  const [host, as] = [random.pick(AGENT_HOSTS), `copy${random.below(100)}`];
  add(0, { do: 'clone', host, as, keepsName: random.below(2) === 0, forMs: random.pick(LONG_MS) });
}

function drainServer(plan: Plan): void {
  const { random, add } = plan;
  const { server } = drawServer(plan);
  add(0, { do: 'drain', server, ...drawDrainFlags(random) });
  if (random.below(4) > 0) add(drawDuration(random), { do: 'undrain', server });
}

/** Several operators each drain a server of one service, and together all of a small one. */
function drainInParallel({ random, services, listServers, add }: Plan): void {
  const lists = services.map(listServers).filter(({ length }) => length > 1);
  for (const { server } of random.pick(lists)?.slice(0, 3) ?? [])
    add(0, { do: 'drain', server, forMs: 10_000 });
}

/** A host is drained for maintenance, perhaps after it has failed, or beside another drain. */
function drainHost(plan: Plan): void {
  const { random, add } = plan;
  const { server, host } = drawServer(plan);
  const variant = random.below(4);
  const atMs = variant === 0 ? LATER_MS : 1_000;
  if (variant === 0) add(0, { do: 'reboot', host, forMs: 25_000 });
  if (variant === 1) add(0, { do: 'drain', server, force: true, forMs: 60_000 });
  add(atMs, {
    do: 'drain',
    host,
    force: true,
    ...(random.below(2) === 0 && { force: false, ...drawDrainFlags(random) }),
  });
  if (variant === 2) add(5_000, { do: 'reboot', host, forMs: random.pick(BRIEF_MS) });
  if (variant === 3) plan.addServer(5_000, random.pick(plan.services), { host });
  add(atMs + random.pick([8_000, 30_000]), { do: 'undrain', host });
}

/** Scale-in drains and terminates a machine. A new one gets its address, and perhaps its name. */
function autoscale(plan: Plan): void {
  const { random, add } = plan;
  const old = `vm${random.below(1_000_000)}`;
  const launch = (atMs: number, host: string, agentName: string | undefined): string => {
    const { server: model, kind, role, ...fields } = drawServer(plan);
    const server = `${getServiceName(model)}/${host}`;
    add(atMs, {
      do: 'launch',
      host,
      ...(agentName && { agentName }),
      ...(host !== old && { replaces: old }),
    });
    add(atMs + 500, {
      do: 'start',
      ...fields,
      server,
      host,
      port: host === old ? 7_000 : 7_001,
      kind: agentName === undefined && TRAITS[kind].reporter === 'agent' ? 'session-check' : kind,
      ...(role && { role: 'replica' }),
    });
    return server;
  };
  const server = launch(0, old, random.pick([old, old, undefined]));
  add(LATER_MS, {
    do: 'drain',
    host: old,
    force: true,
    ...(random.below(4) === 0 && { forMs: 40_000 }),
  });
  if (random.below(3) > 0) add(2 * LATER_MS, { do: 'stop', server });
  add(2 * LATER_MS + 2_000, { do: 'terminate', host: old });
  const atMs = 2 * LATER_MS + 2_000 + random.pick(BRIEF_MS);
  launch(atMs, `${old}b`, random.pick([old, old, `${old}b`, undefined]));
}

function cutRoutes({ random, add }: Plan): void {
  const hosts =
    random.below(2) === 0 ? SERVER_HOSTS : drawSome(random, [...SERVER_HOSTS, ...CALLER_HOSTS]);
  const forMs = random.below(5) === 0 ? VERY_LONG_MS : drawDuration(random);
  add(0, { do: 'cut', hosts, members: drawSome(random, MEMBERS), forMs });
}

function failMembers({ random, add }: Plan): void {
  for (const member of random.below(3) === 0 ? drawSome(random, MEMBERS) : [random.pick(MEMBERS)]) {
    const forMs = drawDuration(random);
    const cause = random.pick(['kill', 'power', undefined] as const);
    add(0, cause ? { do: 'stop-member', member, cause, forMs } : { do: 'isolate', member, forMs });
  }
}

/** The primary fails or is replaced while it runs, and returns with or without its tag. */
function failOver(plan: Plan): void {
  const { random, database, add } = plan;
  if (database === undefined) return;
  const servers = plan.listServers(database);
  const old = servers.findLast(({ role }) => role === 'primary') ?? servers[0]!;
  const next = random.pick(servers.filter(({ host }) => host !== old.host));
  const failure = random.pick(['reboot', 'reboot', 'crash', 'hang', undefined] as const);
  const forMs = random.pick([12_000, 30_000]);
  if (failure === 'reboot') add(0, { do: failure, host: old.host, forMs });
  else if (failure !== undefined) add(0, { do: failure, server: old.server, forMs });
  if (next === undefined || random.below(5) === 0)
    plan.addServer(LATER_MS, database, { role: 'primary' });
  else if (next.role === 'primary') add(2_000, { do: 'promote', server: next.server });
  else if (forMs > 12_000 && failure !== 'reboot')
    add(2_000, {
      do: 'stop',
      server: next.server,
      forMs: failure ? 2_000 : 8_000,
      role: 'primary',
    });
  else add(2_000, { do: 'tag', server: next.server, role: 'primary' });
  if (random.below(2) === 0)
    add(forMs + LATER_MS, { do: 'tag', server: old.server, role: 'replica' });
}

/** The primary's successor has a new ID, and starts shortly before or after the old one ends. */
function replacePrimary(plan: Plan): void {
  const { random, database } = plan;
  const old = plan.listServers(database ?? '').findLast(({ role }) => role === 'primary');
  if (database === undefined || old === undefined) return;
  plan.addServer(random.pick([0, 3_000]), database, { role: 'primary' });
  plan.add(2_000, { do: random.pick(['stop', 'crash'] as const), server: old.server });
}

/** A second server starts with the tag by mistake, and the operator resolves the conflict. */
function claimTwice(plan: Plan): void {
  if (plan.database === undefined) return;
  const { server } = plan.addServer(0, plan.database, { role: 'primary' });
  plan.add(
    LATER_MS + 5_000,
    plan.random.pick<Operation>([
      { do: 'promote', server },
      { do: 'tag', server, role: 'replica' },
      { do: 'stop', server },
    ]),
  );
}

/** A server that is in the backup leaves, and its check would not notice that for a long time. */
function replaceConsulServer(plan: Plan): void {
  const service = plan.random.pick(plan.services);
  const { server } = plan.addServer(-2_000, service, { kind: 'consul-long-ttl', weight: 100 });
  plan.add(0, { do: 'stop', server });
}

function backUpAndRestore(plan: Plan): void {
  plan.add(0, { do: 'backup' });
  const later: Plan = {
    ...plan,
    add: (afterMs, operation) => plan.add(afterMs + 1_000, operation),
    addServer: (afterMs, ...rest) => plan.addServer(afterMs + 1_000, ...rest),
  };
  plan.random.pick([deploy, scaleIn, replaceConsulServer, failOver, drainServer])(later);
  plan.add(LATER_MS, { do: 'restore' });
}

function rotateToken({ random, services, add }: Plan): void {
  add(0, {
    do: 'rotate',
    token: random.pick([AGENT_TOKEN, ...services]),
    leaked: random.below(2) === 0,
  });
}

/** Each episode with its relative frequency. */
export const EPISODES: readonly (readonly [episode: (plan: Plan) => void, weight: number])[] = [
  [deploy, 3],
  [scaleIn, 1],
  [crash, 3],
  [hangOrFail, 3],
  [reuseAddress, 3],
  [addSecondName, 1],
  [startTwice, 2],
  [failDependency, 3],
  [changeSettings, 2],
  [reboot, 2],
  [stopAgents, 3],
  [cloneHost, 1],
  [drainServer, 2],
  [drainInParallel, 2],
  [drainHost, 4],
  [autoscale, 2],
  [cutRoutes, 4],
  [failMembers, 2],
  [failOver, 4],
  [replacePrimary, 2],
  [claimTwice, 1],
  [backUpAndRestore, 2],
  [rotateToken, 2],
];
