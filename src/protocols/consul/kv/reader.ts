/** Reads the nodes of keys and prefixes at one revision, with the client's permissions. */

import { LOCAL_MEMBER_IDENTITY, type Verb } from '../../../common/model/access.js';
import { RollcallError } from '../../../common/model/errors.js';
import type { TreeEvent } from '../../../common/model/event.js';
import { asRevision } from '../../../common/model/id-types.js';
import type { LockRefusal } from '../../../common/model/key-locks.js';
import { PAGE_NODES_MAX } from '../../../common/model/limits.js';
import {
  qualifyPath,
  resolveNamespaceRoot,
  toNamespaceName,
} from '../../../common/model/namespace.js';
import { type KeyNode, type NodeStat, READ, type TreeNode } from '../../../common/model/node.js';
import { pathByteLength } from '../../../common/model/path.js';
import type { WatchStart } from '../../../server/member/member-api.js';
import type { Query } from '../../../server/member/read-query-types.js';
import type { LocalClient } from '../../api/local-client.js';
import type { Principal } from '../../api/member-fanout.js';
import { expectQueryResult, type SuccessDelivery } from '../../api/operation.js';
import type { CompatDeps } from '../../http-common/compat-api.js';
import type { ResponseLease } from '../../http-common/response-lease.js';
import { CONSUL_KV_NODE_HEAP_BYTES, CONSUL_KV_NODE_OVERHEAD_BYTES } from '../limits.js';
import { findKeyInScope, holdsValue, keyToPath, type Scope, toPathRange } from './keys.js';

/** Most prefixes have few keys, and the last page also contains nodes beyond the prefix. */
const FIRST_PAGE_NODES = 32;
const OMITTED_VALUE = new Uint8Array(0);

export interface KvContext {
  readonly deps: Pick<CompatDeps, 'service' | 'time' | 'withClient'>;
  readonly principal: Principal;
  readonly lease: ResponseLease;
  readonly signal?: AbortSignal | undefined;
}

export interface ReadScope extends Scope {
  /** The node whose subtree is read for a prefix, or the node of a single key. */
  readonly base: string;
  /** If false, the nodes show only whether they hold a value. */
  readonly withValues: boolean;
}

export function toReadScope(scope: Scope, withValues: boolean): ReadScope {
  const base = scope.isPrefix ? toPathRange(scope.key).base : keyToPath(scope.key);
  return { ...scope, base, withValues };
}

export interface ReadOptions {
  /** If set, any state of this member from that revision on is acceptable, even without a leader. */
  readonly staleFrom?: number | undefined;
  /** The read stops when it has collected more than this. */
  readonly bytesMax: number;
}

export interface KvSnapshot {
  /** The nodes in the scopes by path, including those without a value. */
  readonly nodes: ReadonlyMap<string, KeyNode>;
  /** The stat of each prefix's base node, from no later than `revision`, if it exists. */
  readonly bases: ReadonlyMap<string, NodeStat | undefined>;
  readonly revision: number;
  /**
   * The revision of the last change in the scopes during the read, or 0. The stats of parents that
   * were read before it do not show it.
   */
  readonly lastEventRevision: number;
  readonly isTruncated: boolean;
}

export function isAllowed({ deps, principal }: KvContext, verb: Verb, path: string): boolean {
  const fullPath = qualifyPath(resolveNamespaceRoot(principal), path);
  return deps.service.access.allows(principal.identities, verb, fullPath);
}

export function isAllowedByAcl(
  { deps, principal }: KvContext,
  permission: number,
  path: string,
): boolean {
  const fullPath = qualifyPath(resolveNamespaceRoot(principal), path);
  return deps.service.access.isAllowedByAcl(principal.identities, permission, fullPath);
}

export function toWatch({ base, isPrefix }: ReadScope, watch: number, start: WatchStart['start']) {
  const scope = isPrefix ? 'subtree' : 'node';
  return { type: 'watch', watch, path: base, scope, start, ignoresAclChanges: true } as const;
}

export function readSnapshot(
  context: KvContext,
  scopes: readonly ReadScope[],
  options: ReadOptions,
): Promise<KvSnapshot> {
  return context.deps.withClient(context.principal, (client) =>
    new SnapshotReader(context, client, options).read(scopes),
  );
}

/** Makes the client's own read of a prefix's base, and returns its revision. */
export function readRevision(
  { deps, principal }: KvContext,
  path: string,
  staleFrom: number | undefined,
): Promise<number> {
  return deps.withClient(
    principal,
    async (client) => (await sendRead(client, { type: 'stat', path }, staleFrom)).revision,
  );
}

/**
 * Reads parent nodes from the local state with the member's own permissions, because a client's
 * grant may begin below them. Their data must not reach the client.
 */
export function readParents(
  { deps, principal }: KvContext,
  paths: readonly string[],
): Promise<TreeNode[]> {
  const namespace = toNamespaceName(resolveNamespaceRoot(principal));
  return deps.withClient({ identities: [LOCAL_MEMBER_IDENTITY], namespace }, async (client) => {
    const reads = paths.map(async (path) => {
      const { node } = expectQueryResult(await sendRead(client, { type: 'get', path }, 0), 'node');
      return node === undefined ? [] : [omitValue(node)];
    });
    return (await Promise.all(reads)).flat();
  });
}

/** Reads from the local state, so call it after a linearizable read. */
export function previewLock(
  { deps, principal }: KvContext,
  path: string,
  uuid: string,
): Promise<LockRefusal | undefined> {
  const query = { type: 'previewLock', path, uuid, time: deps.time.wallMs() } as const;
  return deps.withClient(
    principal,
    async (client) => expectQueryResult(await sendRead(client, query, 0), 'lockPreview').refusal,
  );
}

