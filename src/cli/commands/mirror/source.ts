/** Another registry whose live instances are copied onto the roll. Whatever differs between registries stands behind it. */

import type { WatchEvent } from '../../../client/index.js';
import { decodeInstance, SERVICES_ROOT } from '../../../codec/instance.js';
import type { Instance, InstanceSpec } from '../../../model/instance.js';
import type { TreeNode } from '../../../model/node.js';
import { parentPath } from '../../../model/path.js';

/** All instances of the registry. */
export interface SourceList {
  readonly instances: readonly InstanceSpec[];
  /** Of what could not be read: where it stands, and what is wrong with it. */
  readonly unusable: readonly string[];
}

/** As it is when it is asked: what nobody asks for costs nothing. */
export type ReadList = () => SourceList;

export interface Source {
  /** Where it is, for people: without passwords. */
  readonly name: string;
  /** An instance that is missing for a shorter time has not left. */
  readonly graceMs: number;
  /**
   * Answers once the whole list is known, and after each change. Throws when the registry is out of reach or cannot be
   * sure, and returns when it has lost track: it is then called again. An empty list means that nobody is there.
   */
  follow(signal: AbortSignal): AsyncIterable<ReadList>;
}

/** Many requests, so many of them at a time as the other side takes. */
export async function inPages<T>(
  items: Iterable<T>,
  sizeMax: number,
  ask: (item: T) => Promise<void>,
): Promise<void> {
  const all = [...items];
  for (let at = 0; at < all.length; at += sizeMax)
    await Promise.all(all.slice(at, at + sizeMax).map(ask));
}

export function textsOf({ body }: Response): AsyncIterable<string> {
  return body!.pipeThrough(new TextDecoderStream());
}

/** Not much more than so many characters: the last part is whole. */
export async function beginningOf(response: Response, charactersMax: number): Promise<string> {
  let text = '';
  for await (const part of textsOf(response)) {
    text += part;
    if (text.length >= charactersMax) break;
  }
  return text;
}

/** All instances of a cluster, kept by a watch over its catalog: pure but for that memory. */
export class RollNodes {
  /** By path. */
  readonly instances = new Map<string, Instance>();

  /** True when it may have changed the instances. */
  take(event: WatchEvent): boolean {
    if (event.type === 'snapshot') {
      this.instances.clear();
      for (const node of event.nodes) this.#set(node);
      return true;
    }
    if (event.type !== 'change') return false;
    for (const { type, path, node } of event.changes) {
      if (type === 'deleted') this.instances.delete(path);
      else this.#set(node);
    }
    return true;
  }

  #set(node: TreeNode): void {
    const service = parentPath(node.path);
    if (service === undefined || parentPath(service) !== SERVICES_ROOT) return;
    const instance = decodeInstance(node);
    if (instance === undefined) this.instances.delete(node.path);
    else this.instances.set(node.path, instance);
  }
}
