/**
 * The model checker's network: the set of all messages ever sent, interned by ID. A message may be
 * delivered in any order, any number of times, or never. It is removed only when no future state of
 * its receiver, even after a crash, can react to it, so that removing it does not change behavior.
 */
import type { RaftMessage } from '../../../../src/common/model/raft-messages.js';
import type { Automaton } from './automaton.js';
import type { MemberView } from './view.js';

/** Multiplier that packs two small numbers into one map key. */
const PAIR_KEY_BASE = 2 ** 26;
const RECEIVER_CLASSES_MAX = 256;

export class Network {
  readonly #automaton: Automaton;
  readonly #sets: (readonly number[])[] = [];
  readonly #ids = new Map<string, number>();
  readonly #unionCache = new Map<number, number>();
  readonly #pruneCache = new Map<number, number>();
  readonly #receiverClasses = new Map<MemberView, number>();
  readonly #receiverClassIds = new Map<string, number>();

  constructor(automaton: Automaton) {
    this.#automaton = automaton;
  }

  get count(): number {
    return this.#sets.length;
  }

  add(set: readonly number[]): number {
    const name = set.join();
    const existing = this.#ids.get(name);
    if (existing !== undefined) return existing;
    this.#ids.set(name, this.#sets.length);
    return this.#sets.push(set) - 1;
  }

  messages(id: number): readonly number[] {
    return this.#sets[id]!;
  }

  withMessages(id: number, sent: readonly number[]): number {
    let setId = id;
    for (const message of sent) {
      const key = setId * PAIR_KEY_BASE + message;
      let next = this.#unionCache.get(key);
      if (next === undefined) {
        next = this.#union(setId, message);
        this.#unionCache.set(key, next);
      }
      setId = next;
    }
    return setId;
  }

  #union(id: number, message: number): number {
    const set = this.messages(id);
    if (set.includes(message)) return id;
    return this.add([...set, message].sort((a, b) => a - b));
  }

  /** Returns the message set without the messages that no member can react to any more. */
  prune(id: number, views: readonly MemberView[]): number {
    let key = id;
    for (const view of views) key = key * RECEIVER_CLASSES_MAX + this.#getReceiverClass(view);
    let prunedId = this.#pruneCache.get(key);
    if (prunedId === undefined) {
      prunedId = this.add(this.messages(id).filter((message) => !this.#isObsolete(message, views)));
      this.#pruneCache.set(key, prunedId);
    }
    return prunedId;
  }

  /**
   * Returns an ID for the part of a member's state that determines which messages it can still
   * react to.
   */
  #getReceiverClass(view: MemberView): number {
    const existing = this.#receiverClasses.get(view);
    if (existing !== undefined) return existing;
    const { self, role, term, durableTerm } = view;
    const name = `${self} ${role} ${term} ${durableTerm}`;
    const receiverClass = this.#receiverClassIds.get(name) ?? this.#receiverClassIds.size;
    if (receiverClass >= RECEIVER_CLASSES_MAX) throw new Error('too many terms for a key');
    this.#receiverClassIds.set(name, receiverClass);
    this.#receiverClasses.set(view, receiverClass);
    return receiverClass;
  }

  #isObsolete(inputId: number, views: readonly MemberView[]): boolean {
    const input = this.#automaton.input(inputId);
    if (!('message' in input) || input.message.type === 'state') return false;
    const { message } = input;
    const receiver = views.find(({ self }) => self === message.to)!;
    const sender = views.find(({ self }) => self === message.from)!;
    return isIgnoredByReceiver(message, receiver) || isAbandonedBySender(message, sender, receiver);
  }
}

/**
 * Returns whether the receiver will always ignore the message: a persisted term never decreases,
 * and no member campaigns or leads twice in one term.
 */
function isIgnoredByReceiver(
  message: RaftMessage,
  { role, term, durableTerm }: MemberView,
): boolean {
  if (message.term > durableTerm) return false;
  const isOld = message.term < durableTerm;
  const isCampaigning = term === message.term && role === 'candidate';
  switch (message.type) {
    case 'voteResponse':
      if (message.pre) return isOld || message.granted;
      return !isCampaigning;
    case 'appendResponse':
    case 'heartbeatResponse':
      return !isCampaigning && !(term === message.term && role === 'leader');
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
function isAbandonedBySender(
  message: RaftMessage,
  sender: MemberView,
  receiver: MemberView,
): boolean {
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
