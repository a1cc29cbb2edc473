/** How the parts of one simulated run see each other: who uses the cluster, who disturbs it, who watches it. */

import type { MemberId } from '../../src/model/ids.js';
import type { Configuration } from '../../src/model/raft-log.js';
import type { MemoryNetwork } from '../../src/transport/memory-network.js';
import type { GroundTruth } from './checkers/history.js';
import type { Recorder } from './checkers/recorder.js';
import type { SimMember } from './sim-member.js';
import type { Swarm } from './swarm.js';
import type { Traffic } from './traffic.js';
import type { SeededRandom, World } from './world.js';

/** One whose place another has taken. */
export interface FormerCluster {
  readonly members: readonly SimMember[];
  readonly history: string;
  readonly endedMs: number;
}

/** What the log says of who the members are. */
export interface Roster {
  /** Whether these can decide, whichever of the changes under way comes to hold. */
  isQuorum(ids: ReadonlySet<MemberId>): boolean;
  isRemoved(id: MemberId): boolean;
}

export interface SimCluster {
  readonly world: World;
  readonly swarm: Swarm;
  /** Others, once the cluster is replaced. */
  readonly members: readonly SimMember[];
  readonly founders: Configuration;
  /** One that was never here, on an empty disk: when it is started, it joins. */
  add(name: string): SimMember;
  /** Told of each, before it starts. */
  onAdded(listener: (sim: SimMember) => void): void;
  /** Set by whoever looks into the members' logs. */
  roster: Roster;
  /** The token that members give with their revisions. */
  readonly history: string;
  /** Set once the cluster is replaced. */
  readonly former: FormerCluster | undefined;
  /** Told when other members have taken the places of the former, before they start. */
  onReplaced(listener: () => void): void;
  readonly network: MemoryNetwork;
  /** What passed between members lately. */
  readonly traffic: Traffic;
  /** What clients see. */
  readonly recorder: Recorder;
  /** Something that must not be, told at once. */
  readonly problem: Problem;
  /** Those that must be well in the end: all, until it is decided that the others stay dead for ever. */
  readonly standing: readonly SimMember[];
  /** Those whose disks may hold less than they promised; set by whoever damages disks. */
  suspects: () => readonly SimMember[];
  /** Changes of the members that operators wait for: each may still come to hold. */
  changesAsked: number;
}

/** A client of any kind, with a life of its own from `start` on. */
export interface SimProgram {
  readonly name: string;
  start(): void;
  /** Its process ends: its connection is closed, or vanishes with its machine. */
  die(): void;
  /** Nothing new is begun; what is open is brought to its end. */
  drain(): void;
  /** Dead, or over by itself: another may take its place. */
  readonly isGone: boolean;
  /** At the end of the run, after healing: what must not be, in words. */
  problems(): readonly string[];
}

/** One kind of client program. Made before any member starts. */
export interface Fleet {
  readonly name: string;
  /** Persistent nodes that its programs work below, parents first: they are there before any program starts. */
  readonly paths: readonly string[];
  /** A new program each time; `random` is its own. */
  create(name: string, random: SeededRandom): SimProgram;
  /** What it knows of its own programs, held against the members. */
  readonly checks: readonly StepCheck[];
}

export type FleetFactory = (cluster: SimCluster, random: SeededRandom) => Fleet;

/** A kind of fault: it acts by itself from `start` on, until what that answers is called; then all is well again. */
export interface Nemesis {
  start(): () => void;
}

/** Made before any member starts. Draws from a stream of its own how bad it is; undefined: this seed goes without. */
export type NemesisFactory = (cluster: SimCluster, random: SeededRandom) => Nemesis | undefined;

/** Looks inside at every step. */
export interface StepCheck {
  /** After every event. */
  step(): void;
  /** After healing and draining. */
  final(healedAtMs: number): void;
}

export type StepCheckFactory = (cluster: SimCluster) => StepCheck;

/** Before any member starts; what it answers tells the truth at the end of the run. */
export type TruthTap = (cluster: SimCluster) => () => GroundTruth;

export type Problem = (text: string) => void;
