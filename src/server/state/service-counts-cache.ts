/**
 * The routing settings and the counts of each service. They are derived from the tree and the
 * suspects on first use, and are not replicated. Invariant: after each log entry, they equal those
 * that a member would build from a checkpoint.
 */

import { type FallbackPolicy, parseFallbackPolicy } from '../../common/catalog/fallback.js';
import type { Routable } from '../../common/catalog/routing.js';
import { ServiceCounts } from '../../common/catalog/service-counts.js';
import { type FailoverPolicy, getFailoverPolicy } from '../../common/codec/balancing-fields.js';
import { decodeInstance } from '../../common/codec/instance.js';
import { decodeServiceNode } from '../../common/codec/service-node.js';
import { getCondition, hasTimeout } from '../../common/model/instance-status.js';
import { type InstanceTables, toSuspectInstance, toTreeNode } from './instance-nodes.js';
import { iterateChildren, type NodeRecord } from './node-table.js';

export interface ServicePolicy extends FallbackPolicy {
  readonly failover: FailoverPolicy | undefined;
}

export class ServiceCountsCache {
  readonly #state: InstanceTables;
  readonly #policies = new WeakMap<NodeRecord, ServicePolicy>();
  /** By service node. The instances are identified by their paths. */
  readonly #counts = new WeakMap<NodeRecord, ServiceCounts>();

  constructor(state: InstanceTables) {
    this.#state = state;
  }

  getPolicy(service: NodeRecord): ServicePolicy {
    if (!this.#policies.has(service)) {
      const settings = decodeServiceNode(service.data);
      const failover = getFailoverPolicy(settings.fields);
      this.#policies.set(service, { ...parseFallbackPolicy(settings), failover });
    }
    return this.#policies.get(service)!;
  }

  /** The first call decodes all instances, so it is only for services that fail open or over. */
  getCounts(service: NodeRecord): ServiceCounts {
    if (!this.#counts.has(service)) {
      this.#counts.set(service, new ServiceCounts(this.getPolicy(service).versions));
      const suspects = this.#state.suspects.inService(service.path);
      for (const { path } of [...iterateChildren(service), ...suspects]) this.update(service, path);
    }
    return this.#counts.get(service)!;
  }

  /** Must be called for every changed path: the service's own, an instance's or a suspect's. */
  update(service: NodeRecord, path: string): void {
    if (path !== service.path) return this.#counts.get(service)?.set(path, this.#read(path));
    this.#policies.delete(service);
    const { failOpen, failover, versions } = this.getPolicy(service);
    if (failOpen || failover) this.#counts.get(service)?.setVersions(versions);
    else this.#counts.delete(service);
  }

  /** The node of a suspect that is not served does not show the timeout, or does not exist. */
  #read(path: string): Routable | undefined {
    const [node, row] = [this.#state.nodes.get(path), this.#state.suspects.get(path)];
    const instance = node && decodeInstance(toTreeNode(node, this.#state));
    if (row === undefined || (instance && hasTimeout(instance))) return instance;
    const suspect = toSuspectInstance(this.#state, row);
    if (getCondition(suspect) !== 'timed_out') return instance;
    return {
      ...suspect,
      state: instance?.state ?? 'DOWN',
      annotations: instance?.annotations ?? {},
    };
  }
}
