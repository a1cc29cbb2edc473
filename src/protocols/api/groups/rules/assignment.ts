/**
 * Sticky assignment of keys to the participants of a group. It is a pure function of the group's
 * nodes, so all members compute the same moves without a coordinator. A key stays with its owner
 * unless it must move for the numbers of keys to differ by at most one.
 *
 * Invariants: carrying out all moves leaves nothing to move. With equal lists, carrying out some
 * leaves exactly the others, so members that plan at different revisions agree. The number of keys
 * that each participant gets is the one that workers of 0.2.0 compute for themselves.
 */

import type { Steps } from '../../../../common/lib/time/time-slicing.js';
import { compareNames } from '../../../../common/model/path.js';

/**
 * A key in a list. Ordering keys by `position` puts neighbors in the sorted list far apart, so any
 * run of keys in that order samples the whole list (Fibonacci hashing).
 */
interface ListedKey {
  readonly name: string;
  readonly position: number;
}

/** The keys that are in the same lists, which are given by their index. */
export interface KeyClass {
  readonly lists: readonly number[];
  readonly keys: readonly ListedKey[];
}

export interface Offer {
  readonly participant: string;
  /** The index of its list. */
  readonly list: number;
}

export interface Owner {
  readonly participant: string;
  readonly createRevision: number;
}

export interface AssignmentInput {
  readonly classes: readonly KeyClass[];
  /** In the order of joining. */
  readonly offers: readonly Offer[];
  readonly owners: ReadonlyMap<string, Owner>;
  /** Participants that receive keys without an owner before others do. It changes no count. */
  readonly preferred?: ReadonlySet<string> | undefined;
}

/** 2^32 divided by the golden ratio. */
const GOLDEN_STEP = 0x9e3779b9;
/** Number of cheap iterations after which a computation yields. */
const STEP_SIZE = 1_024;

/** A set of lists, as a node of the tree in which each child adds a later list. */
interface ListSet {
  readonly parent: ListSet | undefined;
  readonly list: number;
  latestChild: ListSet | undefined;
}

/** Partitions the keys of sorted lists, in the order of their first appearance. */
export function* classifyKeys(lists: readonly (readonly string[])[]): Steps<KeyClass[]> {
  const root: ListSet = { parent: undefined, list: -1, latestChild: undefined };
  const entries = new Map<string, { readonly key: ListedKey; set: ListSet }>();
  for (const [list, names] of lists.entries())
    for (const [i, name] of names.entries()) {
      const entry = entries.getOrInsertComputed(name, () => {
        return { key: { name, position: Math.imul(i, GOLDEN_STEP) >>> 0 }, set: root };
      });
      const parent = entry.set;
      if (parent.latestChild?.list !== list)
        parent.latestChild = { parent, list, latestChild: undefined };
      entry.set = parent.latestChild;
      if (i % STEP_SIZE === 0) yield;
    }
  const classes: KeyClass[] = [];
  for (const [set, members] of Map.groupBy(entries.values(), ({ set }) => set)) {
    const indexes: number[] = [];
    for (let it = set; it.parent !== undefined; it = it.parent) indexes.push(it.list);
    classes.push({ lists: indexes, keys: members.map(({ key }) => key).sort(compareKeys) });
    yield;
  }
  return classes;
}

function compareKeys(a: ListedKey, b: ListedKey): number {
  return a.position - b.position || compareNames(a.name, b.name);
}

/** The division of a class among its candidates, which are given by the index of their offer. */
interface Division {
  readonly keys: readonly ListedKey[];
  readonly candidates: readonly number[];
  /** For each key, the index in `candidates` of its owner, or -1. */
  readonly holders: Int32Array;
  /** For each candidate, the number of keys that it has, and that it should have. */
  readonly owned: Int32Array;
  readonly quotas: Int32Array;
}

/** Returns the next owner of each key that has none, or that must leave its present one. */
export function* planMoves(input: AssignmentInput): Steps<Map<string, string>> {
  const divisions = yield* countOwnedKeys(input);
  const loads = new Int32Array(input.offers.length);
  for (const { candidates, owned } of divisions)
    for (const [slot, candidate] of candidates.entries()) loads[candidate]! += owned[slot]!;
  for (const division of divisions) {
    const freeCount = division.keys.length - division.owned.reduce((sum, n) => sum + n, 0);
    for (let i = 0; i < freeCount; i++) {
      addToQuota(division, loads, findLeastLoaded(division, loads), 1);
      if (i % 64 === 0) yield;
    }
  }
  for (let hasMoved = true; hasMoved;) {
    hasMoved = false;
    for (const division of divisions) {
      for (let i = 1; evenOut(division, loads); i++) {
        hasMoved = true;
        if (i % 64 === 0) yield;
      }
      yield;
    }
  }
  const moves = new Map<string, string>();
  for (const division of divisions) {
    addMoves(moves, division, input);
    yield;
  }
  return moves;
}

