/**
 * The Raft model for the model checker: three members and the events that may happen to them,
 * within bounds. It defines which actions a state allows, their successor states, and whether those
 * violate an invariant. A state is a row of numbers: one per member, then the network, the history
 * and the remaining budget.
 */

import type { Random } from '../../../../src/lib/environment.js';
import { RAFT_LIMITS_DEFAULT } from '../../../../src/raft/raft.js';
import { configurationOf, idOf } from '../entries.js';
import { Automaton, type Transition } from './automaton.js';
import { judge, judgeReads } from './invariants.js';
import { emptyDisk, type Input, type Local, type SlowDisks, WorldMember } from './member.js';
import { Network } from './network.js';
import { NO_PAST, Pasts } from './past.js';
import type { View } from './view.js';

/**
 * How often each action may occur in one execution, at most seven times. Disk syncs and message
 * deliveries are unbounded.
 */
export interface Budget {
  readonly campaign: number;
  readonly lapse: number;
  readonly beat: number;
  readonly crash: number;
  readonly propose: number;
  /** Number of membership changes. See `joins`. */
  readonly change: number;
  readonly read: number;
  readonly 'lose the leader': number;
  readonly checkpoint: number;
}

export interface Bounds extends Budget {
  readonly name: string;
  /** No member campaigns beyond this term. */
  readonly terms: number;
  /** The members whose election timeout may fire, one letter each. */
  readonly campaigners: string;
  /**
   * The members whose disk syncs are separate steps that interleave with other actions. All others
   * sync immediately.
   */
  readonly slowDisks: SlowDisks;
  /** Maximum number of steps in an execution. Unlimited if omitted. */
  readonly depth?: number;
  /**
   * If true, the last member starts as a learner and a membership change promotes it. Otherwise a
   * change removes the last voter.
   */
  readonly joins?: boolean;
}

export const NO_BUDGET: Budget = {
  campaign: 0,
  lapse: 0,
  beat: 0,
  crash: 0,
  propose: 0,
  change: 0,
  read: 0,
  'lose the leader': 0,
  checkpoint: 0,
};

export function describeBounds(bounds: Bounds): string {
  const { terms, campaigners, slowDisks, depth, joins } = bounds;
  const spent = SPENT.filter((kind) => bounds[kind] > 0).map((kind) => `${kind} ${bounds[kind]}`);
  const steps = depth === undefined ? [] : [`${depth} steps`];
  const who = [`terms ${terms}`, `campaigns by ${campaigners}`, `slow disks: ${slowDisks}`];
  const change = bounds.change === 0 ? [] : [joins === true ? 'c joins' : 'the last is removed'];
  return [...who, ...spent, ...change, ...steps].join(', ');
}

export interface Action {
  readonly member: number;
  readonly input: number;
}

export interface Step {
  readonly row: readonly number[];
  readonly action: Action;
  readonly problems: readonly string[];
}

const NAMES = ['a', 'b', 'c'];
const SPENT: readonly (keyof Budget)[] = [
  'campaign',
  'lapse',
  'beat',
  'crash',
  'propose',
  'read',
  'lose the leader',
  'checkpoint',
  'change',
];
const SPENT_BITS = 3;

export const ROW_WIDTH = NAMES.length + 3;
const NETWORK = NAMES.length;
const PAST = NETWORK + 1;
const BUDGET = PAST + 1;

/**
 * Deterministic randomness: always the longest election timeout and the shortest fast-campaign
 * delay.
 */
const RANDOM: Random = { below: (bound) => (bound === 2 ? 1 : 0) };
const TICKS = { heartbeatTicks: 1, electionTicksMin: 2, electionTicksMax: 3 };

/** One entry per message, so that a follower can stop between any two entries. */
const LIMITS = { ...RAFT_LIMITS_DEFAULT, appendBytesMax: 1 };

export class World {
  readonly automaton = new Automaton();
  readonly network = new Network(this.automaton);
  readonly #pasts = new Pasts();
  readonly #bounds: Bounds;
  readonly #persist: number;

  constructor(bounds: Bounds) {
    this.#bounds = bounds;
    this.#persist = this.#local('persist', 0);
  }

