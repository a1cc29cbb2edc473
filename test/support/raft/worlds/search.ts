/**
 * Model checker: explores a Raft model breadth first, visiting each state once, so that the first
 * invariant violation found has the shortest trace. It stops at the first violation or when no new
 * states remain.
 */
import { describeMessage } from '../message-format.js';
import type { Input } from './member.js';
import { StateTable } from './table.js';
import type { MemberView } from './view.js';
import { type Action, type Bounds, ROW_WIDTH, World } from './world.js';

export interface SearchResult {
  readonly states: number;
  readonly transitions: number;
  readonly depth: number;
  readonly memberStates: number;
  readonly networks: number;
  /** Whether every state within the bounds was explored. */
  readonly isComplete: boolean;
  readonly problems: readonly string[];
  /** The shortest sequence of steps that leads to the violation, one line per step. */
  readonly trace: readonly string[];
}

export interface SearchLimits {
  readonly statesMax: number;
  /** Called periodically to report progress. */
  progress(states: number, depth: number): void;
}

const PROGRESS_INTERVAL_STATES = 1 << 18;
const MEMBER_BITS = 2;

export class StateSpaceSearch {
  readonly #world: World;
  readonly #bounds: Bounds;
  readonly #limits: SearchLimits;
  readonly #table = new StateTable(ROW_WIDTH);
  #transitions = 0;
  #depth = 0;

  constructor(bounds: Bounds, limits: SearchLimits) {
    this.#world = new World(bounds);
    this.#bounds = bounds;
    this.#limits = limits;
  }

  run(): SearchResult {
    this.#table.add(this.#world.initialState(), [0, 0]);
    let levelEnd = 1;
    for (let stateIndex = 0; stateIndex < this.#table.count; stateIndex++) {
      if (stateIndex === levelEnd) {
        levelEnd = this.#table.count;
        this.#depth++;
      }
      if (this.#depth === this.#bounds.depth || this.#table.count > this.#limits.statesMax) {
        return this.#buildResult(this.#depth === this.#bounds.depth, [], []);
      }
      const violation = this.#expand(stateIndex);
      if (violation !== undefined) return violation;
    }
    return this.#buildResult(true, [], []);
  }

  #expand(stateIndex: number): SearchResult | undefined {
    for (const { row, action, problems } of this.#world.steps(
      this.#table.row(stateIndex).slice(),
    )) {
      this.#transitions++;
      const isNew = this.#table.add(row, [stateIndex, packAction(action)]);
      if (problems.length > 0)
        return this.#buildResult(false, problems, this.#buildTrace(stateIndex, action));
      if (isNew && this.#table.count % PROGRESS_INTERVAL_STATES === 0) {
        this.#limits.progress(this.#table.count, this.#depth);
      }
    }
    return undefined;
  }

  #buildResult(
    isComplete: boolean,
    problems: readonly string[],
    trace: readonly string[],
  ): SearchResult {
    const { automaton, network } = this.#world;
    return {
      states: this.#table.count,
      transitions: this.#transitions,
      depth: this.#depth,
      memberStates: automaton.memberStates,
      networks: network.count,
      isComplete,
      problems,
      trace,
    };
  }

  #buildTrace(last: number, action: Action): string[] {
    const actions = [action];
    for (let stateIndex = last; stateIndex !== 0;) {
      const [parent, packedAction] = this.#table.origin(stateIndex);
      actions.unshift(unpackAction(packedAction));
      stateIndex = parent;
    }
    return this.#replay(actions);
  }

  #replay(actions: readonly Action[]): string[] {
    const lines: string[] = [];
    let row = Array.from(this.#table.row(0));
    for (const { member, input } of actions) {
      const { automaton } = this.#world;
      const before = automaton.view(row[member]!);
      for (const step of this.#world.steps(row)) {
        if (step.action.member !== member || step.action.input !== input) continue;
        row = [...step.row];
        break;
      }
      const after = automaton.view(row[member]!);
      lines.push(`${describeInput(automaton.input(input), after)}${describeChange(before, after)}`);
    }
    return lines;
  }
}

function packAction({ member, input }: Action): number {
  return (input << MEMBER_BITS) | member;
}

function unpackAction(action: number): Action {
  return { member: action & ((1 << MEMBER_BITS) - 1), input: action >>> MEMBER_BITS };
}

const ACTION_DESCRIPTIONS = {
  campaign: 'reaches its election timeout',
  expireLease: 'has had no recent contact with its leader',
  heartbeat: 'ticks',
  persist: 'has synced its oldest write',
  crash: 'crashes and restarts',
  propose: 'receives a proposal',
  change: 'changes the membership',
  read: 'receives a read request',
  loseLeader: 'sees its leader close the connection',
  checkpoint: 'takes a checkpoint',
} as const;

function describeInput(input: Input, { self }: MemberView): string {
  if ('local' in input) return `${self} ${ACTION_DESCRIPTIONS[input.local]}`;
  const { message } = input;
  if (message.type !== 'state') return describeMessage(message);
  return `${self} fetches the state of ${message.from} at ${message.snapshot.index}`;
}

function describeChange(before: MemberView, after: MemberView): string {
  const parts: string[] = [];
  if (before.role !== after.role || before.term !== after.term) {
    parts.push(`${after.role} in term ${after.term}`);
  }
  if (after.commitIndex !== before.commitIndex) parts.push(`commit ${after.commitIndex}`);
  const formatDisk = (view: MemberView) => view.durable.join(' ');
  if (formatDisk(after) !== formatDisk(before)) parts.push(`disk [${formatDisk(after)}]`);
  return parts.length === 0 ? '' : `  ⇒ ${after.self}: ${parts.join(', ')}`;
}
