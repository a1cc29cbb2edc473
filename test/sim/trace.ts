/**
 * Hashes everything observable in a run into its trace: every state that a member reaches, and
 * every response and event that a client receives. `Traffic` adds peer frames as they arrive.
 * Identical runs have identical trace hashes, which verifies determinism.
 */
import type { History } from './checkers/history.js';
import type { SimCluster, StepCheck } from './interfaces.js';
import type { World } from './world.js';

export class Trace implements StepCheck {
  readonly #cluster: SimCluster;
  readonly #revisions = new Map<string, number>();

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  step(): void {
    for (const { id, name, member } of this.#cluster.members) {
      const tree = member?.core.tree;
      if (tree === undefined || tree.revision === this.#revisions.get(id)) continue;
      this.#revisions.set(id, tree.revision);
      this.#cluster.world.note(`${name} ${tree.revision} ${tree.digest()}`);
    }
  }

  final(): void {}
}

/** Adds the recorded client history to the trace hash, at the end of the run. */
export function traceHistory(world: World, history: Omit<History, 'truth'>): void {
  for (const { client, startMs, endMs = 0, result, clientOrder } of history.operations) {
    const outcome = result?.type === 'failure' ? result.code : (result?.revision ?? 0);
    world.note(`${client} ${startMs} ${endMs} ${result?.type} ${outcome} ${clientOrder}`);
  }
  for (const { client, path, items, end } of history.watches) {
    world.note(`${client} ${path} ${end}`);
    for (const { type, clientOrder, atMs } of items) world.note(`${type} ${clientOrder} ${atMs}`);
  }
  for (const { client, session, touches, endNotice } of history.sessions)
    world.note(`${client} ${session} ${touches.length} ${endNotice?.atMs} ${endNotice?.cause}`);
}
