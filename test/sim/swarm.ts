/**
 * Swarm testing parameters, drawn from the seed before a run starts: cluster size, member tuning
 * and client load. Each purpose has its own random stream, so adding a draw here does not change
 * the others. Nemeses draw their own parameters.
 */

import { DEFAULT_TUNING, type Tuning } from '../../src/server/member/tuning-parameters.js';
import { RAFT_LIMITS_DEFAULT, type RaftLimits } from '../../src/server/raft/raft.js';
import type { SeededRandom, World } from './world.js';

export interface Swarm {
  readonly members: number;
  readonly tuning: Tuning;
  readonly initialVersion?: number | undefined;
  readonly raftLimits: RaftLimits;
  readonly storage: StorageSizes;
  /** Longest time that a disk operation takes. */
  readonly diskDelayMsMax: number;
  /** Client counts by fleet name. Fleets that are not listed have no clients. */
  readonly clients: ReadonlyMap<string, FleetSize>;
  readonly network: LinkConfig;
  readonly linksDiffer: boolean;
  /** If true, members join, lose their disks, and are replaced and removed. */
  readonly changesMembers: boolean;
  /**
   * If true, all machines are lost halfway through the run, and a new cluster is bootstrapped at
   * the same addresses.
   */
  readonly isReplaced: boolean;
  /**
   * If true, an overload phase follows the faults: one member is killed, and the others and their
   * clients are paused repeatedly.
   */
  readonly hasOverloadPhase: boolean;
  /** If true, a phase follows the faults in which all disks are slow and nothing else is wrong. */
  readonly hasSlowDiskPhase: boolean;
  /** If true, a phase follows the faults in which a leader is stable for a while and then resigns. */
  readonly hasResignationPhase: boolean;
  /** If true, only a majority is healed at the end, and the other members stay down. */
  readonly leavesDead: boolean;
}

export interface StorageSizes {
  readonly segmentBytes: number;
  readonly allocateBytes: number;
}

export interface FleetSize {
  readonly concurrent: number;
  /** Maximum number of programs over the whole run, including replacements. */
  readonly max: number;
  /** Probability in percent, per 300 ms, that one program is killed. */
  readonly deathPercent: number;
}

/**
 * Fault parameters of a peer link. Delays are in milliseconds, and probabilities are out of 10,000.
 */
export interface LinkConfig {
  readonly minDelayMs: number;
  readonly meanMs: number;
  readonly loss: number;
  readonly repeat: number;
  readonly overtake: number;
  /** Probability that a peer does not see the connection close when a member is killed. */
  readonly silentDeath: number;
}

export function drawSwarm(world: World): Swarm {
  const sizes = world.stream('members');
  const links = world.stream('links');
  const isNetworkReliable = links.below(5) === 0;
  const tuning = drawTuning(world);
  const changesMembers = world.stream('changes members').below(MEMBER_CHANGES_ONE_IN) === 0;
  return {
    members: sizes.pick([1, 3, 3, 3, 3, 3, 3, 5]),
    tuning,
    raftLimits: drawLimits(world.stream('raft limits')),
    storage: drawStorage(world.stream('storage')),
    diskDelayMsMax: world.stream('disk delay').pick([0, 1, 5, 30]),
    clients: drawFleets(world),
    network: {
      ...drawLink(links),
      ...(isNetworkReliable ? { loss: 0, repeat: 0, overtake: 0 } : {}),
    },
    linksDiffer: !isNetworkReliable && links.below(3) === 0,
    changesMembers,
    isReplaced: !changesMembers && world.stream('replaced').below(REPLACED_ONE_IN) === 0,
    hasOverloadPhase: !changesMembers && world.stream('stands still').below(OVERLOAD_ONE_IN) === 0,
    hasSlowDiskPhase: !changesMembers && world.stream('slow disks').below(SLOW_DISKS_ONE_IN) === 0,
    hasResignationPhase: false,
    leavesDead: world.stream('dead for ever').below(2) === 0,
  };
}

