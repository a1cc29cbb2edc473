/** The assignment that each worker of 0.2.0 computes for itself, unchanged. */

/** The keys that a participant is willing to own. Equal lists should be the same array. */
export interface Offer {
  readonly participant: string;
  readonly keys: readonly string[];
}

/** Keys that are offered by the same participants, who are given by their index. */
interface KeyClass {
  readonly keys: string[];
  readonly candidates: readonly number[];
}

export class KeyAssigner {
  readonly #participants: readonly string[];
  readonly #indexes: ReadonlyMap<string, number>;
  readonly #classes: readonly KeyClass[];

  /** `offers` are in the order of joining. */
  constructor(offers: readonly Offer[]) {
    this.#participants = offers.map(({ participant }) => participant);
    this.#indexes = new Map(this.#participants.map((participant, i) => [participant, i]));
    this.#classes = classifyKeys(offers);
  }

  /** Returns the keys that `participant` should own, given the current owner of each key. */
  assign(participant: string, getOwner: (key: string) => string | undefined): Set<string> {
    const loads = this.#participants.map(() => 0);
    const classes = this.#classes.map(({ keys, candidates }) => {
      const assigned = new Map(candidates.map((index) => [index, [] as string[]]));
      const free: string[] = [];
      for (const key of keys)
        (assigned.get(this.#indexes.get(getOwner(key) ?? '') ?? -1) ?? free).push(key);
      for (const [index, own] of assigned) loads[index]! += own.length;
      return { assigned, free };
    });
    for (const { assigned, free } of classes)
      for (const key of free) give(assigned, loads, findLeastLoaded(assigned, loads), key);
    for (let hasMoved = true; hasMoved;) {
      hasMoved = false;
      for (const { assigned } of classes) while (moveOne(assigned, loads)) hasMoved = true;
    }
    const index = this.#indexes.get(participant) ?? -1;
    return new Set(classes.flatMap(({ assigned }) => assigned.get(index) ?? []));
  }
}

/** Returns the classes of all offered keys. Those with the fewest candidates come first. */
function classifyKeys(offers: readonly Offer[]): KeyClass[] {
  const candidatesByList = new Map<readonly string[], number[]>();
  for (const [i, { keys }] of offers.entries())
    candidatesByList.set(keys, [...(candidatesByList.get(keys) ?? []), i]);
  const lists = [...candidatesByList];
  const listsByKey = new Map<string, string>();
  for (const [i, [keys]] of lists.entries())
    for (const key of keys) listsByKey.set(key, `${listsByKey.get(key) ?? ''}${i} `);
  const classes = new Map<string, KeyClass>();
  for (const [key, listIndexes] of listsByKey) {
    if (!classes.has(listIndexes)) {
      const indexes = listIndexes.trimEnd().split(' ');
      const candidates = indexes.flatMap((i) => lists[Number(i)]![1]).sort((a, b) => a - b);
      classes.set(listIndexes, { keys: [], candidates });
    }
    classes.get(listIndexes)!.keys.push(key);
  }
  return [...classes.values()].sort((a, b) => a.candidates.length - b.candidates.length);
}

/** The keys of one class, by the index of the candidate to which they are assigned. */
type Assigned = ReadonlyMap<number, string[]>;

function give(assigned: Assigned, loads: number[], receiver: number, key: string): void {
  assigned.get(receiver)!.push(key);
  loads[receiver]!++;
}

/** Of equally loaded candidates, the oldest receives. */
function findLeastLoaded(assigned: Assigned, loads: readonly number[]): number {
  let least = -1;
  for (const index of assigned.keys())
    if (least < 0 || loads[index]! < loads[least]!) least = index;
  return least;
}

/** Moves a key if that evens the loads. Of equally loaded candidates, the youngest gives. */
function moveOne(assigned: Assigned, loads: number[]): boolean {
  const receiver = findLeastLoaded(assigned, loads);
  let donor = receiver;
  for (const [index, keys] of assigned)
    if (keys.length > 0 && loads[index]! >= loads[donor]!) donor = index;
  if (loads[donor]! - loads[receiver]! < 2) return false;
  loads[donor]!--;
  give(assigned, loads, receiver, assigned.get(donor)!.pop()!);
  return true;
}
