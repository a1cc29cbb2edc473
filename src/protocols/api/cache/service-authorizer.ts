/**
 * Authorizes one client's access to the shared view of one service. The view holds every instance,
 * so each read and each notification passes through here.
 */
import type { ServiceState } from '../../../common/catalog/catalog-reader.js';
import { instancePath, servicePath } from '../../../common/codec/instance.js';
import { memoizeWeak } from '../../../common/lib/collections/memoize.js';
import { RollcallError } from '../../../common/model/errors.js';
import type { Instance } from '../../../common/model/instance.js';
import { qualifyPath, resolveNamespaceRoot } from '../../../common/model/namespace.js';
import { READ } from '../../../common/model/node.js';
import type { AccessChecker } from '../../../server/member/member-api.js';
import type { Principal } from '../member-fanout.js';
import { type CachedServiceState, EVENT_ACL_IDS } from './cache-entries.js';

type Instances = readonly Instance[];

/** Cached ACL lookups for one instance list and ACL version, shared by all clients. */
interface AclIndex {
  /** The ACL IDs of the instances that have an ACL. */
  aclIds?: ReadonlyMap<Instance, number>;
  /** Filtered instance lists, keyed by the IDs of the instances that they omit. */
  readonly visibleByHiddenIds: Map<string, Instances>;
}

const getAclIndex = memoizeWeak((_aclVersion: object) =>
  memoizeWeak((_: Instances): AclIndex => ({ visibleByHiddenIds: new Map() })),
);

export class ServiceAuthorizer {
  readonly #access: AccessChecker;
  readonly #identities: readonly string[];
  readonly #root: string;
  readonly #path: string;
  /** The version of the access rules that last allowed the client. */
  #allowedBy: object | undefined;

  constructor(access: AccessChecker, principal: Principal, service: string) {
    this.#access = access;
    this.#identities = principal.identities;
    this.#root = resolveNamespaceRoot(principal);
    this.#path = qualifyPath(this.#root, servicePath(service));
  }

  /**
   * Rejects with DENIED unless the client may read the service. Before a denial it waits for the
   * current rules, because a role may just have been granted through another member.
   */
  async admit(): Promise<void> {
    const access = this.#access;
    if (!access.allows(this.#identities, 'read', this.#path))
      await new Promise<void>((resolve) => access.whenRulesCurrent(resolve));
    this.authorize();
  }

  /** Throws DENIED unless the client may read the service. */
  authorize(): void {
    const access = this.#access;
    const identities = this.#identities;
    if (this.#allowedBy !== access.rulesVersion) {
      const denial =
        access.checkNamespaceAccess(identities, this.#root) ??
        access.checkAccess(identities, 'read', this.#path);
      if (denial !== undefined) throw new RollcallError('DENIED', denial);
      this.#allowedBy = access.rulesVersion;
    }
    if (!access.isAllowedByAcl(identities, READ, this.#path))
      throw new RollcallError('DENIED', `permission denied to read ${this.#path}`);
  }

  /**
   * Returns the state without the instances that ACLs hide from the client. `since` then returns
   * undefined for a range that may contain them, so that the client gets a snapshot instead.
   */
  filter(state: CachedServiceState): ServiceState {
    if (!this.#access.hasAnyAcl && state.aclRevisions.size === 0) return state;
    const { instances, hiddenKey } = this.#filterInstances(state);
    let hiddenUntil = instances === state.instances ? 0 : state.lastChangeRevision;
    for (const [aclId, revision] of state.aclRevisions)
      if (!this.#mayRead(aclId)) hiddenUntil = Math.max(hiddenUntil, revision);
    if (hiddenUntil === 0) return state;
    const since = (after: number) => (after < hiddenUntil ? undefined : state.since(after));
    return { ...state, instances, hiddenKey, since };
  }

  /** Removes hidden instances. The result is memoized, because it is the response cache's key. */
  #filterInstances(state: CachedServiceState): { instances: Instances; hiddenKey: string } {
    const { instances } = state;
    const index = getAclIndex(this.#access.aclVersion)(instances);
    index.aclIds ??= this.#findAclIds(state);
    const hidden = new Set<Instance>();
    for (const [instance, aclId] of index.aclIds) if (!this.#mayRead(aclId)) hidden.add(instance);
    if (hidden.size === 0) return { instances, hiddenKey: '' };
    const key = [...hidden].map(({ id }) => id).join('/');
    const visible =
      index.visibleByHiddenIds.get(key) ?? instances.filter((instance) => !hidden.has(instance));
    index.visibleByHiddenIds.set(key, visible);
    return { instances: visible, hiddenKey: key };
  }

  #findAclIds({ instances }: CachedServiceState): Map<Instance, number> {
    const aclIds = new Map<Instance, number>();
    for (const instance of instances) {
      const path = qualifyPath(this.#root, instancePath(instance.service, instance.id));
      // If the node was deleted and the view has not applied that yet, use its last known ACL.
      const aclId = this.#access.getAclId(path) ?? EVENT_ACL_IDS.get(instance) ?? 0;
      if (aclId !== 0) aclIds.set(instance, aclId);
    }
    return aclIds;
  }

  #mayRead(aclId: number): boolean {
    return this.#access.isReadableByAclId(this.#identities, aclId, this.#path);
  }
}