/**
 * Draws the parameters of the `checks` scenario, in which all clients are managed instances. They
 * have a scenario of their own, because the reference model of the history checkers covers nodes
 * and sessions only.
 */
export function drawCheckSwarm(world: World): Swarm {
  const managed = { concurrent: 6, max: 30, deathPercent: 10 };
  const clients = new Map([
    ['managed', managed],
    ['outages', OUTAGES],
  ]);
  return {
    ...drawSwarm(world),
    clients,
    isReplaced: false,
    hasOverloadPhase: false,
    hasResignationPhase: world.stream('resignation').below(RESIGNATION_ONE_IN) === 0,
  };
}

/** Draws the parameters of the `rollouts` scenario, in which all clients call split services. */
export function drawRolloutSwarm(world: World): Swarm {
  const callers = world.stream('callers').pick([1, 1, 2, 3]);
  const clients = new Map([['sdk', { concurrent: callers, max: callers, deathPercent: 0 }]]);
  return { ...drawSwarm(world), clients, isReplaced: false, hasOverloadPhase: false };
}

/**
 * Draws the parameters of the `storm` scenario. It has the production settings, a reliable network
 * and fast disks, so that only the load can explain a lost session.
 */
export function drawStormSwarm(world: World): Swarm {
  return {
    ...drawSwarm(world),
    members: world.stream('members').pick([3, 3, 5]),
    tuning: DEFAULT_TUNING,
    raftLimits: RAFT_LIMITS_DEFAULT,
    diskDelayMsMax: 1,
    network: { minDelayMs: 0.1, meanMs: 1, loss: 0, repeat: 0, overtake: 0, silentDeath: 0 },
    linksDiffer: false,
  };
}

/**
 * Draws the parameters of the `operations` scenario. Its runs last minutes, so its members tick
 * less often than in production.
 */
export function drawOperationsSwarm(world: World): Swarm {
  const raft = { raftTickMs: 125, heartbeatTicks: 2, electionTicksMin: 6, electionTicksMax: 12 };
  const tuning = {
    ...DEFAULT_TUNING,
    ...raft,
    sessionTickMs: 250,
    readRetryMs: 300,
    statusMs: 1_000,
  };
  return { ...drawStormSwarm(world), members: 3, tuning, diskDelayMsMax: 10 };
}

/** Each of these scenarios is enabled for one in this many seeds. */
const REPLACED_ONE_IN = 10;
const MEMBER_CHANGES_ONE_IN = 4;
const OVERLOAD_ONE_IN = 10;
const SLOW_DISKS_ONE_IN = 8;
const RESIGNATION_ONE_IN = 4;

/**
 * Raft timings: the tick in milliseconds, then the heartbeat interval and the minimum and maximum
 * election timeout in ticks. Low values cause many elections.
 */
const RAFT_TIMINGS = [
  [15, 7, 30, 50],
  [15, 7, 30, 50],
  [10, 3, 15, 30],
  [20, 2, 10, 20],
  [5, 4, 16, 40],
  [25, 4, 20, 50],
] as const;

