/**
 * Generates the random requests of a ZooKeeper client, covering all of the protocol's operations.
 * It uses the same few nodes as the SDK programs, so that both protocols contend for them.
 */
import type { ZkRequest, ZkWrite } from '../../../support/zookeeper/requests.js';
import type { SeededRandom } from '../../world.js';

export const DIRECTORIES = ['/sdk/a', '/sdk/b'];
const NAMES = ['x', 'y', 'z'];
export const ACL = [{ scheme: 'world', id: 'anyone', perms: 31 }];
const TTL_MS = 1_000;
/** ZooKeeper create flags to draw from: persistent, ephemeral, and their sequential variants. */
const FLAGS = [0, 0, 1, 1, 2, 3];

export class RequestMix {
  readonly #name: string;
  readonly #random: SeededRandom;
  /** Last known versions of the nodes that the client has read or written. */
  readonly versions = new Map<string, number>();
  #markerCount = 0;

  constructor(name: string, random: SeededRandom) {
    this.#name = name;
    this.#random = random;
  }

  draw(): ZkRequest {
    const dice = this.#random.below(100);
    if (dice < 45) return this.#read();
    if (dice < 80) return this.#change();
    if (dice < 88) return this.#transaction();
    if (dice < 93) return { op: 'sync', path: this.#path() };
    if (dice < 95) return { op: 'getEphemerals', path: '/sdk' };
    if (dice < 96) return { op: 'getAllChildrenNumber', path: this.#directory() };
    if (dice < 98) return this.#drawWatchLookup();
    return { op: 'addWatch', path: this.#drawDirectoryOrPath(), mode: this.#random.below(2) };
  }

  #directory(): string {
    return this.#random.pick(DIRECTORIES);
  }

  #path(): string {
    return `${this.#directory()}/${this.#random.pick(NAMES)}`;
  }

  #drawDirectoryOrPath(): string {
    return this.#random.below(2) === 0 ? this.#directory() : this.#path();
  }

  #drawWatchLookup(): ZkRequest {
    const op = this.#random.pick(['checkWatches', 'removeWatches'] as const);
    return { op, path: this.#drawDirectoryOrPath(), kind: 1 + this.#random.below(3) };
  }

  #read(): ZkRequest {
    const watch = this.#random.below(2) === 0;
    const op = this.#random.pick(['getData', 'exists', 'getChildren', 'getChildren2'] as const);
    const isList = op === 'getChildren' || op === 'getChildren2';
    return { op, path: isList ? this.#drawDirectoryOrPath() : this.#path(), watch };
  }

  #change(): ZkWrite {
    const dice = this.#random.below(10);
    const path = this.#path();
    const version = this.#random.below(2) === 0 ? -1 : (this.versions.get(path) ?? 0);
    if (dice < 4) return { op: 'setData', path, data: this.#nextMarker(), version };
    if (dice < 6) return { op: 'delete', path, version };
    return this.#create(path);
  }

  #create(path: string): ZkWrite {
    const fields = { data: this.#nextMarker(), acl: ACL };
    const dice = this.#random.below(12);
    if (dice === 0) return { op: 'createContainer', path, ...fields, flags: 4 };
    if (dice === 1) return { op: 'createTtl', path, ...fields, flags: 5, ttl: TTL_MS };
    const flags = this.#random.pick(FLAGS);
    const op = this.#random.pick(['create', 'create2'] as const);
    return { op, path: flags < 2 ? path : `${path}-`, ...fields, flags };
  }

  #transaction(): ZkRequest {
    const count = 1 + this.#random.below(3);
    const parts = Array.from({ length: count }, () => this.#change());
    const path = this.#path();
    const check: ZkWrite = { op: 'check', path, version: this.versions.get(path) ?? 0 };
    return { op: 'multi', parts: this.#random.below(2) === 0 ? [check, ...parts] : parts };
  }

  #nextMarker(): string {
    return `${this.#name}:${++this.#markerCount}`;
  }
}
