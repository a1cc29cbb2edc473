/**
 * The rules for one participant of a group: which keys its client is to start and to stop, and
 * which nodes must be written for it. What it owns is read from the group's nodes, never from
 * responses, so a write with an unknown outcome needs no case of its own.
 *
 * Invariants: a key is started only while the participant's session has its node. That node is
 * deleted only after the client has confirmed, on this stream, that it will not run that token
 * again. Exclusion therefore does not depend on the assignment.
 */

import type { Transact } from '../../../../common/model/command.js';
import {
  decodeKey,
  formatKeyProblems,
  type KeyFailure,
} from '../../../../common/model/group-nodes.js';
import { KEY_PROBLEMS_MAX, KEY_STUCK_MS } from '../../../../common/model/limits.js';
import type { GroupState, OwnedNode } from './group-state.js';
import { GroupWrite, type KeyList } from './group-writes.js';

export interface KeyToken {
  readonly key: string;
  readonly fencingToken: number;
}

export interface KeyOrders {
  readonly start: KeyToken[];
  readonly stop: KeyToken[];
  /** Keys to stop because their nodes are gone. */
  readonly lost: KeyToken[];
}

/** A key of which the client has been notified, until it has stopped and its node is gone. */
interface Grant extends KeyToken {
  state: 'started' | 'stopping' | 'stopped';
}

/** How long a stream needs to order its stops, and to find out which of them are stuck. */
const PROBLEMS_KNOWN_MS = KEY_STUCK_MS + 2_000;

export class KeyReconciler {
  /** The participant's own node. */
  readonly self: OwnedNode;
  /** False while the client may be dead. It then keeps its keys, and is offered no others. */
  isPresent = true;
  failing: readonly KeyFailure[] = [];
  #list: KeyList | undefined;
  readonly #grants = new Map<string, Grant>();
  /** The time of each order to stop that the client has not confirmed, oldest first. */
  readonly #stoppingSinceMs = new Map<Grant, number>();
  readonly #toClaim = new Set<string>();
  readonly #toRelease = new Set<string>();
  readonly #changed = new Set<string>();
  #problems: string | undefined;
  /**
   * The node in `problems` that an earlier stream has written. It stays until this stream knows as
   * much, or every reconnection would report the keys as recovered.
   */
  #inherited: { readonly node: OwnedNode | undefined; readonly untilMs: number } | undefined;
  /** What all keys were last evaluated against. */
  #basis: readonly unknown[] = [];

  constructor(self: OwnedNode) {
    this.self = self;
  }

  get list(): KeyList | undefined {
    return this.#list;
  }

  /** Replaces the keys that the client is willing to own. */
  setList(list: KeyList | undefined): void {
    this.#list = list;
  }

  /** Records that the client has stopped a key. A repeated or outdated confirmation is ignored. */
  confirmStop(name: string, fencingToken: number): void {
    const grant = this.#grants.get(name);
    if (grant?.fencingToken !== fencingToken) return;
    grant.state = 'stopped';
    this.#stoppingSinceMs.delete(grant);
    this.#changed.add(name);
  }

  markChanged(names: Iterable<string>): void {
    for (const name of names) this.#changed.add(name);
  }

