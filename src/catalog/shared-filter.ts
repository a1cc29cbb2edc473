/**
 * What of a watch over services concerns readers with a filter, worked out once for all who have the same. Nothing
 * is kept of any reader, so a watch may lag, start again or go on elsewhere. The reader decides: an instance that
 * changes comes to it whether it passes or not, because it may have passed before. Of others it need not know.
 */
import { decodeInstance, SERVICES_ROOT } from '../codec/instance.js';
import type { EventBatch, TreeEvent } from '../model/event.js';
import type { InstanceFilter } from '../model/instance.js';
import type { TreeNode } from '../model/node.js';
import { parentPath } from '../model/path.js';
import { filterText, passes } from './filter.js';

/** What is left of a batch, by the text of the filter. */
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

  /** The same batch when all of it concerns the reader, undefined when nothing does. */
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
    // An operator who takes it off changes its state as well: the reader has not heard of that.
    const { zone, tags } = this.#filter;
    return mayShow(event, { zone, tags });
  }
}

/** Nodes that are not the place of an instance are always shown. */
function mayShow(node: TreeNode, filter: InstanceFilter): boolean {
  const service = parentPath(node.path);
  if (service === undefined || parentPath(service) !== SERVICES_ROOT) return true;
  const instance = decodeInstance(node);
  return instance !== undefined && passes(instance, filter);
}
