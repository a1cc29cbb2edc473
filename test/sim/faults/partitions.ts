/**
 * Network partition nemesis: cuts sets of links for a while, in one or both directions. One pattern
 * is active at a time. Each ends with its links healed, and the next may begin immediately.
 */
import type { MemberId } from '../../../src/common/model/id-types.js';
import type { Nemesis, SimCluster } from '../interfaces.js';
import { type SeededRandom, shuffled } from '../world.js';

/** A directed link. While it is cut, messages from `from` do not reach `to`. */
type Link = readonly [from: MemberId, to: MemberId];
type PartitionPattern = (cluster: SimCluster, random: SeededRandom) => readonly Link[];

/**
 * Longest partition. It exceeds the session timeout, to check that nothing an isolated member
 * reports in that time takes effect.
 */
const LONG_MS = 6_000;

const PATTERNS: Readonly<Record<string, PartitionPattern>> = {
  'partition of any size': ({ members }, random) => {
    const ids = shuffledIds(members, random);
    return linksAcrossSplit(ids, random.below(ids.length));
  },
  'partition of any assignment': ({ members }, random) => {
    const sideById = new Map(members.map(({ id }) => [id, random.below(2) === 0]));
    return pairs(members).filter(([a, b]) => sideById.get(a) !== sideById.get(b));
  },
  'one cut off': ({ members }, random) => linksAcrossSplit(shuffledIds(members, random), 1),
  'leader cut off': ({ members }, random) => {
    const leader = members.find(({ member }) => member?.core.raft.role === 'leader');
    const others = shuffledIds(members, random).filter((id) => id !== leader?.id);
    return leader === undefined ? [] : linksAcrossSplit([leader.id, ...others], 1);
  },
  /** Bridge partition: the two halves can reach each other only through one member. */
  bridge: ({ members }, random) => {
    const [, ...ends] = shuffledIds(members, random);
    return linksAcrossSplit(ends, Math.floor(ends.length / 2));
  },
  /** Ring partition: each member can reach only its two neighbors. */
  ring: ({ members }, random) => {
    const ids = shuffledIds(members, random);
    const isNeighbour = (a: MemberId, b: MemberId) => {
      const distance = Math.abs(ids.indexOf(a) - ids.indexOf(b));
      return distance === 1 || distance === ids.length - 1;
    };
    return pairs(members).filter(([a, b]) => !isNeighbour(a, b));
  },
  'one link cut': ({ members }, random) => {
    const [a, b] = shuffledIds(members, random);
    return [
      [a!, b!],
      [b!, a!],
    ];
  },
};

export function createPartitions(cluster: SimCluster, random: SeededRandom): Nemesis | undefined {
  const { world } = cluster;
  if (cluster.members.length < 2 || random.below(4) === 0) return undefined;
  const names = Object.keys(PATTERNS).filter(() => random.below(2) === 0);
  const config = {
    names,
    oneWay: random.pick([0, 2_000, 8_000]),
    flapping: random.pick([0, 3_000]),
  };
  const pauseMs = random.pick([300, 1_500, 4_000]);
  if (names.length === 0) return undefined;
  return {
    start: () => {
      const state = { isStopped: false };
      const next = () => {
        if (state.isStopped) return;
        const durationMs = partition(cluster, { random, config, state });
        world.schedule(durationMs + random.below(pauseMs), next);
      };
      world.schedule(random.below(pauseMs), next);
      return () => {
        state.isStopped = true;
        setLinks(cluster, pairs(cluster.members), 'heal');
      };
    },
  };
}

interface PartitionContext {
  readonly random: SeededRandom;
  readonly config: PartitionConfig;
  readonly state: { readonly isStopped: boolean };
}

interface PartitionConfig {
  readonly names: readonly string[];
  /** Probability of a one-way partition, out of 10,000. */
  readonly oneWay: number;
  readonly flapping: number;
}

/** Starts a random partition and returns its duration in milliseconds. */
function partition(cluster: SimCluster, context: PartitionContext): number {
  const { world } = cluster;
  const { random, config } = context;
  const name = random.pick(config.names);
  const isOneWay = random.chance(config.oneWay);
  const cut = PATTERNS[name]!(cluster, random);
  const links = isOneWay ? keepOneDirection(cut, random) : cut;
  if (links.length === 0) return 0;
  const durationMs = 100 + random.below(random.pick([500, 1_500, LONG_MS]));
  world.count(isOneWay ? `${name}, one way` : name);
  if (random.chance(config.flapping)) flap(cluster, links, { ...context, durationMs });
  else {
    setLinks(cluster, links, 'cut');
    world.schedule(durationMs, () => setLinks(cluster, links, 'heal'));
  }
  return durationMs;
}

/** Repeatedly cuts and heals the links for the partition's duration. */
function flap(
  cluster: SimCluster,
  links: readonly Link[],
  { random, durationMs, state }: PartitionContext & { readonly durationMs: number },
): void {
  const { world } = cluster;
  world.count('flapping');
  const endMs = world.nowMs() + durationMs;
  const toggle = (action: 'cut' | 'heal') => {
    if (state.isStopped) return;
    const isLast = world.nowMs() >= endMs;
    setLinks(cluster, links, isLast ? 'heal' : action);
    if (!isLast)
      world.schedule(10 + random.below(300), () => toggle(action === 'cut' ? 'heal' : 'cut'));
  };
  toggle('cut');
}

function setLinks({ network }: SimCluster, links: readonly Link[], action: 'cut' | 'heal'): void {
  for (const [from, to] of links) network[action](from, to);
}

/** Keeps one direction of each link, which makes the partition asymmetric. */
function keepOneDirection(links: readonly Link[], random: SeededRandom): readonly Link[] {
  const isFirst = random.below(2) === 0;
  const half = links.filter(([from, to]) => from < to === isFirst);
  return half.length > 0 ? half : links;
}

function shuffledIds(members: SimCluster['members'], random: SeededRandom): MemberId[] {
  return shuffled(members, random).map(({ id }) => id);
}

/** Returns the links, in both directions, between the first `size` members and the rest. */
function linksAcrossSplit(ids: readonly MemberId[], size: number): readonly Link[] {
  const left = ids.slice(0, size);
  const right = ids.slice(size);
  return left.flatMap((a) =>
    right.flatMap((b): Link[] => [
      [a, b],
      [b, a],
    ]),
  );
}

function pairs(members: SimCluster['members']): readonly Link[] {
  const ids = members.map(({ id }) => id);
  return ids.flatMap((a) => ids.flatMap((b): Link[] => (a === b ? [] : [[a, b]])));
}
