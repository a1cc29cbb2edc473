/**
 * Server-side filtering of service watches, computed once for all subscribers with the same filter.
 * It keeps no per-subscriber state, so a watch can lag, restart or resume on another member. The
 * subscriber applies the final filter: a changed instance is always delivered, because it may have
 * matched before. Only instances that are created or deleted without matching are dropped.
 */
import { decodeInstance, SERVICES_ROOT } from '../codec/instance.js';
import type { EventBatch, TreeEvent } from '../model/event.js';
import type { InstanceFilter } from '../model/instance.js';
import type { TreeNode } from '../model/node.js';
import { parentPath } from '../model/path.js';
import { filterText, passes } from './filter.js';

/** Cache of each batch's filtered version, by filter key. */
const sifted = new WeakMap<EventBatch, Map<string, EventBatch | undefined>>();

export class RollSieve {
  readonly #filter: InstanceFilter;
  readonly #text: string;

  constructor(filter: InstanceFilter) {
    this.#filter = filter;
    this.#text = filterText(filter);
  }

  nodes(nodes: readonly TreeNode[]): readonly TreeNode[] {
    return nodes.filter((node) => mayShow(node, this.#filter));
  }

  /**
   * Filters a batch. Returns the same object if all its events are relevant, and undefined if none
   * is.
   */
  events(batch: EventBatch): EventBatch | undefined {
    const known = sifted.get(batch) ?? new Map<string, EventBatch | undefined>();
    sifted.set(batch, known);
    if (!known.has(this.#text)) known.set(this.#text, this.#sift(batch));
    return known.get(this.#text);
  }

  #sift(batch: EventBatch): EventBatch | undefined {
    const events = batch.events.filter((event) => this.#concerns(event));
    if (events.length === batch.events.length) return batch;
    return events.length === 0 ? undefined : { revision: batch.revision, events };
  }

  #concerns(event: TreeEvent): boolean {
    if (event.type === 'created') return mayShow(event, this.#filter);
    if (event.type !== 'deleted') return true;
    // Ignore the state filter for deletions. An operator's deregistration also changes the state,
    // and the subscriber has not seen that change.
    const { zone, tags } = this.#filter;
    return mayShow(event, { zone, tags });
  }
}

/**
 * Returns whether a node matches the filter. Nodes that are not at an instance path always match.
 */
function mayShow(node: TreeNode, filter: InstanceFilter): boolean {
  const service = parentPath(node.path);
  if (service === undefined || parentPath(service) !== SERVICES_ROOT) return true;
  const instance = decodeInstance(node);
  return instance !== undefined && passes(instance, filter);
}
