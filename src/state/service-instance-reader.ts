/**
 * Read-only access to each service's instances and suspects (timed-out instances that may still be
 * alive), for the leader and for queries.
 */

import type { SuspectRow } from '../codec/auxiliary-table-rows.js';
import {
  buildInstance,
  decodeInstance,
  decodeSpec,
  deriveState,
  type InstanceLocation,
  SERVICES_ROOT,
} from '../codec/instance.js';
import { toAnnotations } from '../model/annotations.js';
import { NO_INDEX, type Revision, type SessionId } from '../model/id-types.js';
import { hasPort, type Instance } from '../model/instance.js';
import type { InstanceExtension } from '../model/instance-extension.js';
import { qualifyPath } from '../model/namespace.js';
import { lastPathSegment, parentPath, ROOT } from '../model/path.js';
import { type HostAnnotations, resolveHost } from './hosts/host-resolution.js';
import { readStatField } from './node-row-allocator.js';
import { isInstance, iterateInstances, type NodeRecord } from './node-table.js';
import type { TreeState } from './state-tables.js';
import { addressKey, isListed } from './suspect-instances.js';

/**
 * The fields of a registered instance that the leader uses to decide whether to keep serving the
 * service's timed-out instances. `state` reflects any operator drain, and is never UP without a port.
 */
export interface ServiceMember extends Pick<Instance, 'id' | 'state' | 'tags' | 'suspect'> {
  readonly path: string;
  /** The owning session, or `NO_SESSION` for a static instance. */
  readonly owner: SessionId;
  /** True for a suspect that the leader serves, unlike one that is restored or fails open. */
  readonly isListed?: boolean;
}

export interface SuspectInfo extends Pick<Instance, 'id' | 'state' | 'tags'> {
  readonly path: string;
  readonly row: SuspectRow;
  readonly source: SuspectRow['source'];
  /** When the instance timed out, in Unix milliseconds by the leader's clock. */
  readonly timedOutAt: number;
  /**
   * Whether the timed-out instance is currently in the catalog, and therefore returned by
   * discovery.
   */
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

type ReportedState = Pick<Instance, 'port' | 'state' | 'tags'> & InstanceLocation;

export class ServiceMembers {
  readonly #state: TreeState;
  /** Cache of decoded instances, which avoids parsing a node's JSON again while it is unchanged. */
  readonly #decoded = new WeakMap<NodeRecord, { revision: number; member?: ServiceMember }>();
  readonly #addresses = new WeakMap<NodeRecord, { revision: number; key: string }>();
  readonly #reportedStates = new WeakMap<SuspectRow, ReportedState>();
  /** Running total of the instances and suspects that were decoded because they were not cached. */
  decodeCount = 0;

  constructor(state: TreeState) {
    this.#state = state;
  }

  get hasSuspects(): boolean {
    return this.#state.suspects.size > 0;
  }

  /**
   * Returns the paths of the services that have suspects (timed-out instances that may still be
   * alive).
   */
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
      this.#getReportedState(row);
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
    return node !== undefined && this.#getMember(node)?.isListed === true;
  }

