/**
 * The Raft model for the model checker: three members and the events that may happen to them,
 * within bounds. It defines which actions a state allows, their successor states, and whether those
 * violate an invariant. A state is a row of numbers: one per member, then the network, the history
 * and the remaining budget.
 */

import type { Random } from '../../../../src/common/lib/environment.js';
import { RAFT_LIMITS_DEFAULT } from '../../../../src/server/raft/raft.js';
import { createConfiguration, toMemberId } from '../entries.js';
import { Automaton, type Transition } from './automaton.js';
import { checkInvariants, checkReads } from './invariants.js';
import { emptyDisk, type Input, type LocalAction, type SlowDisks, WorldMember } from './member.js';
import { Network } from './network.js';
import { EMPTY_HISTORY, HistoryTable } from './past.js';
import type { MemberView } from './view.js';

/**
 * How often each action may occur in one execution, at most seven times. Disk syncs and message
 * deliveries are unbounded.
 */
export interface Budget {
  readonly campaign: number;
  readonly expireLease: number;
  readonly heartbeat: number;
  readonly crash: number;
  readonly propose: number;
  /** Number of membership changes. See `joins`. */
  readonly change: number;
  readonly read: number;
  readonly loseLeader: number;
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
  expireLease: 0,
  heartbeat: 0,
  crash: 0,
  propose: 0,
  change: 0,
  read: 0,
  loseLeader: 0,
  checkpoint: 0,
};

export function describeBounds(bounds: Bounds): string {
  const { terms, campaigners, slowDisks, depth, joins } = bounds;
  const budgets = BUDGETED_ACTIONS.filter((kind) => bounds[kind] > 0).map(
    (kind) => `${kind} ${bounds[kind]}`,
  );
  const steps = depth === undefined ? [] : [`${depth} steps`];
  const settings = [`terms ${terms}`, `campaigns by ${campaigners}`, `slow disks: ${slowDisks}`];
  const change = bounds.change === 0 ? [] : [joins === true ? 'c joins' : 'the last is removed'];
  return [...settings, ...budgets, ...change, ...steps].join(', ');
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
const BUDGETED_ACTIONS: readonly (keyof Budget)[] = [
  'campaign',
  'expireLease',
  'heartbeat',
  'crash',
  'propose',
  'read',
  'loseLeader',
  'checkpoint',
  'change',
];
const BUDGET_BITS = 3;

export const ROW_WIDTH = NAMES.length + 3;
const NETWORK = NAMES.length;
const HISTORY = NETWORK + 1;
const BUDGET = HISTORY + 1;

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
  readonly #histories = new HistoryTable();
  readonly #bounds: Bounds;
  readonly #persist: number;

  constructor(bounds: Bounds) {
    this.#bounds = bounds;
    this.#persist = this.#localInput('persist', 0);
  }

  get #initialMembers(): readonly string[] {
    return this.#bounds.joins === true ? ['a', 'b', '+c'] : NAMES;
  }

  #localInput(local: LocalAction, number: number): number {
    return this.automaton.addInput({ local, number });
  }

  initialState(): number[] {
    const { slowDisks } = this.#bounds;
    const disk = emptyDisk(createConfiguration(this.#initialMembers));
    const members = NAMES.map((name) => {
      const options = {
        self: toMemberId(name),
        random: RANDOM,
        ...TICKS,
        limits: LIMITS,
        slowDisks,
      };
      return this.automaton.addMember(new WorldMember(options, disk));
    });
    const remainingBudget = BUDGETED_ACTIONS.reduce(
      (sum, kind, i) => sum + this.#bounds[kind] * 8 ** i,
      0,
    );
    return [...members, this.network.add([]), this.#histories.add(EMPTY_HISTORY), remainingBudget];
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
    const remainingBudget = row[BUDGET]!;
    for (const [i, kind] of BUDGETED_ACTIONS.entries()) {
      const remaining = (remainingBudget >> (BUDGET_BITS * i)) & 7;
      if (remaining === 0) continue;
      if (kind === 'campaign' && !this.#mayCampaign(row, member)) continue;
      const isNumbered = kind === 'propose' || kind === 'read';
      inputs.push(this.#localInput(kind, isNumbered ? this.#bounds[kind] - remaining : 0));
    }
    for (const message of this.network.messages(row[NETWORK]!)) {
      if (this.#isAddressedTo(message, NAMES[member]!)) inputs.push(message);
    }
    return inputs;
  }

  #mayCampaign(row: ArrayLike<number>, member: number): boolean {
    const { terms, campaigners } = this.#bounds;
    return campaigners.includes(NAMES[member]!) && this.automaton.view(row[member]!).term < terms;
  }

  #isAddressedTo(inputId: number, name: string): boolean {
    const { message } = this.automaton.input(inputId) as Extract<Input, { message: unknown }>;
    return message.type === 'state' ? message.from !== name : message.to === name;
  }

  #step(row: ArrayLike<number>, action: Action): Step | undefined {
    const { member, input } = action;
    const transition = this.automaton.step(row[member]!, input);
    if (transition === undefined) return undefined;
    const network = this.network.withMessages(row[NETWORK]!, transition.sent);
    const isIdle = transition.next === row[member] && network === row[NETWORK];
    const hasNoOutput = transition.reads.length + transition.problems.length === 0;
    if (isIdle && hasNoOutput) return undefined;
    const next = [row[0]!, row[1]!, row[2]!, network, row[HISTORY]!, row[BUDGET]!];
    next[member] = transition.next;
    const views = [0, 1, 2].map((index) => this.automaton.view(next[index]!));
    next[NETWORK] = this.network.prune(network, views);
    const appliedInput = this.automaton.input(input);
    if ('local' in appliedInput) next[BUDGET]! -= budgetCost(appliedInput.local);
    next[HISTORY] = this.#histories.afterInput(row[HISTORY]!, appliedInput);
    const problems = this.#checkInvariants(next, { action, transition, views });
    return { row: next, action, problems };
  }

  #checkInvariants(next: number[], { action, transition, views }: StepContext): readonly string[] {
    const changed = { member: next[action.member]!, view: views[action.member]! };
    const { historyId, problems } = this.#histories.afterMemberState(next[HISTORY]!, changed);
    const violations = [...transition.problems, ...problems];
    checkReads(this.#histories.get(historyId), transition.reads, violations);
    const initialVoters = this.#initialMembers.filter((name) => !name.startsWith('+')).join('');
    checkInvariants(this.#histories.get(historyId), { views, initialVoters }, violations);
    next[HISTORY] = historyId;
    return violations;
  }
}

interface StepContext {
  readonly action: Action;
  readonly transition: Transition;
  readonly views: readonly MemberView[];
}

function budgetCost(local: LocalAction): number {
  const index = BUDGETED_ACTIONS.indexOf(local as keyof Budget);
  return index < 0 ? 0 : 1 << (BUDGET_BITS * index);
}
