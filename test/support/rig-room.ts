/**
 * The resources that the clients of one run contend for: about ten nodes under a few parents, a
 * parent for ephemeral nodes, a lock and a service. It limits concurrent writes without unique
 * data, so that the history stays tractable for the checkers.
 */
import type { RecordedTree } from './rig-recorded.js';

const NOT_UNIQUE_MAX = 3;

export class Room {
  readonly root: string;
  readonly folders: readonly string[];
  readonly keys: readonly string[];
  /** The parent of the ephemeral and sequential nodes. */
  readonly line: string;
  readonly lock: string;
  readonly service: string;
  #highestToken = 0;
  /** Callbacks that clients run before any client records a session's expiry. */
  readonly beforeExpiry = new Set<() => void>();
  #under = 0;
  readonly #waiting: (() => void)[] = [];

  constructor(name: string) {
    this.root = `/${name}`;
    this.line = `${this.root}/line`;
    const folders = ['a', 'b', 'c'].map((folder) => `${this.root}/${folder}`);
    this.keys = folders.flatMap((folder) => ['x', 'y', 'z'].map((key) => `${folder}/${key}`));
    this.folders = [...folders, this.line];
    this.lock = `/locks/${name}`;
    this.service = name;
  }

  /** Creates the root and parent nodes. These writes are recorded like all others. */
  async furnish(tree: RecordedTree): Promise<void> {
    for (const path of [this.root, ...this.folders]) {
      const seen = await tree.create({
        kind: 'create',
        path,
        data: Buffer.from(path),
        nodeKind: 'persistent',
        sequential: false,
        ttlMs: 0,
        acl: [],
      });
      if (seen.type !== 'outcome' || seen.outcome.type !== 'created') {
        throw new Error(`${path}: ${JSON.stringify(seen)}`);
      }
    }
  }

  /**
   * Simulates an external resource that checks fencing tokens. Returns false for a token older than
   * one that it has seen.
   */
  use(token: number): boolean {
    if (token < this.#highestToken) return false;
    this.#highestToken = token;
    return true;
  }

  async oneOfFew<T>(act: () => Promise<T>): Promise<T> {
    while (this.#under >= NOT_UNIQUE_MAX) {
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
    this.#under++;
    try {
      return await act();
    } finally {
      this.#under--;
      this.#waiting.shift()?.();
    }
  }
}