  /** The paths of the instances that a session owns. */
  *pathsOwnedBy(session: SessionId): Iterable<string> {
    for (const node of this.#state.sessions.get(session)?.ephemerals ?? [])
      if (isInstance(node)) yield node.path;
  }

  /**
   * Returns the suspects (timed-out instances that may still be alive) of the service at this path,
   * in unspecified order.
   */
  suspects(service: string): SuspectInfo[] {
    const { suspects, nodes } = this.#state;
    return suspects.inService(service).map((row) => {
      const { path, source, time } = row;
      const node = nodes.get(path);
      const isListed =
        node !== undefined && (source === 'session' || this.#getMember(node)?.isListed === true);
      const reported = this.#getReportedState(row);
      const [ownState, { tags }] = [getServingState(reported), reported];
      const derived = deriveState(ownState, this.#getExtension(row)?.health, source === 'probe');
      const { state } = this.#applyOverride(path, { state: derived }, this.#resolveUnlisted(row));
      const id = lastPathSegment(path);
      return { id, state, tags, path, row, source, timedOutAt: time, isListed };
    });
  }

  /**
   * Rebuilds a timed-out instance from the data saved before its timeout, flagged as suspect and
   * with any operator drain applied.
   */
  toInstance(row: SuspectRow): Instance {
    const { path, source, data, revision, claimRevision } = row;
    const { nodes } = this.#state;
    const spec = decodeSpec(lastPathSegment(parentPath(path)!), lastPathSegment(path), data)!;
    const defaultStatFields = { sequence: 0, createRevision: NO_INDEX, ordinal: 0 };
    const stat = nodes.get(path)?.stat ?? {
      ...defaultStatFields,
      modifyRevision: revision,
      incarnation: claimRevision,
    };
    const hostAnnotations = this.#resolveUnlisted(row);
    const override = this.#state.getOverride(path, hostAnnotations);
    const extension = this.#getExtension(row);
    const { annotations: saved, ...instance } = buildInstance(
      { ...spec, suspect: true, ...(source === 'probe' && { isProbeSuspect: true }) },
      { stat, ...(override && { override }), ...(extension && { extension }) },
    );
    const { host, drainedHost } =
      hostAnnotations ?? this.#state.extensions.get(path)?.health.annotations ?? {};
    const annotations = toAnnotations({ ...saved, host, drainedHost });
    return { ...instance, ...(annotations && { annotations }) };
  }

  /** Resolves the host of a suspect that has no node, and so no current annotations. */
  #resolveUnlisted(row: SuspectRow): HostAnnotations | undefined {
    if (this.#state.nodes.get(row.path) !== undefined) return undefined;
    return resolveHost(this.#state, row.path, this.#getReportedState(row));
  }

  #getReportedState(row: SuspectRow): ReportedState {
    let reported = this.#reportedStates.get(row);
    if (reported === undefined) {
      const {
        port = 0,
        state = 'DOWN',
        tags = {},
        host = '',
        address = '',
      } = decodeSpec('', '', row.data) ?? {};
      reported = { port, state, tags, host, address };
      this.#reportedStates.set(row, reported);
      this.decodeCount++;
    }
    return reported;
  }

  #getExtension({ path, extension }: SuspectRow): InstanceExtension | undefined {
    return extension ?? this.#state.extensions.get(path);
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
    const claimRevision = createRevision > incarnation ? createRevision : incarnation;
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
    let cacheEntry = this.#decoded.get(node);
    if (cacheEntry?.revision !== revision) {
      cacheEntry = { revision, ...decodeMember(node, extension) };
      this.#decoded.set(node, cacheEntry);
      this.decodeCount++;
    }
    return cacheEntry.member && this.#applyOverride(node.path, cacheEntry.member);
  }

  #applyOverride<T extends Pick<Instance, 'state'>>(
    path: string,
    instance: T,
    annotations?: HostAnnotations,
  ): T {
    const isDrained = this.#state.getOverride(path, annotations) !== undefined;
    return isDrained ? { ...instance, state: 'DRAINING' } : instance;
  }
}

/** An instance without a port can neither replace a suspect nor be served as one. */
function getServingState(instance: Pick<Instance, 'state' | 'port'>): Instance['state'] {
  return hasPort(instance) ? instance.state : 'DOWN';
}

function decodeMember(
  node: NodeRecord,
  extension: InstanceExtension | undefined,
): { member?: ServiceMember } {
  const { path, data, stat } = node;
  const instance = decodeInstance({ path, data, stat, ...(extension && { extension }) });
  if (instance === undefined) return {};
  const { id, tags, suspect } = instance;
  const state = getServingState(instance);
  return {
    member: {
      id,
      path,
      owner: stat.owner,
      state,
      tags,
      ...(suspect && { suspect, isListed: isListed(node) }),
    },
  };
}

function copyChildren(node: NodeRecord | undefined): readonly NodeRecord[] {
  const children: NodeRecord[] = [];
  node?.children?.appendTo(children);
  return children;
}
