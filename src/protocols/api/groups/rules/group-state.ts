/**
 * A member's copy of a group's nodes (`common/model/group-nodes.ts`), and the moves that remain to
 * be made. A change that carries out a move costs O(1). Any other change of an offer or an owner
 * makes the plan stale, and `replan` computes it again from the nodes alone.
 */

import { MultiMap } from '../../../../common/lib/collections/multi-map.js';
import type { Steps } from '../../../../common/lib/time/time-slicing.js';
import {
  KEYS_NAME,
  PROBLEMS_NAME,
  parseKeyList,
  SHARES_NAME,
} from '../../../../common/model/group-nodes.js';
import type { Revision, SessionId } from '../../../../common/model/id-types.js';
import { compareByCreation, type NodeStat, type TreeNode } from '../../../../common/model/node.js';
import { classifyKeys, type KeyClass, type Offer, planMoves } from './assignment.js';
import { GROUP_BYTES, GROUP_LISTED_KEYS_MAX } from './limits.js';

/** An ephemeral node that was created for a participant. */
export interface OwnedNode {
  readonly participant: string;
  readonly session: SessionId;
  readonly createRevision: Revision;
}

interface StoredList {
  readonly text: string;
  /** The names, once a plan has needed them. */
  names?: readonly string[];
}

const DECODER = new TextDecoder();

export class GroupState {
  readonly path: string;
  /** The revision at which the group's node was created, or 0 if it does not exist. */
  createRevision = 0;
  /** The names of the containers that exist, such as `keys`. */
  readonly containers = new Set<string>();
  readonly participants = new Map<string, NodeStat>();
  /** The key lists by hash. */
  readonly lists = new Map<string, StoredList>();
  /** The offers by participant. */
  readonly offers = new Map<string, OwnedNode & { readonly hash: string }>();
  /** The locks by key name. */
  readonly owners = new Map<string, OwnedNode>();
  /** The nodes in `problems` by participant. */
  readonly problems = new Map<string, OwnedNode & { readonly text: string }>();
  /** The next owner of each key that is to move. */
  moves = new Map<string, string>();
  /** The hash of the list of each participant that the plan includes. */
  plannedHashes = new Map<string, string>();
  isPlanStale = true;
  #classified: { readonly lists: readonly StoredList[]; readonly classes: KeyClass[] } | undefined;
  /** For each participant, the keys that may need an action of it since `takeChangedKeys`. */
  #changedKeys = new MultiMap<string, string>();

  constructor(path: string) {
    this.path = path;
  }

  /** The estimated memory. */
  get bytes(): number {
    let entries = this.participants.size + this.offers.size + this.owners.size + this.moves.size;
    let textBytes = 0;
    for (const { text } of this.problems.values()) textBytes += text.length;
    for (const { text, names } of this.lists.values()) {
      textBytes += text.length;
      entries += names?.length ?? 0;
    }
    return 2 * textBytes + entries * GROUP_BYTES.entry;
  }

  /** Applies a node of a snapshot, or an event. It must not be called during `replan`. */
  apply(node: Pick<TreeNode, 'path' | 'stat' | 'data'>, isDeleted: boolean): void {
    const { path, stat, data } = node;
    const [first = '', second, third, rest] = path.slice(this.path.length + 1).split('/');
    const update = <T>(map: Map<string, T>, name: string, value: T): void =>
      void (isDeleted ? map.delete(name) : map.set(name, value));
    const toOwned = (participant: string): OwnedNode => {
      return { participant, session: stat.owner, createRevision: stat.createRevision };
    };
    if (first === '') this.createRevision = isDeleted ? 0 : stat.createRevision;
    else if (second === undefined) this.#applyChild(first, stat, isDeleted);
    else if (first === KEYS_NAME && third === undefined)
      this.#setOwner(second, isDeleted ? undefined : toOwned(DECODER.decode(data)));
    else if (first === PROBLEMS_NAME && third === undefined)
      update(this.problems, second, { ...toOwned(second), text: DECODER.decode(data) });
    else if (first === SHARES_NAME && rest === undefined) {
      if (third === undefined) update(this.lists, second, { text: DECODER.decode(data) });
      else if (!isDeleted || this.offers.get(third)?.hash === second)
        update(this.offers, third, { ...toOwned(third), hash: second });
      this.isPlanStale = true;
    }
  }

