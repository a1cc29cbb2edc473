/** Builds the transactions with which a member changes a group's nodes for one participant. */

import {
  ANY_VERSION,
  type Create,
  type Guard,
  type Transact,
  type TransactOperation,
} from '../../../../common/model/command.js';
import { KEYS_NAME, PROBLEMS_NAME, SHARES_NAME } from '../../../../common/model/group-nodes.js';
import type { NodeKind } from '../../../../common/model/node.js';
import type { GroupState, OwnedNode } from './group-state.js';
import { KEY_PATHS_PER_WRITE_BYTES_MAX, KEYS_PER_WRITE_MAX } from './limits.js';

/** A validated list of keys. */
export interface KeyList {
  /** The keys as a client has sent them. */
  readonly keys: readonly string[];
  readonly names: ReadonlySet<string>;
  /** The content of the list's node, and its name. */
  readonly text: string;
  readonly hash: string;
}

const ENCODER = new TextEncoder();

export function toCreate(path: string, text: string, nodeKind: NodeKind): Create {
  const data = ENCODER.encode(text);
  return { kind: 'create', path, data, nodeKind, sequential: false, ttlMs: 0, acl: [] };
}

/**
 * Every deletion is guarded by the node's creation revision, and every creation by that of the
 * participant, so a transaction that is applied late cannot affect a later owner.
 */
export class GroupWrite {
  readonly #group: GroupState;
  readonly #self: OwnedNode;
  readonly #guards: Guard[] = [];
  readonly #operations: TransactOperation[] = [];
  #keyCount = 0;
  #pathBytes = 0;

  /** `self` is the participant's own node. */
  constructor(group: GroupState, self: OwnedNode) {
    this.#group = group;
    this.#self = self;
  }

  get isEmpty(): boolean {
    return this.#operations.length === 0;
  }

  toCommand(): Transact {
    return { kind: 'transact', guards: this.#guards, operations: this.#operations };
  }

  /** Releases as many of the keys as fit. */
  release(names: Iterable<string>): void {
    for (const name of this.#takeFitting(names))
      this.#delete(`${KEYS_NAME}/${name}`, this.#group.owners.get(name)!);
  }

  /** Claims as many of the keys as fit. */
  claim(names: Iterable<string>): void {
    this.#prepareCreates(KEYS_NAME);
    for (const name of this.#takeFitting(names))
      this.#create(`${KEYS_NAME}/${name}`, this.#self.participant, 'ephemeral');
  }

  offer({ hash, text }: KeyList): void {
    this.#prepareCreates(SHARES_NAME);
    if (!this.#group.lists.has(hash)) this.#create(`${SHARES_NAME}/${hash}`, text, 'container');
    this.#create(`${SHARES_NAME}/${hash}/${this.#self.participant}`, '', 'ephemeral');
  }

  /**
   * Deletes the participant's offer. An unused list is left to the leader, which removes empty
   * containers, because deleting it here would fail the offers that are on their way.
   */
  withdraw(offer: OwnedNode & { readonly hash: string }): void {
    this.#delete(`${SHARES_NAME}/${offer.hash}/${offer.participant}`, offer);
  }

  /** Replaces the participant's node in `problems`, or removes it if `text` is undefined. */
  setProblems(previous: OwnedNode | undefined, text: string | undefined): void {
    const name = `${PROBLEMS_NAME}/${this.#self.participant}`;
    if (previous !== undefined) this.#delete(name, previous);
    if (text === undefined) return;
    this.#prepareCreates(PROBLEMS_NAME);
    this.#create(name, text, 'ephemeral');
  }

  *#takeFitting(names: Iterable<string>): Iterable<string> {
    const prefixBytes = ENCODER.encode(this.#group.path).length;
    for (const name of names) {
      this.#pathBytes += prefixBytes + name.length;
      if (++this.#keyCount > KEYS_PER_WRITE_MAX) return;
      if (this.#pathBytes > KEY_PATHS_PER_WRITE_BYTES_MAX) return;
      yield name;
    }
  }

  #prepareCreates(container: string): void {
    const { participant, createRevision } = this.#self;
    this.#guards.push({ path: `${this.#group.path}/${participant}`, createRevision });
    if (!this.#group.containers.has(container)) this.#create(container, '', 'container');
  }

  #create(name: string, text: string, kind: NodeKind): void {
    this.#operations.push(toCreate(`${this.#group.path}/${name}`, text, kind));
  }

  #delete(name: string, { createRevision }: OwnedNode): void {
    const path = `${this.#group.path}/${name}`;
    this.#guards.push({ path, createRevision });
    this.#operations.push({ kind: 'delete', path, version: ANY_VERSION });
  }
}
