/**
 * Read operations on the current tree: single nodes, pages of children and subtree walks. Every
 * page is bounded by count and bytes. The pages of one listing may come from different revisions.
 */
import { expectedOf } from '../codec/balancing-fields.js';
import { SERVICES_ROOT } from '../codec/instance.js';
import { decodeSettings } from '../codec/settings.js';
import { countBefore } from '../lib/collections/binary-search.js';
import { fullPath } from '../model/namespace.js';
import { byCreation, type Creation, READ, type TreeNode } from '../model/node.js';
import { childPath, comparePaths, isWithin, nameOf, ROOT } from '../model/path.js';
import { allows } from './acl.js';
import type { ChildCursor } from './children.js';
import type { NodeRecord } from './nodes.js';
import { countSubtree } from './quotas.js';
import { NO_DATA } from './row-store.js';
import type { TreeState } from './tables.js';

export interface PageLimits {
  readonly limit: number;
  /** Maximum total size of data and paths in a page. The first node is always included. */
  readonly bytesMax: number;
}

export type ChildrenRequest = PageLimits & { readonly withData: boolean } & (
    | {
        readonly order?: 'name';
        /** The last name of the previous page. */
        readonly after?: string | undefined;
      }
    | { readonly order: 'creation'; readonly after?: Creation | undefined }
  );

export interface SubtreeRequest extends PageLimits {
  /** The last path of the previous page. The walk resumes after it, in `comparePaths` order. */
  readonly after?: string | undefined;
  /** If false, only paths and stats are returned. */
  readonly withData?: boolean;
}

/**
 * The client whose permissions a listing is checked against. As in ZooKeeper, listing requires READ
 * on the parent, which reveals each child's name and stat. A child's data and descendants require
 * READ on that child.
 */
export interface Reader {
  readonly identities: readonly string[];
}

export interface NodePage {
  readonly nodes: TreeNode[];
  readonly more: boolean;
}

export function nodeOf(node: NodeRecord, state: TreeState, withData = true): TreeNode {
  const data = withData ? node.data : NO_DATA;
  const override = state.overrides.get(node.path);
  const plain = { path: node.path, data, stat: node.stat };
  return override === undefined ? plain : { ...plain, override };
}

export function mayRead(node: NodeRecord, reader: Reader | undefined): boolean {
  return reader === undefined || allows(node.access, READ, reader.identities);
}

/** Returns a page of a node's children, or undefined if the node does not exist. */
export function readChildren(
  state: TreeState,
  path: string,
  request: ChildrenRequest & Partial<Reader>,
): NodePage | 'denied' | undefined {
  const parent = state.nodes.get(path);
  if (parent === undefined) return undefined;
  const reader = readerOf(request, path, state);
  if (!mayRead(parent, reader)) return 'denied';
  const page = new PageBuilder(state, request, reader);
  const next =
    request.order === 'creation'
      ? inCreation(parent, request.after)
      : inName(parent, request.after);
  return page.fill(next);
}

/**
 * Returns a page of the node and its descendants, parents first. The page is empty if the node does
 * not exist.
 */
export function readSubtree(
  state: TreeState,
  path: string,
  request: SubtreeRequest & Partial<Reader>,
): NodePage | 'denied' {
  const top = state.nodes.get(path);
  if (top === undefined) return { nodes: [], more: false };
  const reader = readerOf(request, path, state);
  if (!mayRead(top, reader)) return 'denied';
  const page = new PageBuilder(state, { withData: true, ...request }, reader);
  const walk = new Walk(top, request.after, reader);
  return page.fill(() => walk.next());
}

/**
 * Counts the descendants of a node that the client may see. If no ACL can hide anything, it reuses
 * existing counts instead of walking the subtree.
 */
export function countBelow(
  state: TreeState,
  path: string,
  reader: Reader,
): number | 'tooLarge' | undefined {
  const top = state.nodes.get(path);
  if (top === undefined) return undefined;
  const isOpen = state.access.size === 0 || state.rights.isAdmin(reader.identities, path);
  if (isOpen && top.parent === undefined) return state.nodes.countIn(path) - 1;
  const count = isOpen
    ? countSubtree(top, state.quotas)
    : countSubtree(top, undefined, (node) => mayRead(node, reader));
  return count === undefined ? 'tooLarge' : count.nodes - 1;
}

/**
 * Returns the principal to check ACLs against, or undefined if ACLs do not apply (an internal read
 * or an admin).
 */
function readerOf(
  { identities }: Partial<Reader>,
  path: string,
  { rights }: TreeState,
): Reader | undefined {
  return identities === undefined || rights.isAdmin(identities, path) ? undefined : { identities };
}

export interface ServicesRequest {
  /** The root of the namespace. Defaults to the default namespace. */
  readonly root?: string;
  /** The last service name of the previous page. */
  readonly after?: string;
  readonly limit: number;
  /** Filter for the services to return. Services for which it returns false are skipped. */
  readonly isShown?: (service: string) => boolean;
}

