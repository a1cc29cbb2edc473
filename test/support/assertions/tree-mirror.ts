/**
 * Maintains a copy of a subtree purely from a watch, and records watch contract violations: a
 * revision that goes backward or repeats, or a later snapshot that is not flagged as a resync.
 * Comparing the copy with the tree at the end reveals dropped events.
 */

import type { Client, WatchEvent } from '../../../src/client/index.js';
import { connect } from '../client/connect.js';

export interface TreeMirrorOptions {
  readonly endpoints: readonly string[];
  readonly path: string;
  readonly onEnd: (close: () => Promise<void>) => void;
}

/** Options for a mirror that shares its client with other mirrors. */
export interface SharedMirrorOptions {
  readonly client: Client;
  readonly path: string;
}

export class TreeMirror {
  readonly faults: string[] = [];
  readonly nodes = new Map<string, number>();
  /** Number of snapshots received after the first. */
  resyncs = 0;
  isLive = false;
  revision = 0;
  #hasSnapshot = false;
  readonly #client: Client;

  private constructor(client: Client) {
    this.#client = client;
  }

  static start({ endpoints, path, onEnd }: TreeMirrorOptions): TreeMirror {
    const client = connect(endpoints);
    onEnd(() => client.close());
    return TreeMirror.withClient({ client, path });
  }

  /** Starts a mirror on an existing client. It stops when the client is closed. */
  static withClient({ client, path }: SharedMirrorOptions): TreeMirror {
    const mirror = new TreeMirror(client);
    void mirror.#watch(path).catch((error) => mirror.faults.push(String(error)));
    return mirror;
  }

  async #watch(path: string): Promise<void> {
    for await (const event of this.#client.watch(path, { scope: 'subtree' }))
      this.#applyEvent(event);
  }

  #applyEvent(event: WatchEvent): void {
    this.isLive = event.type === 'stale' ? false : this.isLive || event.type === 'live';
    if (event.type === 'stale') return;
    if (event.revision < this.revision) {
      this.faults.push(`${event.type} at ${event.revision} after ${this.revision}`);
    }
    const isRepeated = event.revision === this.revision && event.type === 'change';
    if (isRepeated) this.faults.push(`revision ${event.revision} was delivered twice`);
    this.revision = event.revision;
    if (event.type === 'snapshot') this.#applySnapshot(event);
    if (event.type !== 'change') return;
    for (const { type, path, node } of event.changes) {
      if (type === 'deleted') this.nodes.delete(path);
      else this.nodes.set(path, node.stat.modifyRevision);
    }
  }

  #applySnapshot({ nodes, resync }: WatchEvent & { type: 'snapshot' }): void {
    if (this.#hasSnapshot) {
      this.resyncs++;
      if (!resync) this.faults.push('received a new snapshot that is not flagged as a resync');
    }
    this.#hasSnapshot = true;
    this.nodes.clear();
    for (const { path, stat } of nodes) this.nodes.set(path, stat.modifyRevision);
  }
}