  /** `preferred` are the participants that receive the keys without an owner first. */
  *replan(preferred?: ReadonlySet<string>): Steps {
    const { lists, offers, hashes } = yield* this.#selectOffers();
    const previous = this.#classified;
    const isSame = previous?.lists.length === lists.length;
    const classes =
      isSame && lists.every((list, i) => list === previous.lists[i])
        ? previous.classes
        : yield* classifyKeys(lists.map(({ names }) => names!));
    const moves = yield* planMoves({ classes, offers, owners: this.owners, preferred });
    for (const [name, participant] of this.moves)
      if (moves.get(name) !== participant) this.#markChanged(name, participant);
    for (const [name, participant] of moves)
      if (this.moves.get(name) !== participant) this.#markChanged(name, participant);
    this.#classified = { lists, classes };
    this.moves = moves;
    this.plannedHashes = hashes;
    this.isPlanStale = false;
  }

  takeChangedKeys(): MultiMap<string, string> {
    const changedKeys = this.#changedKeys;
    this.#changedKeys = new MultiMap();
    return changedKeys;
  }

  #applyChild(name: string, stat: NodeStat, isDeleted: boolean): void {
    if (stat.kind === 'ephemeral') {
      if (isDeleted) this.participants.delete(name);
      else this.participants.set(name, stat);
      this.isPlanStale ||= this.offers.has(name);
    } else if (isDeleted) this.containers.delete(name);
    else if ([KEYS_NAME, SHARES_NAME, PROBLEMS_NAME].includes(name)) this.containers.add(name);
  }

  #setOwner(name: string, owner: OwnedNode | undefined): void {
    const target = this.moves.get(name);
    this.#markChanged(name, target);
    if (owner === undefined) {
      this.isPlanStale ||= target === undefined && this.#isPlanned(this.owners.get(name));
      this.owners.delete(name);
      return;
    }
    this.owners.set(name, owner);
    this.#changedKeys.add(owner.participant, name);
    if (owner.participant === target) this.moves.delete(name);
    else this.isPlanStale = true;
  }

  /** A key that any other owner releases is already to move, or is in no list. */
  #isPlanned(owner: OwnedNode | undefined): boolean {
    return owner !== undefined && this.plannedHashes.has(owner.participant);
  }

  #markChanged(name: string, target: string | undefined): void {
    const owner = this.owners.get(name);
    if (owner !== undefined) this.#changedKeys.add(owner.participant, name);
    if (target !== undefined) this.#changedKeys.add(target, name);
  }

  /** Returns the offers of the participants, without the latest lists if there are too many. */
  *#selectOffers(): Steps<{ lists: StoredList[]; offers: Offer[]; hashes: Map<string, string> }> {
    const indexes = new Map<StoredList, number>();
    const offers: Offer[] = [];
    const hashes = new Map<string, string>();
    let keyCount = 0;
    const inOrder = [...this.participants].sort(([, a], [, b]) => compareByCreation(a, b));
    for (const [participant] of inOrder) {
      const hash = this.offers.get(participant)?.hash ?? '';
      const list = this.lists.get(hash);
      if (list === undefined) continue;
      if (!indexes.has(list)) {
        if (keyCount > GROUP_LISTED_KEYS_MAX) continue;
        list.names ??= parseKeyList(list.text);
        keyCount += list.names.length;
        if (keyCount > GROUP_LISTED_KEYS_MAX) continue;
        indexes.set(list, indexes.size);
        yield;
      }
      offers.push({ participant, list: indexes.get(list)! });
      hashes.set(participant, hash);
    }
    return { lists: [...indexes.keys()], offers, hashes };
  }
}