function drawTuning(world: World): Tuning {
  const random = world.stream('tuning');
  const [raftTickMs, heartbeatTicks, electionTicksMin, electionTicksMax] = world
    .stream('raft clock')
    .pick(RAFT_TIMINGS);
  return {
    ...DEFAULT_TUNING,
    raftTickMs,
    heartbeatTicks,
    electionTicksMin,
    electionTicksMax,
    checkpointEntries: random.pick([10, 20, 60, 200, 100_000]),
    checkpointIntervalMs: random.pick([200, 500, 5_000]),
    checkpointBytes: random.pick([4_000, 100_000, DEFAULT_TUNING.checkpointBytes]),
    logRetainedBytes: world.stream('log kept').pick([0, 20_000, DEFAULT_TUNING.logRetainedBytes]),
    historyEventsMax: random.pick([10, 50, 400, 100_000]),
    historyBytesMax: random.pick([2_000, 50_000, DEFAULT_TUNING.historyBytesMax]),
    watchFanOutMax: world.stream('told at once').pick([1, 3, DEFAULT_TUNING.watchFanOutMax]),
    forwardWindowBytes: random.pick([200, 2_000, 8 * 1024 * 1024]),
    forwardRetryMs: random.pick([100, 500, 1_000]),
    readRetryMs: random.pick([40, 150, 400]),
    sessionTickMs: random.pick([25, 100, 100, 200]),
    bookmarkMs: random.pick([50, 500, 1_000]),
    statusMs: random.pick([100, 500]),
    silentMs: world.stream('silent').pick([600, 1_000, 2_500]),
    containerIdleMs: random.pick([300, 2_000, DEFAULT_TUNING.containerIdleMs]),
  };
}

function drawLimits(random: SeededRandom): RaftLimits {
  return {
    ...RAFT_LIMITS_DEFAULT,
    appendBytesMax: random.pick([300, 4_000, RAFT_LIMITS_DEFAULT.appendBytesMax]),
    inflightAppendsMax: random.pick([1, 3, RAFT_LIMITS_DEFAULT.inflightAppendsMax]),
    inflightBytesMax: random.pick([2_000, RAFT_LIMITS_DEFAULT.inflightBytesMax]),
  };
}

function drawStorage(random: SeededRandom): StorageSizes {
  return {
    segmentBytes: random.pick([4, 16, 16, 64]) * 1024,
    allocateBytes: random.pick([1, 4, 4]) * 1024,
  };
}

/** One in this many seeds also has ZooKeeper clients. */
const ZOOKEEPER_ONE_IN = 3;

/** One in this many seeds has servers with TTL registrations, renewed by heartbeats. */
const TTL_SERVERS_ONE_IN = 4;

/**
 * One in this many seeds has services whose instances are cut off together. Each program is one
 * service.
 */
const OUTAGES_ONE_IN = 3;
const OUTAGES: FleetSize = { concurrent: 3, max: 3, deathPercent: 0 };

/** Draws the client fleets of a run. There is always at least one. */
function drawFleets(world: World): ReadonlyMap<string, FleetSize> {
  const fleetChoice = world.stream('fleets').pick(['raw', 'raw', 'sdk', 'both', 'both']);
  const names = fleetChoice === 'both' ? ['raw', 'sdk'] : [fleetChoice];
  if (world.stream('zookeeper').below(ZOOKEEPER_ONE_IN) === 0) names.push('zookeeper');
  if (world.stream('kept').below(TTL_SERVERS_ONE_IN) === 0) names.push('kept');
  const fleets = new Map(names.map((name) => [name, drawClients(world.stream(`clients ${name}`))]));
  if (world.stream('outages').below(OUTAGES_ONE_IN) === 0) fleets.set('outages', OUTAGES);
  return fleets;
}

function drawClients(random: SeededRandom): FleetSize {
  return {
    concurrent: random.pick([2, 3, 4, 4, 6]),
    max: 12,
    deathPercent: random.pick([0, 5, 12, 25]),
  };
}

/**
 * Draws the fault parameters of a link. Each fault is absent on some links and severe on others.
 */
export function drawLink(random: SeededRandom): LinkConfig {
  const drawRateOrZero = (max: number) => (random.below(3) === 0 ? 0 : random.below(max));
  return {
    minDelayMs: random.pick([0.1, 0.5, 2, 8]),
    meanMs: random.pick([0.3, 1, 3, 10, 25]),
    loss: drawRateOrZero(random.pick([300, 3_000])),
    repeat: drawRateOrZero(random.pick([500, 5_000])),
    overtake: drawRateOrZero(3_000),
    silentDeath: drawRateOrZero(5_000),
  };
}
