/** Read-only access to each service's instances and suspects, for the leader and for queries. */

import type { Routable } from '../../common/catalog/routing.js';
import { toRoutable } from '../../common/catalog/service-counts.js';
import type { SuspectRow } from '../../common/codec/auxiliary-table-rows.js';
import { decodeInstance, SERVICES_ROOT } from '../../common/codec/instance.js';
import type { Revision, SessionId } from '../../common/model/id-types.js';
import type { Instance } from '../../common/model/instance.js';
import { getCondition, hasTimeout } from '../../common/model/instance-status.js';
import { qualifyPath } from '../../common/model/namespace.js';
import { ROOT } from '../../common/model/path.js';
import { readSuspectHealth, toSuspectInstance, toTreeNode } from './instance-nodes.js';
import { readStatField } from './node-row-allocator.js';
import { isInstance, iterateInstances, type NodeRecord } from './node-table.js';
import type { TreeState } from './state-tables.js';
import { addressKey } from './suspect-instances.js';

/** The fields of a registered instance that the leader needs for the fallback. */
export interface ServiceMember extends Routable {
  readonly path: string;
  /** The owning session, or `NO_SESSION` for a static instance. */
  readonly owner: SessionId;
}

export interface SuspectInfo extends Pick<Instance, 'id' | 'state' | 'tags' | 'reasons'> {
  readonly path: string;
  readonly row: SuspectRow;
  /** When the instance timed out, in Unix milliseconds by the leader's clock. */
  readonly timedOutAt: number;
  /** Whether the leader lists it in the catalog. */
  readonly isListed: boolean;
}

/**
 * Identifies an instance registration that uses a given address and port: its owning session and
 * the revision at which it registered.
 */
export interface AddressClaim {
  readonly addressKey: string;
  readonly owner: SessionId;
  readonly claimRevision: Revision;
}

/** A decoded instance, and the revisions of what it was decoded from. */
interface Decoded<T> {
  readonly revision: number;
  readonly overrideRevision: number | undefined;
  readonly value: T;
}

export class ServiceMembers {
  readonly #state: TreeState;
  /** Cache of decoded instances, which avoids parsing a node's JSON again while it is unchanged. */
  readonly #decoded = new WeakMap<NodeRecord, Decoded<ServiceMember | undefined>>();
  readonly #addresses = new WeakMap<NodeRecord, { revision: number; key: string }>();
  readonly #decodedSuspects = new WeakMap<SuspectRow, Decoded<SuspectInfo>>();
  /** Running total of the instances and suspects that were decoded because they were not cached. */
  decodeCount = 0;

  constructor(state: TreeState) {
    this.#state = state;
  }

  get hasSuspects(): boolean {
    return this.#state.suspects.size > 0;
  }

  /** Returns the paths of the services that have suspects. */
  servicesWithSuspects(): Iterable<string> {
    return this.#state.suspects.services();
  }