/** Sends a read, which is linearizable unless it has a minimum revision. */
function sendRead(client: LocalClient, query: Query, minRevision: number | undefined) {
  const consistency = minRevision === undefined ? 'linearizable' : 'session';
  return client.send({
    type: 'read',
    query,
    consistency,
    minRevision: asRevision(minRevision ?? 0),
  });
}

function omitValue({ path, stat, data }: TreeNode): TreeNode {
  return { path, stat, data: holdsValue({ data }) ? OMITTED_VALUE : data };
}

/**
 * Pages come from different revisions, so the reader also watches its scopes. A connection receives
 * events before newer responses (guarantee W10), which brings all pages to the last one's revision.
 */
class SnapshotReader {
  readonly #context: KvContext;
  readonly #client: LocalClient;
  readonly #options: ReadOptions;
  readonly #nodes = new Map<string, TreeNode>();
  readonly #bases = new Map<string, NodeStat | undefined>();
  readonly #events: TreeEvent[] = [];
  /** The revision of the latest response. */
  #revision: number | undefined;
  #bytes = 0;

  constructor(context: KvContext, client: LocalClient, options: ReadOptions) {
    this.#context = context;
    this.#client = client;
    this.#options = options;
  }

  async read(scopes: readonly ReadScope[]): Promise<KvSnapshot> {
    if (scopes.length > 1 || scopes[0]?.isPrefix) await this.#watch(scopes);
    // Scopes with values come last, so that they prevail where scopes overlap.
    const ordered = scopes.toSorted((a, b) => Number(a.withValues) - Number(b.withValues));
    let isTruncated = false;
    for (const scope of ordered) {
      if (scope.isPrefix) isTruncated = !(await this.#readPrefix(scope));
      else await this.#readNode(scope.base, scope);
      if (isTruncated) break;
    }
    const revision = this.#revision ?? 0;
    let lastEventRevision = 0;
    for (const event of this.#events) {
      if (event.revision > revision) break;
      lastEventRevision = Math.max(lastEventRevision, event.revision);
      if (event.type === 'deleted') this.#nodes.delete(event.path);
      else this.#nodes.set(event.path, event);
    }
    return { nodes: this.#nodes, bases: this.#bases, revision, lastEventRevision, isTruncated };
  }

  async #watch(scopes: readonly ReadScope[]): Promise<void> {
    this.#client.observe((delivery) => {
      if (delivery.type === 'snapshot') {
        const text = 'this member replaced its state during the read: retry the request';
        this.#client.fail(new RollcallError('UNAVAILABLE', text));
      }
      if (delivery.type !== 'events') return;
      for (const event of delivery.batch.events)
        if (findKeyInScope(event.path, scopes[delivery.watch]!) !== undefined)
          this.#events.push(event);
    });
    await Promise.all(scopes.map((scope, i) => this.#client.send(toWatch(scope, i, 'now'))));
  }

  /** Only the first read consults the leader, because the member's state never goes back. */
  async #send(query: Query): Promise<SuccessDelivery> {
    const delivery = await sendRead(this.#client, query, this.#revision ?? this.#options.staleFrom);
    this.#revision = delivery.revision;
    return delivery;
  }

  async #readNode(path: string, scope: ReadScope): Promise<void> {
    const { node } = expectQueryResult(
      await this.#send({ type: 'keys', query: { type: 'get', path } }),
      'node',
    );
    if (node !== undefined) this.#add(node, scope);
  }

  /** Returns false if it stopped at the size limit. */
  async #readPrefix(scope: ReadScope): Promise<boolean> {
    const { base: path } = scope;
    const { start } = toPathRange(scope.key);
    const { stat } = expectQueryResult(await this.#send({ type: 'stat', path }), 'stat');
    this.#bases.set(path, stat);
    if (stat === undefined) return true;
    let after = start.length > path.length + 1 ? start : path;
    // A page begins after its cursor.
    if (after.startsWith(start) && isAllowedByAcl(this.#context, READ, after))
      await this.#readNode(after, scope);
    for (let limit = FIRST_PAGE_NODES; ; limit = Math.min(4 * limit, PAGE_NODES_MAX)) {
      const query = { type: 'subtree', path, after, limit, withData: true } as const;
      const page = await this.#send({ type: 'keys', query });
      const { nodes = [], more } = expectQueryResult(page, 'nodes');
      for (const node of nodes) {
        if (!node.path.startsWith(start)) return true;
        if (this.#isReadable(node)) this.#add(node, scope);
        if (this.#bytes > this.#options.bytesMax) return false;
      }
      if (!more) return true;
      after = nodes.at(-1)!.path;
    }
  }

  /** A listing shows a node whose ACL denies reading as if it were empty. */
  #isReadable({ path, data }: TreeNode): boolean {
    return data.length > 0 || isAllowedByAcl(this.#context, READ, path);
  }

  #add(node: TreeNode, scope: ReadScope): void {
    if (findKeyInScope(node.path, scope) === undefined) return;
    const added = scope.withValues ? node : omitValue(node);
    this.#context.lease.reserve(CONSUL_KV_NODE_HEAP_BYTES);
    this.#nodes.set(node.path, added);
    this.#bytes += CONSUL_KV_NODE_OVERHEAD_BYTES + pathByteLength(node.path) + added.data.length;
  }
}