/** Returns a division for each class. Those with the fewest candidates come first. */
function* countOwnedKeys({ classes, offers, owners }: AssignmentInput): Steps<Division[]> {
  const offersByList = Map.groupBy(offers.keys(), (i) => offers[i]!.list);
  const divisions: Division[] = [];
  for (const { lists, keys } of classes) {
    const candidates = lists.flatMap((list) => offersByList.get(list)!).sort((a, b) => a - b);
    const slots = new Map(candidates.map((offer, slot) => [offers[offer]!.participant, slot]));
    const [holders, owned] = [new Int32Array(keys.length), new Int32Array(candidates.length)];
    for (let i = 0; i < keys.length; i++) {
      const owner = owners.get(keys[i]!.name);
      const slot = (owner && slots.get(owner.participant)) ?? -1;
      holders[i] = slot;
      if (slot >= 0) owned[slot]!++;
      if (i % STEP_SIZE === 0) yield;
    }
    divisions.push({ keys, candidates, holders, owned, quotas: owned.slice() });
  }
  return divisions.sort((a, b) => a.candidates.length - b.candidates.length);
}

function addToQuota(division: Division, loads: Int32Array, slot: number, count: number): void {
  division.quotas[slot]! += count;
  loads[division.candidates[slot]!]! += count;
}

/** Of equally loaded candidates, the oldest receives. */
function findLeastLoaded({ candidates }: Division, loads: Int32Array): number {
  let least = 0;
  for (let slot = 1; slot < candidates.length; slot++)
    if (loads[candidates[slot]!]! < loads[candidates[least]!]!) least = slot;
  return least;
}

/** Moves one key's worth of quota if that evens the loads. Of equal donors, the youngest gives. */
function evenOut(division: Division, loads: Int32Array): boolean {
  const { candidates, quotas } = division;
  const receiver = findLeastLoaded(division, loads);
  let donor = receiver;
  for (let slot = 0; slot < candidates.length; slot++)
    if (quotas[slot]! > 0 && loads[candidates[slot]!]! >= loads[candidates[donor]!]!) donor = slot;
  if (loads[candidates[donor]!]! - loads[candidates[receiver]!]! < 2) return false;
  addToQuota(division, loads, donor, -1);
  addToQuota(division, loads, receiver, 1);
  return true;
}

/** Each receiver gets a run of the moving keys, so a completed move shifts no other. */
function addMoves(moves: Map<string, string>, division: Division, input: AssignmentInput): void {
  const { offers, owners, preferred } = input;
  const { candidates, owned, quotas } = division;
  const names = selectMovingKeys(division, owners);
  if (names.length === 0) return;
  const receivers = candidates.map((offer, slot) => {
    return { participant: offers[offer]!.participant, count: quotas[slot]! - owned[slot]! };
  });
  if (preferred !== undefined) {
    const rank = ({ participant }: { participant: string }) => Number(!preferred.has(participant));
    receivers.sort((a, b) => rank(a) - rank(b));
    names.sort((a, b) => Number(owners.has(a)) - Number(owners.has(b)));
  }
  let next = 0;
  for (const { participant, count } of receivers)
    for (let i = 0; i < count; i++) moves.set(names[next++]!, participant);
}

/**
 * A donor gives the keys that it has received last. In a rolling deploy, those are the keys that it
 * only holds until the next new worker joins.
 */
function selectMovingKeys(
  { keys, holders, owned, quotas }: Division,
  owners: AssignmentInput['owners'],
): string[] {
  const moving: number[] = [];
  const donated: { readonly index: number; readonly revision: number }[] = [];
  for (let index = 0; index < keys.length; index++) {
    const slot = holders[index]!;
    if (slot < 0) moving.push(index);
    else if (owned[slot]! > quotas[slot]!)
      donated.push({ index, revision: owners.get(keys[index]!.name)!.createRevision });
  }
  const remaining = owned.slice();
  for (const { index } of donated.sort((a, b) => b.revision - a.revision || b.index - a.index)) {
    const slot = holders[index]!;
    if (remaining[slot]!-- > quotas[slot]!) moving.push(index);
  }
  return moving.sort((a, b) => a - b).map((index) => keys[index]!.name);
}