  /**
   * Yields the instances of the service at this path, except those whose session has timed out.
   * They are decoded lazily, and the iterator is valid until the next change.
   */
  *instances(service: string): Iterable<ServiceMember> {
    for (const node of iterateInstances(this.#state.nodes.get(service))) {
      const member = this.#getUnexpiredMember(node);
      if (member !== undefined) yield member;
    }
  }

  /**
   * Fills the caches for a service's suspects, and for its instances up to the first that `isLast`
   * accepts. Returns false if it stopped because `decodeCount` exceeded `countMax`.
   */
  prefetch(service: string, countMax: number, isLast: (member: ServiceMember) => boolean): boolean {
    for (const row of this.#state.suspects.inService(service)) {
      this.#getSuspect(row);
      if (this.decodeCount > countMax) return false;
    }
    for (const node of iterateInstances(this.#state.nodes.get(service))) {
      const member = this.#getUnexpiredMember(node);
      if (this.decodeCount > countMax) return false;
      if (member !== undefined && isLast(member)) break;
    }
    return true;
  }

  #getUnexpiredMember(node: NodeRecord): ServiceMember | undefined {
    const hasTimedOut = this.#state.ownerOf(node)?.placeholderKind === 'loss';
    return hasTimedOut ? undefined : this.#getMember(node);
  }

  /** Returns whether the instance at this path is in the catalog as a suspect. */
  isListedSuspect(path: string): boolean {
    const node = this.#state.nodes.get(path);
    return node !== undefined && hasTimeout(this.#getMember(node) ?? {});
  }

  /** Returns whether the service has a stale copy from this region that was healthy there. */
  hasStaleCopy(service: string, region: string): boolean {
    const { regions } = this.#state;
    const row = regions.imports.get(service, region);
    if (row === undefined || row.state === 'current') return false;
    return regions
      .listNodes(row)
      .some((node) => getCondition(this.#getMember(node) ?? {}) === 'unconfirmed');
  }

  /** The paths of the instances that a session owns. */
  *pathsOwnedBy(session: SessionId): Iterable<string> {
    for (const node of this.#state.sessions.get(session)?.ephemerals ?? [])
      if (isInstance(node)) yield node.path;
  }

  /** Returns the suspects of the service at this path, in unspecified order. */
  suspects(service: string): SuspectInfo[] {
    return this.#state.suspects.inService(service).map((row) => this.#getSuspect(row));
  }

  toInstance(row: SuspectRow): Instance {
    return toSuspectInstance(this.#state, row);
  }

  #getSuspect(row: SuspectRow): SuspectInfo {
    const { path, source, time: timedOutAt } = row;
    const { extension, override } = readSuspectHealth(this.#state, row);
    const revision = extension?.health.revision ?? 0;
    let cached = this.#decodedSuspects.get(row);
    if (cached?.revision !== revision || cached.overrideRevision !== override?.revision) {
      const { id, state, tags, reasons = [] } = this.toInstance(row);
      const value = { id, state, tags, reasons, path, row, timedOutAt, isListed: false };
      cached = { revision, overrideRevision: override?.revision, value };
      this.#decodedSuspects.set(row, cached);
      this.decodeCount++;
    }
    const isListed =
      source === 'session' ? this.#state.nodes.get(path) !== undefined : this.isListedSuspect(path);
    return isListed ? { ...cached.value, isListed } : cached.value;
  }

  /**
   * Visits every instance of all namespaces. Yields its claim if it was written after `time` and has
   * not timed out, and otherwise undefined. The iterator stays valid while the state changes, but
   * may miss the instances that are added meanwhile.
   */
  *claimsSince(time: number): Iterable<AddressClaim | undefined> {
    const { nodes, suspects } = this.#state;
    const services = [ROOT, ...nodes.roots.map(({ path }) => path)].flatMap((root) =>
      copyChildren(nodes.get(qualifyPath(root, SERVICES_ROOT))),
    );
    for (const service of services)
      for (const node of copyChildren(service)) {
        const isClaim =
          isInstance(node) &&
          readStatField(node, 'modifyTime') > time &&
          suspects.get(node.path) === undefined &&
          nodes.get(node.path) === node;
        yield isClaim ? this.#toClaim(node) : undefined;
      }
  }

  #toClaim(node: NodeRecord): AddressClaim {
    const { owner, createRevision, incarnation } = node.stat;
    const claimRevision = Math.max(createRevision, incarnation) as Revision;
    return { addressKey: this.#getAddressKey(node), owner, claimRevision };
  }

  #getAddressKey(node: NodeRecord): string {
    const revision = readStatField(node, 'modifyRevision');
    const cachedAddress = this.#addresses.get(node);
    if (cachedAddress?.revision === revision) return cachedAddress.key;
    const key = addressKey(node);
    this.#addresses.set(node, { revision, key });
    return key;
  }

  #getMember(node: NodeRecord): ServiceMember | undefined {
    const extension = this.#state.extensions.get(node.path);
    const revision = Math.max(
      readStatField(node, 'modifyRevision'),
      extension?.health.revision ?? 0,
    );
    const overrideRevision = this.#state.getOverride(node.path)?.revision;
    let cached = this.#decoded.get(node);
    if (cached?.revision !== revision || cached.overrideRevision !== overrideRevision) {
      const instance = decodeInstance(toTreeNode(node, this.#state));
      const value = instance && { path: node.path, owner: node.owner, ...toRoutable(instance) };
      cached = { revision, overrideRevision, value };
      this.#decoded.set(node, cached);
      this.decodeCount++;
    }
    return cached.value;
  }
}

function copyChildren(node: NodeRecord | undefined): readonly NodeRecord[] {
  const children: NodeRecord[] = [];
  node?.children?.appendTo(children);
  return children;
}
