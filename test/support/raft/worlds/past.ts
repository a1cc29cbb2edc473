/**
 * The model checker's history variables: the entries committed anywhere, the leader of each term,
 * and the minimum index that each read must see. The history only grows, and contradictions are
 * reported as violations (I1, I4). Histories are interned by ID, and each update is computed once.
 */
import type { Input } from './member.js';
import type { MemberView } from './view.js';

export interface GlobalHistory {
  /** Identities of all entries that any member has ever considered committed. */
  readonly committed: readonly string[];
  /** The leader of each term, indexed by term. */
  readonly leaders: readonly (string | undefined)[];
  /** The number of committed entries at the time of each read request, indexed by read ID. */
  readonly readMinIndexes: readonly number[];
}

export const EMPTY_HISTORY: GlobalHistory = { committed: [], leaders: [], readMinIndexes: [] };

/** Extends the history with a member's new state, and checks I1 and I4. */
function extendHistory(
  history: GlobalHistory,
  view: MemberView,
  problems: string[],
): GlobalHistory {
  return recordLeader(recordCommitted(history, view, problems), view, problems);
}

function recordCommitted(
  history: GlobalHistory,
  view: MemberView,
  problems: string[],
): GlobalHistory {
  const { self, log, durable, applied, commitIndex, durableIndex } = view;
  const { committed } = history;
  const committedHere = log.slice(0, commitIndex);
  const conflictIndex = committedHere.findIndex(
    (entry, i) => i < committed.length && committed[i] !== entry,
  );
  if (conflictIndex >= 0)
    problems.push(
      `I4: ${self} commits ${committedHere[conflictIndex]} where ${committed[conflictIndex]} was`,
    );
  const appliedUncommitted = applied.some((entry, i) => entry !== committedHere[i]);
  if (appliedUncommitted) problems.push(`I4: ${self} has applied what is not committed there`);
  if (log[durableIndex - 1] !== durable[durableIndex - 1])
    problems.push(`I6: ${self} takes entry ${durableIndex} for durable, and it is not`);
  const appliedBeforeDurable = applied.some((entry, i) => entry !== durable[i]);
  if (appliedBeforeDurable) problems.push(`I6: ${self} has applied what its disk does not hold`);
  return committedHere.length > committed.length
    ? { ...history, committed: committedHere }
    : history;
}

function recordLeader(
  history: GlobalHistory,
  { self, role, term }: MemberView,
  problems: string[],
): GlobalHistory {
  if (role !== 'leader') return history;
  const knownLeader = history.leaders[term];
  if (knownLeader === self) return history;
  if (knownLeader !== undefined)
    problems.push(`I1: ${knownLeader} and ${self} both lead term ${term}`);
  const leaders = [...history.leaders];
  leaders[term] = self;
  return { ...history, leaders };
}

function recordRead(history: GlobalHistory, id: number): GlobalHistory {
  const readMinIndexes = [...history.readMinIndexes];
  readMinIndexes[id] = history.committed.length;
  return { ...history, readMinIndexes };
}

interface HistoryUpdate {
  readonly historyId: number;
  readonly problems: readonly string[];
}

/** Multiplier that packs a history ID and a member state ID into one map key. */
const PAIR_KEY_BASE = 2 ** 26;

export class HistoryTable {
  readonly #histories: GlobalHistory[] = [];
  readonly #ids = new Map<string, number>();
  readonly #updateCache = new Map<number, HistoryUpdate>();

  add(history: GlobalHistory): number {
    const name = JSON.stringify(history);
    const existingId = this.#ids.get(name);
    if (existingId !== undefined) return existingId;
    this.#ids.set(name, this.#histories.length);
    return this.#histories.push(history) - 1;
  }

  get(id: number): GlobalHistory {
    return this.#histories[id]!;
  }

  afterInput(id: number, input: Input): number {
    if (!('local' in input) || input.local !== 'read') return id;
    return this.add(recordRead(this.get(id), input.number));
  }

  /**
   * Returns the history after a member has reached a state. `member` is the ID of the state that
   * `view` describes.
   */
  afterMemberState(
    id: number,
    { member, view }: { readonly member: number; readonly view: MemberView },
  ): HistoryUpdate {
    const key = id * PAIR_KEY_BASE + member;
    let update = this.#updateCache.get(key);
    if (update === undefined) {
      const problems: string[] = [];
      update = { historyId: this.add(extendHistory(this.get(id), view, problems)), problems };
      this.#updateCache.set(key, update);
    }
    return update;
  }
}
