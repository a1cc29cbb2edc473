/**
 * Memoized state machine of the members for the model checker. Each member state and input gets an
 * ID, and each transition is computed once by the real Raft core and then looked up. The search is
 * fast because a model has millions of global states but only thousands of member states. A message
 * is represented by the input that delivers it.
 */
import { Effects, type Input, type ServedRead, type WorldMember } from './member.js';
import { fingerprint } from './raft-introspection.js';
import { createMemberView, type MemberView } from './view.js';

export interface Transition {
  /** ID of the resulting member state. */
  readonly next: number;
  /** The messages sent, as IDs of the inputs that deliver them. */
  readonly sent: readonly number[];
  readonly reads: readonly ServedRead[];
  readonly problems: readonly string[];
}

export class Automaton {
  readonly #members: WorldMember[] = [];
  readonly #views: MemberView[] = [];
  readonly #memberIds = new Map<string, number>();
  readonly #inputs: Input[] = [];
  readonly #inputIds = new Map<string, number>();
  readonly #memo: Map<number, Transition | undefined>[] = [];

  get memberStates(): number {
    return this.#members.length;
  }

  addMember(member: WorldMember): number {
    const { name } = member;
    const existingId = this.#memberIds.get(name);
    if (existingId !== undefined) return existingId;
    this.#memberIds.set(name, this.#members.length);
    this.#views.push(createMemberView(member));
    this.#memo.push(new Map());
    return this.#members.push(member) - 1;
  }

  view(state: number): MemberView {
    return this.#views[state]!;
  }

  addInput(input: Input): number {
    const name = fingerprint(input);
    const existingId = this.#inputIds.get(name);
    if (existingId !== undefined) return existingId;
    this.#inputIds.set(name, this.#inputs.length);
    return this.#inputs.push(input) - 1;
  }

  input(id: number): Input {
    return this.#inputs[id]!;
  }

  /** Returns the transition, or undefined if the input is not enabled in this state. */
  step(state: number, input: number): Transition | undefined {
    const memo = this.#memo[state]!;
    if (!memo.has(input)) memo.set(input, this.#compute(state, this.input(input)));
    return memo.get(input);
  }

  #compute(state: number, input: Input): Transition | undefined {
    const effects = new Effects();
    const next = applyInput(this.#members[state]!, input, effects);
    if (next === undefined) return undefined;
    const sent = effects.sent.map((message) => this.addInput({ message }));
    const { reads, problems } = effects;
    return { next: this.addMember(next), sent, reads, problems };
  }
}

/**
 * Applies an input. If the Raft core throws, that is recorded as a violation and the state is
 * unchanged.
 */
function applyInput(member: WorldMember, input: Input, effects: Effects): WorldMember | undefined {
  try {
    return member.applyInput(input, effects);
  } catch (error) {
    effects.problems.push(`${member.options.self} stops: ${(error as Error).message}`);
    return member;
  }
}
