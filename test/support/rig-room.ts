/**
 * What the clients of one run quarrel over: about ten nodes in a few folders, a line of ephemeral nodes, a lock,
 * a service. Keeps the history within what checkers can judge: few writes that are not unique at a time.
 */
import type { RecordedTree } from './rig-recorded.js';

const NOT_UNIQUE_MAX = 3;

export class Room {
  readonly root: string;
  readonly folders: readonly string[];
  readonly keys: readonly string[];
  /** A folder for ephemeral and sequential nodes. */
  readonly line: string;
  readonly lock: string;
  readonly service: string;
  #highestToken = 0;
  /** What clients do before anybody writes down that a session has expired. */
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

  /** Recorded like everything else. */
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

  /** A register outside of the cluster: false for a token older than one that it has seen. */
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
