/**
 * The interface to a registry whose live instances are mirrored, and helpers shared by its
 * implementations. It hides all differences between registries.
 */

import type { Client, WatchEvent } from '../../../client/index.js';
import {
  decodeInstance,
  instancePath,
  isInstancePath,
  readCuratorFields,
} from '../../../common/codec/instance.js';
import { MIRROR_CONCURRENT_WRITES_MAX } from '../../../common/model/client-limits.js';
import type { CheckReport } from '../../../common/model/health-check.js';
import type { Instance, InstanceSpec } from '../../../common/model/instance.js';
import type { ProtocolData } from '../../../common/model/instance-extension.js';
import type { TreeNode } from '../../../common/model/node.js';

/** An instance to copy. Its `state` already reflects its checks, which only explain it. */
export interface SourceInstance extends InstanceSpec {
  readonly checks?: readonly CheckReport[];
  readonly protocolData?: ProtocolData | undefined;
}

/** All instances of the registry. */
export interface SourceList {
  readonly instances: readonly SourceInstance[];
  /** One message per entry that could not be read, with its location and the reason. */
  readonly unusable: readonly string[];
}

/**
 * Returns the source's current list. It is built lazily, so updates that are never read cost
 * nothing. `otherServices` have a healthy instance that is not from this mirror, and `copies` are
 * the instances that it or its predecessor has in the catalog.
 */
export type SourceListReader = (
  otherServices?: ReadonlySet<string>,
  copies?: readonly InstanceSpec[],
) => SourceList & {
  /** The identity with which the list was read. It is stored and printed, so it has no secret. */
  readonly identity: string;
};

export interface MirrorSource {
  /** URL of the registry for display, without credentials. */
  readonly name: string;
  /**
   * How long the last instances of a service may be missing from the source registry before their
   * copies are deregistered.
   */
  readonly graceMs: number;
  /**
   * Yields once the complete list is known, and after every change. Throws if the registry is
   * unreachable or its data may be stale, and returns if it has missed changes; in both cases the
   * mirror calls it again. Credentials are loaded here, because a mirror that exits for lack of
   * them would let its copies expire.
   */
  watch(signal: AbortSignal): AsyncIterable<SourceListReader>;
  /** Describes what else the registry has that a migration does not carry over. */
  listGaps?(signal: AbortSignal): Promise<readonly string[]>;
}

/**
 * Runs `action` for all items in sequential batches of at most `batchSize`, to limit concurrent
 * requests.
 */
export async function forEachInBatches<T>(
  items: Iterable<T>,
  batchSize: number,
  action: (item: T) => Promise<void>,
): Promise<void> {
  const list = [...items];
  for (let offset = 0; offset < list.length; offset += batchSize)
    await Promise.all(list.slice(offset, offset + batchSize).map(action));
}

/** The instances of a `CatalogReplica` whose node has an extension. No other has protocol data. */
const instancesWithExtension = new WeakSet<Instance>();

/** Returns instances of a `CatalogReplica` with their protocol data, which a watch does not deliver. */
export async function readProtocolData(
  client: Client,
  instances: Iterable<Instance>,
  signal: AbortSignal,
): Promise<Map<Instance, SourceInstance>> {
  const results = new Map<Instance, SourceInstance>();
  await forEachInBatches(instances, MIRROR_CONCURRENT_WRITES_MAX, async (instance) => {
    const path = instancePath(instance.service, instance.id);
    const protocolData = instancesWithExtension.has(instance)
      ? await client.getProtocolData(path, { signal })
      : undefined;
    results.set(instance, { ...instance, protocolData });
  });
  return results;
}

export function decodeBodyStream({ body }: Response): AsyncIterable<string> {
  return body!.pipeThrough(new TextDecoderStream());
}

/**
 * Reads the response body until it ends or reaches `charactersMax`. The result may exceed the limit
 * by part of the last chunk.
 */
export async function readBodyUpTo(response: Response, charactersMax: number): Promise<string> {
  let text = '';
  for await (const chunk of decodeBodyStream(response)) {
    text += chunk;
    if (text.length >= charactersMax) break;
  }
  return text;
}

/**
 * In-memory copy of all instances of a cluster, updated from the events of a catalog watch.
 * Performs no I/O.
 */
export class CatalogReplica {
  /** The instances with their `curatorFields`, by catalog path. */
  readonly instances = new Map<string, Instance>();

  /** Applies a watch event. Returns true if the instances may have changed. */
  applyEvent(event: WatchEvent): boolean {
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
    if (!isInstancePath(node.path)) return;
    const decoded = decodeInstance(node);
    const curatorFields = decoded && readCuratorFields(decoded, node.data);
    const instance = curatorFields ? { ...decoded, curatorFields } : decoded;
    if (instance === undefined) this.instances.delete(node.path);
    else this.instances.set(node.path, instance);
    if (instance && node.extension) instancesWithExtension.add(instance);
  }
}
