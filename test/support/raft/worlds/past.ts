/**
 * What a world has promised so far: what was committed anywhere, who led which term, and what each read must see
 * at least. It only grows, and what contradicts it is told (I1, I4). Pasts are numbered, and what a member's state
 * adds to one is found out once.
 */
import type { Input } from './member.js';
import type { View } from './view.js';

export interface Past {
  /** Identities of all that any member has ever called committed. */
  readonly committed: readonly string[];
  /** By term. */
  readonly leaders: readonly (string | undefined)[];
  /** By read: how much was committed when it was asked. */
  readonly floors: readonly number[];
}

export const NO_PAST: Past = { committed: [], leaders: [], floors: [] };

/** What one member's new state adds to the past: I1 and I4. */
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

/** Keeps a past and a member's state apart as one number. */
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

  /** `member` is the number of the state that `view` shows. */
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