  /** Evaluates the keys that have changed. The group's plan must not be stale. */
  reconcile(group: GroupState, nowMs: number): KeyOrders {
    this.#inherited ??= { node: this.#findProblems(group), untilMs: nowMs + PROBLEMS_KNOWN_MS };
    const isJoined = this.#isJoined(group);
    const list = isJoined ? this.#list : undefined;
    const isPlanned = isJoined && this.#isPlanned(group);
    const basis = [group, list, isPlanned];
    if (basis.some((it, i) => it !== this.#basis[i])) this.#markAllChanged(group);
    this.#basis = basis;
    const orders: KeyOrders = { start: [], stop: [], lost: [] };
    for (const name of this.#changed) {
      const target = group.moves.get(name);
      const isListed = list?.names.has(name) === true;
      // A plan without this list, as after a reconnection, is no reason to stop a key.
      const mayRun = isListed && (!isPlanned || target === undefined);
      this.#updateGrant(name, this.#findOwn(group, group.owners.get(name)), mayRun, orders, nowMs);
      const isFree = !group.owners.has(name) && !this.#grants.has(name);
      if (isFree && isListed && target === this.self.participant) this.#toClaim.add(name);
      else this.#toClaim.delete(name);
    }
    this.#changed.clear();
    return orders;
  }

  /** Decides what the participant's node in `problems` is to contain. */
  updateProblems(nowMs: number): void {
    const stuck: string[] = [];
    for (const [{ key }, sinceMs] of this.#stoppingSinceMs) {
      if (nowMs - sinceMs < KEY_STUCK_MS || stuck.length === KEY_PROBLEMS_MAX) break;
      stuck.push(key);
    }
    this.#problems = formatKeyProblems({ stuck, failing: this.failing });
    if (this.#inherited?.node !== undefined && nowMs >= this.#inherited.untilMs)
      this.#inherited = { ...this.#inherited, node: undefined };
  }

  /**
   * Returns the next write after `reconcile`, or undefined if the nodes are as they should be. After
   * a rejection, such as by a quota, deletions are written alone, so that they cannot be blocked.
   */
  planWrite(group: GroupState, wasRejected: boolean): Transact | undefined {
    const write = new GroupWrite(group, this.self);
    const offer = this.#findOwn(group, group.offers.get(this.self.participant));
    const list = this.#getOfferedList(group);
    write.release(this.#toRelease);
    if (offer?.hash !== list?.hash) {
      if (offer !== undefined) write.withdraw(offer);
      if (list !== undefined && (write.isEmpty || !wasRejected)) write.offer(list);
    }
    // Claims are written alone, so that a conflict cannot delay another participant.
    if (write.isEmpty && list !== undefined && this.#toClaim.size > 0) write.claim(this.#toClaim);
    const problems = this.#findProblems(group);
    const isInherited =
      problems && problems.createRevision === this.#inherited?.node?.createRevision;
    const known = isInherited ? problems.text : this.#problems;
    const text = this.#isJoined(group) && !this.#isIdle ? known : undefined;
    if (write.isEmpty && problems?.text !== text) write.setProblems(problems, text);
    return write.isEmpty ? undefined : write.toCommand();
  }

  /** Returns whether the nodes reflect the client's list and all its confirmations. */
  isSettled(group: GroupState): boolean {
    const id = this.self.participant;
    if (this.#isIdle && this.#findProblems(group) !== undefined) return false;
    const offer = this.#findOwn(group, group.offers.get(id));
    return this.#toRelease.size === 0 && offer?.hash === this.#getOfferedList(group)?.hash;
  }

  /** Returns whether the participant's offer is stored, but the group has too many to plan it. */
  isOmitted(group: GroupState): boolean {
    const isOffered = this.#getOfferedList(group) !== undefined && this.isSettled(group);
    return isOffered && !this.#isPlanned(group);
  }

  get #isIdle(): boolean {
    return this.#list === undefined && this.#grants.size === 0;
  }

  #updateGrant(
    name: string,
    node: OwnedNode | undefined,
    mayRun: boolean,
    orders: KeyOrders,
    nowMs: number,
  ): void {
    let grant = this.#grants.get(name);
    if (grant?.state === 'stopped') {
      if (node?.createRevision === grant.fencingToken) return void this.#toRelease.add(name);
      this.#toRelease.delete(name);
      this.#grants.delete(name);
      grant = undefined;
    }
    if (grant === undefined) {
      const key = node && decodeKey(name);
      if (node === undefined || key === undefined) return;
      // A key that may not run is stopped too, because it may have started on an earlier stream.
      grant = { key, fencingToken: node.createRevision, state: 'started' };
      this.#grants.set(name, grant);
      if (mayRun) orders.start.push({ key, fencingToken: node.createRevision });
    }
    const { key, fencingToken, state } = grant;
    const isLost = node?.createRevision !== fencingToken;
    if (state !== 'started' || (mayRun && !isLost)) return;
    grant.state = 'stopping';
    this.#stoppingSinceMs.set(grant, nowMs);
    (isLost ? orders.lost : orders.stop).push({ key, fencingToken });
  }

  #markAllChanged(group: GroupState): void {
    const id = this.self.participant;
    this.markChanged(this.#grants.keys());
    this.markChanged(this.#toClaim);
    for (const [name, { participant }] of group.owners)
      if (participant === id) this.#changed.add(name);
    for (const [name, participant] of group.moves) if (participant === id) this.#changed.add(name);
  }

  #findProblems(group: GroupState) {
    return this.#findOwn(group, group.problems.get(this.self.participant));
  }

  #getOfferedList(group: GroupState): KeyList | undefined {
    return this.isPresent && this.#isJoined(group) ? this.#list : undefined;
  }

  #isPlanned(group: GroupState): boolean {
    const hash = this.#list?.hash;
    return hash !== undefined && group.plannedHashes.get(this.self.participant) === hash;
  }

  #isJoined(group: GroupState): boolean {
    const stat = group.participants.get(this.self.participant);
    return stat?.createRevision === this.self.createRevision && stat.owner === this.self.session;
  }

  /** A group that was deleted and created again may have given this ID to another participant. */
  #findOwn<Node extends OwnedNode>(group: GroupState, node: Node | undefined): Node | undefined {
    const { participant, session, createRevision } = this.self;
    const isOwn = node?.participant === participant && node.session === session;
    return isOwn && group.createRevision <= createRevision ? node : undefined;
  }
}
