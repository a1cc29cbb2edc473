/**
 * The resources that the clients of one run contend for: about ten nodes under a few parents, a
 * parent for ephemeral nodes, a lock and a service. It limits concurrent writes without unique
 * data, so that the history stays tractable for the checkers.
 */
import type { RecordedTree } from './recorded-client.js';

const NON_UNIQUE_WRITES_MAX = 3;

export class Workload {
  readonly root: string;
  readonly parents: readonly string[];
  readonly keys: readonly string[];
  /** The parent of the ephemeral and sequential nodes. */
  readonly ephemeralParent: string;
  readonly lock: string;
  readonly service: string;
  #highestToken = 0;
  /** Callbacks that clients run before any client records a session's expiry. */
  readonly beforeExpiry = new Set<() => void>();
  #nonUniqueInFlight = 0;
  readonly #waiting: (() => void)[] = [];

  constructor(name: string) {
    this.root = `/${name}`;
    this.ephemeralParent = `${this.root}/line`;
    const parents = ['a', 'b', 'c'].map((parent) => `${this.root}/${parent}`);
    this.keys = parents.flatMap((parent) => ['x', 'y', 'z'].map((key) => `${parent}/${key}`));
    this.parents = [...parents, this.ephemeralParent];
    this.lock = `/locks/${name}`;
    this.service = name;
  }

  /** Creates the root and parent nodes. These writes are recorded like all others. */
  async createInitialNodes(tree: RecordedTree): Promise<void> {
    for (const path of [this.root, ...this.parents]) {
      const result = await tree.create({
        kind: 'create',
        path,
        data: Buffer.from(path),
        nodeKind: 'persistent',
        sequential: false,
        ttlMs: 0,
        acl: [],
      });
      if (result.type !== 'outcome' || result.outcome.type !== 'created') {
        throw new Error(`${path}: ${JSON.stringify(result)}`);
      }
    }
  }

  /**
   * Simulates an external resource that checks fencing tokens. Returns false for a token older than
   * one that it has seen.
   */
  useFencingToken(token: number): boolean {
    if (token < this.#highestToken) return false;
    this.#highestToken = token;
    return true;
  }

  async limitNonUnique<T>(action: () => Promise<T>): Promise<T> {
    while (this.#nonUniqueInFlight >= NON_UNIQUE_WRITES_MAX) {
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
    this.#nonUniqueInFlight++;
    try {
      return await action();
    } finally {
      this.#nonUniqueInFlight--;
      this.#waiting.shift()?.();
    }
  }
}
