/**
 * The model checker's network: the set of all messages ever sent, interned by ID. A message may be
 * delivered in any order, any number of times, or never. It is removed only when no future state of
 * its receiver, even after a crash, can react to it, so that removing it does not change behavior.
 */
import type { RaftMessage } from '../../../../src/model/raft-messages.js';
import type { Automaton } from './automaton.js';
import type { View } from './view.js';

/** Multiplier that packs two small numbers into one map key. */
const PAIR = 2 ** 26;
const ATTITUDES_MAX = 256;

export class Network {
  readonly #automaton: Automaton;
  readonly #sets: (readonly number[])[] = [];
  readonly #ids = new Map<string, number>();
  readonly #withOne = new Map<number, number>();
  readonly #rests = new Map<number, number>();
  readonly #attitudes = new Map<View, number>();
  readonly #attitudeIds = new Map<string, number>();

  constructor(automaton: Automaton) {
    this.#automaton = automaton;
  }

  get count(): number {
    return this.#sets.length;
  }

  add(set: readonly number[]): number {
    const name = set.join();
    const known = this.#ids.get(name);
    if (known !== undefined) return known;
    this.#ids.set(name, this.#sets.length);
    return this.#sets.push(set) - 1;
  }

  messages(id: number): readonly number[] {
    return this.#sets[id]!;
  }

  with(id: number, sent: readonly number[]): number {
    let all = id;
    for (const message of sent) {
      const key = all * PAIR + message;
      let next = this.#withOne.get(key);
      if (next === undefined) {
        next = this.#union(all, message);
        this.#withOne.set(key, next);
      }
      all = next;
    }
    return all;
  }

  #union(id: number, message: number): number {
    const set = this.messages(id);
    if (set.includes(message)) return id;
    return this.add([...set, message].sort((a, b) => a - b));
  }

  /** Returns the message set without the messages that no member can react to any more. */
  without(id: number, views: readonly View[]): number {
    let key = id;
    for (const view of views) key = key * ATTITUDES_MAX + this.#attitudeOf(view);
    let rest = this.#rests.get(key);
    if (rest === undefined) {
      rest = this.add(this.messages(id).filter((message) => !this.#isDead(message, views)));
      this.#rests.set(key, rest);
    }
    return rest;
  }

  /**
   * Returns an ID for the part of a member's state that determines which messages it can still
   * react to.
   */
  #attitudeOf(view: View): number {
    const known = this.#attitudes.get(view);
    if (known !== undefined) return known;
    const { self, role, term, durableTerm } = view;
    const name = `${self} ${role} ${term} ${durableTerm}`;
    const attitude = this.#attitudeIds.get(name) ?? this.#attitudeIds.size;
    if (attitude >= ATTITUDES_MAX) throw new Error('too many terms for a key');
    this.#attitudeIds.set(name, attitude);
    this.#attitudes.set(view, attitude);
    return attitude;
  }

  #isDead(message: number, views: readonly View[]): boolean {
    const input = this.#automaton.input(message);
    if (!('parcel' in input) || input.parcel.type === 'state') return false;
    const { parcel } = input;
    const receiver = views.find(({ self }) => self === parcel.to)!;
    const sender = views.find(({ self }) => self === parcel.from)!;
    return isDead(parcel, receiver) || isGivenUp(parcel, sender, receiver);
  }
}

/**
 * Returns whether the receiver will always ignore the message: a persisted term never decreases,
 * and no member campaigns or leads twice in one term.
 */
function isDead(message: RaftMessage, { role, term, durableTerm }: View): boolean {
  if (message.term > durableTerm) return false;
  const isOld = message.term < durableTerm;
  const isRunning = term === message.term && role === 'candidate';
  switch (message.type) {
    case 'voteResponse':
      if (message.pre) return isOld || message.granted;
      return !isRunning;
    case 'appendResponse':
    case 'heartbeatResponse':
      return !isRunning && !(term === message.term && role === 'leader');
    case 'readResponse':
    case 'timeoutNow':
    case 'installSnapshot':
      return isOld;
    default:
      return false;
  }
}

/**
 * Returns whether the message can only still tell its sender about a later term. Such a message is
 * treated as lost.
 */
function isGivenUp(message: RaftMessage, sender: View, receiver: View): boolean {
  if (message.term > receiver.durableTerm) return false;
  const isCurrent = sender.term === message.term;
  switch (message.type) {
    case 'voteRequest':
      if (message.pre) return message.term <= sender.durableTerm;
      return message.term < receiver.durableTerm && !(isCurrent && sender.role === 'candidate');
    case 'append':
    case 'heartbeat':
      return message.term < receiver.durableTerm && !(isCurrent && sender.role === 'leader');
    default:
      return false;
  }
}
