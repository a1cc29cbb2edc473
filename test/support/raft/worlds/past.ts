/**
 * The model checker's history variables: the entries committed anywhere, the leader of each term,
 * and the minimum index that each read must see. The history only grows, and contradictions are
 * reported as violations (I1, I4). Histories are interned by ID, and each update is computed once.
 */
import type { Input } from './member.js';
import type { View } from './view.js';

export interface Past {
  /** Identities of all entries that any member has ever considered committed. */
  readonly committed: readonly string[];
  /** The leader of each term, indexed by term. */
  readonly leaders: readonly (string | undefined)[];
  /** The number of committed entries at the time of each read request, indexed by read ID. */
  readonly floors: readonly number[];
}

export const NO_PAST: Past = { committed: [], leaders: [], floors: [] };

/** Extends the history with a member's new state, and checks I1 and I4. */
function learn(past: Past, view: View, problems: string[]): Past {
  return noteLeader(noteCommitted(past, view, problems), view, problems);
}

function noteCommitted(past: Past, view: View, problems: string[]): Past {
  const { self, log, durable, applied, commitIndex, durableIndex } = view;
  const { committed } = past;
  const own = log.slice(0, commitIndex);
  const at = own.findIndex((entry, i) => i < committed.length && committed[i] !== entry);
  if (at >= 0) problems.push(`I4: ${self} commits ${own[at]} where ${committed[at]} was`);
  const isApart = applied.some((entry, i) => entry !== own[i]);
  if (isApart) problems.push(`I4: ${self} has applied what is not committed there`);
  if (log[durableIndex - 1] !== durable[durableIndex - 1])
    problems.push(`I6: ${self} takes entry ${durableIndex} for durable, and it is not`);
  const isEarly = applied.some((entry, i) => entry !== durable[i]);
  if (isEarly) problems.push(`I6: ${self} has applied what its disk does not hold`);
  return own.length > committed.length ? { ...past, committed: own } : past;
}

function noteLeader(past: Past, { self, role, term }: View, problems: string[]): Past {
  if (role !== 'leader') return past;
  const known = past.leaders[term];
  if (known === self) return past;
  if (known !== undefined) problems.push(`I1: ${known} and ${self} both lead term ${term}`);
  const leaders = [...past.leaders];
  leaders[term] = self;
  return { ...past, leaders };
}

function noteRead(past: Past, id: number): Past {
  const floors = [...past.floors];
  floors[id] = past.committed.length;
  return { ...past, floors };
}

interface Learned {
  readonly past: number;
  readonly problems: readonly string[];
}

/** Multiplier that packs a history ID and a member state ID into one map key. */
const PAIR = 2 ** 26;

export class Pasts {
  readonly #pasts: Past[] = [];
  readonly #ids = new Map<string, number>();
  readonly #learned = new Map<number, Learned>();

  add(past: Past): number {
    const name = JSON.stringify(past);
    const known = this.#ids.get(name);
    if (known !== undefined) return known;
    this.#ids.set(name, this.#pasts.length);
    return this.#pasts.push(past) - 1;
  }

  get(id: number): Past {
    return this.#pasts[id]!;
  }

  asked(id: number, input: Input): number {
    if (!('local' in input) || input.local !== 'read') return id;
    return this.add(noteRead(this.get(id), input.number));
  }

  /**
   * Returns the history after a member has reached a state. `member` is the ID of the state that
   * `view` describes.
   */
  learned(id: number, { member, view }: { readonly member: number; readonly view: View }): Learned {
    const key = id * PAIR + member;
    let learned = this.#learned.get(key);
    if (learned === undefined) {
      const problems: string[] = [];
      learned = { past: this.add(learn(this.get(id), view, problems)), problems };
      this.#learned.set(key, learned);
    }
    return learned;
  }
}