  get #founders(): readonly string[] {
    return this.#bounds.joins === true ? ['a', 'b', '+c'] : NAMES;
  }

  #local(local: Local, number: number): number {
    return this.automaton.addInput({ local, number });
  }

  first(): number[] {
    const { slowDisks } = this.#bounds;
    const disk = emptyDisk(configurationOf(this.#founders));
    const members = NAMES.map((name) => {
      const options = { self: idOf(name), random: RANDOM, ...TICKS, limits: LIMITS, slowDisks };
      return this.automaton.addMember(new WorldMember(options, disk));
    });
    const left = SPENT.reduce((sum, kind, i) => sum + this.#bounds[kind] * 8 ** i, 0);
    return [...members, this.network.add([]), this.#pasts.add(NO_PAST), left];
  }

  /** Returns every possible next step that has an effect. */
  steps(row: ArrayLike<number>): Step[] {
    const steps: Step[] = [];
    for (let member = 0; member < NAMES.length; member++) {
      for (const input of this.#inputs(row, member)) {
        const step = this.#step(row, { member, input });
        if (step !== undefined) steps.push(step);
      }
    }
    return steps;
  }

  #inputs(row: ArrayLike<number>, member: number): number[] {
    const inputs = [this.#persist];
    const left = row[BUDGET]!;
    for (const [i, kind] of SPENT.entries()) {
      const rest = (left >> (SPENT_BITS * i)) & 7;
      if (rest === 0) continue;
      if (kind === 'campaign' && !this.#mayCampaign(row, member)) continue;
      const isNumbered = kind === 'propose' || kind === 'read';
      inputs.push(this.#local(kind, isNumbered ? this.#bounds[kind] - rest : 0));
    }
    for (const message of this.network.messages(row[NETWORK]!)) {
      if (this.#isFor(message, NAMES[member]!)) inputs.push(message);
    }
    return inputs;
  }

  #mayCampaign(row: ArrayLike<number>, member: number): boolean {
    const { terms, campaigners } = this.#bounds;
    return campaigners.includes(NAMES[member]!) && this.automaton.view(row[member]!).term < terms;
  }

  #isFor(message: number, name: string): boolean {
    const { parcel } = this.automaton.input(message) as Extract<Input, { parcel: unknown }>;
    return parcel.type === 'state' ? parcel.from !== name : parcel.to === name;
  }

  #step(row: ArrayLike<number>, action: Action): Step | undefined {
    const { member, input } = action;
    const transition = this.automaton.step(row[member]!, input);
    if (transition === undefined) return undefined;
    const network = this.network.with(row[NETWORK]!, transition.sent);
    const isIdle = transition.next === row[member] && network === row[NETWORK];
    const isSilent = transition.reads.length + transition.problems.length === 0;
    if (isIdle && isSilent) return undefined;
    const next = [row[0]!, row[1]!, row[2]!, network, row[PAST]!, row[BUDGET]!];
    next[member] = transition.next;
    const views = [0, 1, 2].map((at) => this.automaton.view(next[at]!));
    next[NETWORK] = this.network.without(network, views);
    const asked = this.automaton.input(input);
    if ('local' in asked) next[BUDGET]! -= costOf(asked.local);
    next[PAST] = this.#pasts.asked(row[PAST]!, asked);
    const problems = this.#judge(next, { action, transition, views });
    return { row: next, action, problems };
  }

  #judge(next: number[], { action, transition, views }: Happened): readonly string[] {
    const changed = { member: next[action.member]!, view: views[action.member]! };
    const { past, problems } = this.#pasts.learned(next[PAST]!, changed);
    const all = [...transition.problems, ...problems];
    judgeReads(this.#pasts.get(past), transition.reads, all);
    const founders = this.#founders.filter((name) => !name.startsWith('+')).join('');
    judge(this.#pasts.get(past), { views, founders }, all);
    next[PAST] = past;
    return all;
  }
}

interface Happened {
  readonly action: Action;
  readonly transition: Transition;
  readonly views: readonly View[];
}

function costOf(local: Local): number {
  const at = SPENT.indexOf(local as keyof Budget);
  return at < 0 ? 0 : 1 << (SPENT_BITS * at);
}
