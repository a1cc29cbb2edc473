/** The importer's view of one service in another region, maintained from one watch. Performs no I/O. */

import type { WatchEvent } from '../../client/index.js';
import { isSameCluster, isSupersededBy } from '../../common/catalog/epoch-compare.js';
import { ServiceNodes } from '../../common/catalog/service-view.js';
import { getVersionPolicy } from '../../common/catalog/version-policy.js';
import { decodeInstance, isInstancePath, readCuratorFields } from '../../common/codec/instance.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import type { Instance } from '../../common/model/instance.js';
import { hasReason } from '../../common/model/instance-status.js';
import { RESTORED_SESSION_MS } from '../../common/model/limits.js';
import type { TreeNode } from '../../common/model/node.js';
import { lastPathSegment } from '../../common/model/path.js';
import {
  type Copy,
  type ImportStatus,
  LOCAL_REGION,
  toOriginalId,
} from '../../common/model/regions.js';
import { selectExports, toCopy, withPreRestoreCopies } from './copies.js';

export interface Usage {
  readonly count: number;
  readonly bytes: number;
}

export function measureNodes(nodes: Iterable<TreeNode>): Usage {
  const usage = { count: 0, bytes: 0 };
  for (const node of nodes) {
    if (isInstancePath(node.path)) usage.count++;
    usage.bytes += getNodeBytes(node);
  }
  return usage;
}

function getNodeBytes({ path, data, extension }: TreeNode): number {
  const checkBytes = extension?.health.checks.reduce(
    (sum, { id, output }) => sum + id.length + output.length,
    0,
  );
  return (
    path.length + data.length + (extension?.protocolData?.json.length ?? 0) + (checkBytes ?? 0)
  );
}

export class RemoteService {
  readonly #region: string;
  readonly #nodes: ServiceNodes;
  /** The size of each instance node by ID, including those with invalid data. */
  readonly #sizes = new Map<string, number>();
  #bytes = 0;
  /** By ID. A decoded instance lacks them. */
  readonly #curatorFields = new Map<string, string>();
  readonly #toCopy = memoizeWeak((instance: Instance) =>
    toCopy(this.#region, instance, this.#curatorFields.get(instance.id)),
  );
  /** The end of the time in which the servers of a restored remote register again. */
  #settledAtMs = 0;
  /** The instances that were deregistered before that time. */
  readonly #deregisteredIds = new Set<string>();

  constructor(region: string, service: string) {
    this.#region = region;
    this.#nodes = new ServiceNodes(service, { region: LOCAL_REGION });
  }

  get usage(): Usage {
    return { count: this.#sizes.size, bytes: this.#bytes };
  }

  get clusterEpoch(): string {
    return this.#nodes.view.clusterEpoch;
  }

  apply(event: WatchEvent, nowMs: number): void {
    if (event.type === 'snapshot') {
      this.#nodes.replace(event);
      this.#settledAtMs = nowMs + RESTORED_SESSION_MS - (event.epochAgeMs ?? 0);
      this.#deregisteredIds.clear();
      this.#sizes.clear();
      this.#curatorFields.clear();
      this.#bytes = 0;
      for (const node of event.nodes) this.#account(node, true);
    }
    if (event.type !== 'change') return;
    for (const { type, node } of event.changes) this.#account(node, type !== 'deleted');
    for (const change of this.#nodes.apply(event.changes, event.revision))
      if (change.type === 'leave' && change.reason !== 'restored' && nowMs < this.#settledAtMs)
        this.#deregisteredIds.add(change.instance.id);
  }

  /** Returns the copies that should replace `stored`, which are from the cluster epoch `storedEpoch`. */
  getDesired(
    stored: readonly Copy[],
    storedEpoch: string,
    nowMs: number,
  ): Pick<ImportStatus, 'error' | 'clusterEpoch'> & { readonly copies: readonly Copy[] } {
    const { view, settings } = this.#nodes;
    const { clusterEpoch } = view;
    const isRestored =
      stored.length > 0 &&
      storedEpoch !== '' &&
      storedEpoch !== clusterEpoch &&
      isSameCluster(storedEpoch, clusterEpoch) &&
      !isSupersededBy(clusterEpoch, storedEpoch) &&
      nowMs < this.#settledAtMs;
    const instances = isRestored
      ? view.instances.filter((it) => !hasReason(it, 'restored'))
      : view.instances;
    const results = selectExports(instances, getVersionPolicy(settings.release)).map(this.#toCopy);
    const copies = results.filter((it) => it.ok).map((it) => it.copy);
    const error = this.#describeSkipped(results.filter((it) => !it.ok).map((it) => it.error));
    if (!isRestored) return { copies, error, clusterEpoch };
    const knownIds = new Set([...instances.map(({ id }) => id), ...this.#deregisteredIds]);
    const earlier = stored.filter(({ id }) => !knownIds.has(toOriginalId(id)));
    // The stored epoch stays, so that a new leader continues to prefer these copies.
    return { copies: withPreRestoreCopies(copies, earlier), error, clusterEpoch: storedEpoch };
  }

  #describeSkipped(errors: readonly string[]): string {
    const { instances } = this.#nodes.view;
    const count = errors.length + this.#sizes.size - instances.length;
    if (count === 0) return '';
    const validIds = new Set(instances.map(({ id }) => id));
    const first =
      errors[0] ??
      `${[...this.#sizes.keys()].find((id) => !validIds.has(id))}: it has no address and port`;
    return `skipped ${count} invalid ${count === 1 ? 'instance' : 'instances'}, such as ${first}`;
  }

  #account(node: TreeNode, exists: boolean): void {
    if (!isInstancePath(node.path)) return;
    const id = lastPathSegment(node.path);
    const bytes = exists ? getNodeBytes(node) : 0;
    this.#bytes += bytes - (this.#sizes.get(id) ?? 0);
    if (exists) this.#sizes.set(id, bytes);
    else this.#sizes.delete(id);
    const instance = exists ? decodeInstance(node) : undefined;
    const curatorFields = instance && readCuratorFields(instance, node.data);
    if (curatorFields === undefined) this.#curatorFields.delete(id);
    else this.#curatorFields.set(id, curatorFields);
  }
}