export function readServices(state: TreeState, request: ServicesRequest) {
  const services: { name: string; count: number; expected: number }[] = [];
  const top = state.nodes.get(fullPath(request.root ?? ROOT, SERVICES_ROOT));
  const next = top === undefined ? () => undefined : inName(top, request.after);
  for (let node = next(); node !== undefined; node = next()) {
    const name = nameOf(node.path);
    if (request.isShown?.(name) === false) continue;
    if (services.length >= Math.max(1, request.limit)) return { services, more: true };
    services.push({ name, count: node.childCount, expected: expectedAt(node) });
  }
  return { services, more: false };
}

/**
 * Returns the expected instance count from a service's settings, or 0 if unset. Most services have
 * no settings and skip the decoding.
 */
function expectedAt(node: NodeRecord): number {
  return node.dataLength === 0 ? 0 : expectedOf(decodeSettings(node.data)?.fields ?? {});
}

class PageBuilder {
  readonly #nodes: TreeNode[] = [];
  readonly #state: TreeState;
  readonly #limits: PageLimits & { readonly withData: boolean };
  readonly #reader: Reader | undefined;
  #bytes = 0;

  constructor(
    state: TreeState,
    limits: PageLimits & { readonly withData: boolean },
    reader: Reader | undefined,
  ) {
    this.#state = state;
    this.#limits = limits;
    this.#reader = reader;
  }

  fill(next: Next): NodePage {
    for (let node = next(); node !== undefined; node = next())
      if (!this.#add(node)) return { nodes: this.#nodes, more: true };
    return { nodes: this.#nodes, more: false };
  }

  /** Adds a node to the page. Returns false without adding it if the page is full. */
  #add(node: NodeRecord): boolean {
    const withData = this.#limits.withData && mayRead(node, this.#reader);
    const bytes = node.path.length + (withData ? node.dataLength : 0);
    if (this.#nodes.length > 0 && this.#isFull(bytes)) return false;
    this.#bytes += bytes;
    this.#nodes.push(nodeOf(node, this.#state, withData));
    return true;
  }

  #isFull(more: number): boolean {
    return this.#nodes.length >= this.#limits.limit || this.#bytes + more > this.#limits.bytesMax;
  }
}

type Next = () => NodeRecord | undefined;

function inName(parent: NodeRecord, after: string | undefined): Next {
  const from = after === undefined ? '' : childPath(parent.path, after);
  const cursor = parent.children?.cursor(from);
  return () => {
    const node = cursor?.next();
    return node !== undefined && node.path === from ? cursor?.next() : node;
  };
}

function inCreation(parent: NodeRecord, after: Creation | undefined): Next {
  const order = parent.children?.byCreation() ?? [];
  let at = after === undefined ? 0 : countBefore(order, (node) => byCreation(node, after) <= 0);
  return () => order[at++];
}

/**
 * Iterative depth-first walk with one cursor per level. It does not descend into nodes that the
 * client may not read.
 */
class Walk {
  readonly #levels: ChildCursor<NodeRecord>[] = [];
  #first: NodeRecord | undefined;

  readonly #reader: Reader | undefined;

  constructor(top: NodeRecord, after: string | undefined, reader: Reader | undefined) {
    this.#reader = reader;
    if (after === undefined || comparePaths(after, top.path) < 0) this.#first = top;
    else if (isWithin(after, top.path)) this.#seek(top, after);
  }

  next(): NodeRecord | undefined {
    const first = this.#first;
    if (first !== undefined) {
      this.#first = undefined;
      return this.#descend(first);
    }
    for (let level = this.#levels.at(-1); level !== undefined; level = this.#levels.at(-1)) {
      const node = level.next();
      if (node !== undefined) return this.#descend(node);
      this.#levels.pop();
    }
    return undefined;
  }

  #descend(node: NodeRecord): NodeRecord {
    if (node.children !== undefined && mayRead(node, this.#reader)) {
      this.#levels.push(node.children.cursor());
    }
    return node;
  }

  /**
   * Positions the walk after the path `after`, which need not exist any more, by opening a cursor
   * on each level that leads to it.
   */
  #seek(top: NodeRecord, after: string): void {
    let node: NodeRecord | undefined = top;
    while (node?.children !== undefined && mayRead(node, this.#reader)) {
      if (node.path === after) {
        this.#levels.push(node.children.cursor());
        return;
      }
      const towards: string = ancestorBelow(node.path, after);
      const cursor: ChildCursor<NodeRecord> = node.children.cursor(towards);
      const child = cursor.next();
      const isOnWay: boolean = child?.path === towards;
      this.#levels.push(isOnWay ? cursor : node.children.cursor(towards));
      node = isOnWay ? child : undefined;
    }
  }
}

/**
 * Returns the child of `parent` that is `path` or one of its ancestors. `path` must be a descendant
 * of `parent`.
 */
function ancestorBelow(parent: string, path: string): string {
  const start = parent === '/' ? 1 : parent.length + 1;
  const slash = path.indexOf('/', start);
  return slash < 0 ? path : path.slice(0, slash);
}
