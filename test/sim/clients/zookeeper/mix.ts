/**
 * Generates the random requests of a ZooKeeper client, covering all of the protocol's operations.
 * It uses the same few nodes as the SDK programs, so that both protocols contend for them.
 */
import type { ZkRequest, ZkWrite } from '../../../support/zookeeper/asks.js';
import type { SeededRandom } from '../../world.js';

export const DIRECTORIES = ['/sdk/a', '/sdk/b'];
const NAMES = ['x', 'y', 'z'];
const ACL = [{ scheme: 'world', id: 'anyone', perms: 31 }];
const TTL_MS = 1_000;
/** ZooKeeper create flags to draw from: persistent, ephemeral, and their sequential variants. */
const FLAGS = [0, 0, 1, 1, 2, 3];

export class Mix {
  readonly #name: string;
  readonly #random: SeededRandom;
  /** Last known versions of the nodes that the client has read or written. */
  readonly versions = new Map<string, number>();
  #marks = 0;

  constructor(name: string, random: SeededRandom) {
    this.#name = name;
    this.#random = random;
  }

  draw(): ZkRequest {
    const chance = this.#random.below(100);
    if (chance < 45) return this.#read();
    if (chance < 80) return this.#change();
    if (chance < 88) return this.#transaction();
    if (chance < 93) return { op: 'sync', path: this.#path() };
    if (chance < 95) return { op: 'getEphemerals', path: '/sdk' };
    if (chance < 96) return { op: 'getAllChildrenNumber', path: this.#directory() };
    if (chance < 98) return this.#lookForWatches();
    return { op: 'addWatch', path: this.#somewhere(), mode: this.#random.below(2) };
  }

  #directory(): string {
    return this.#random.pick(DIRECTORIES);
  }

  #path(): string {
    return `${this.#directory()}/${this.#random.pick(NAMES)}`;
  }

  #somewhere(): string {
    return this.#random.below(2) === 0 ? this.#directory() : this.#path();
  }

  #lookForWatches(): ZkRequest {
    const op = this.#random.pick(['checkWatches', 'removeWatches'] as const);
    return { op, path: this.#somewhere(), kind: 1 + this.#random.below(3) };
  }

  #read(): ZkRequest {
    const watch = this.#random.below(2) === 0;
    const op = this.#random.pick(['getData', 'exists', 'getChildren', 'getChildren2'] as const);
    const isList = op === 'getChildren' || op === 'getChildren2';
    return { op, path: isList ? this.#somewhere() : this.#path(), watch };
  }

  #change(): ZkWrite {
    const chance = this.#random.below(10);
    const path = this.#path();
    const version = this.#random.below(2) === 0 ? -1 : (this.versions.get(path) ?? 0);
    if (chance < 4) return { op: 'setData', path, data: this.#mark(), version };
    if (chance < 6) return { op: 'delete', path, version };
    return this.#create(path);
  }

  #create(path: string): ZkWrite {
    const made = { data: this.#mark(), acl: ACL };
    const chance = this.#random.below(12);
    if (chance === 0) return { op: 'createContainer', path, ...made, flags: 4 };
    if (chance === 1) return { op: 'createTtl', path, ...made, flags: 5, ttl: TTL_MS };
    const flags = this.#random.pick(FLAGS);
    const op = this.#random.pick(['create', 'create2'] as const);
    return { op, path: flags < 2 ? path : `${path}-`, ...made, flags };
  }

  #transaction(): ZkRequest {
    const count = 1 + this.#random.below(3);
    const parts = Array.from({ length: count }, () => this.#change());
    const path = this.#path();
    const check: ZkWrite = { op: 'check', path, version: this.versions.get(path) ?? 0 };
    return { op: 'multi', parts: this.#random.below(2) === 0 ? [check, ...parts] : parts };
  }

  #mark(): string {
    return `${this.#name}:${++this.#marks}`;
  }
}
