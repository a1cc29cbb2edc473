/** Searches the nodes of a subtree for the web UI, a page at a time. */
import { isUtf8 } from 'node:buffer';
import { isInServicesTree } from '../../../common/codec/instance.js';
import { resolveNamespaceRoot } from '../../../common/model/namespace.js';
import type { TreeNode } from '../../../common/model/node.js';
import { comparePaths, isWithin, lastPathSegment, ROOT } from '../../../common/model/path.js';
import type { TreeView } from '../../../common/model/ui-views.js';
import { UI_ROWS_MAX, UI_SEARCH_NODES_MAX } from '../limits.js';
import type { ViewDataSource } from './data-source.js';

export type NodeListing = Pick<TreeView, 'children' | 'next'>;

export function toChildRow({ path, stat }: TreeNode): NodeListing['children'][number] {
  return { path, children: stat.childCount, bytes: stat.dataLength };
}

/**
 * Returns the topmost paths below `path` that the user's roles may read, in path order. It is empty
 * if they may read `path` itself. The catalog is omitted, because services have their own view.
 */
export function listGrantedPaths({ service, viewer }: ViewDataSource, path: string): string[] {
  if (service.access.mode !== 'enforce') return [];
  const { principal } = viewer;
  const paths = service.access
    .listGrants(principal.identities, resolveNamespaceRoot(principal))
    .filter(({ verb, isPrefix }) => (verb === 'read' || verb === 'admin') && !isPrefix)
    .map((grant) => grant.path);
  if (paths.some((granted) => isWithin(path, granted))) return [];
  return [...new Set(paths)]
    .filter((granted) => isWithin(granted, path) && !isInServicesTree(granted))
    .filter((granted) => !paths.some((other) => other !== granted && isWithin(granted, other)))
    .sort(comparePaths);
}

/**
 * Searches the nodes that follow the path `after`, by path. Under any path other than the root, it
 * also searches their values.
 */
export function search(
  source: ViewDataSource,
  path: string,
  searchText: string,
  after = '',
): Promise<NodeListing> {
  return source.cached(`search ${JSON.stringify([path, searchText, after])}`, async () => {
    const text = searchText.toLowerCase();
    const withData = path !== ROOT;
    const children: NodeListing['children'][number][] = [];
    let scannedCount = 0;
    let lastPath = after;
    for await (const nodes of readPages(source, { path, after, withData }))
      for (const node of nodes) {
        const isMatch = matchesSearch(node, text, withData);
        if (++scannedCount > UI_SEARCH_NODES_MAX || (isMatch && children.length === UI_ROWS_MAX))
          return { children, next: lastPath };
        if (isMatch) children.push(toChildRow(node));
        lastPath = node.path;
      }
    return { children };
  });
}

interface Scan {
  readonly path: string;
  readonly after: string;
  readonly withData: boolean;
}

/** Yields the nodes of a subtree that the user may read, in path order. */
async function* readPages(source: ViewDataSource, { path, after, withData }: Scan) {
  for await (const root of listSearchRoots(source, path)) {
    const isResumed = after !== '' && isWithin(after, root);
    if (!isResumed && comparePaths(root, after) < 0) continue;
    for (let cursor = isResumed ? after : ''; ;) {
      const request = { type: 'subtree', path: root, after: cursor, limit: 0, withData } as const;
      const { nodes = [], more = false } = (await source.readIfAllowed(request, 'nodes')) ?? {};
      yield nodes;
      if (!more) break;
      cursor = nodes.at(-1)!.path;
    }
  }
}

/** Yields the subtrees to search. The root is split up, so that the catalog is not scanned. */
async function* listSearchRoots(source: ViewDataSource, path: string): AsyncGenerator<string> {
  const grantedPaths = listGrantedPaths(source, path);
  if (grantedPaths.length > 0) return yield* grantedPaths;
  if (path !== ROOT) return yield path;
  for (let after = ''; ;) {
    const request = { type: 'list', path, after, limit: 0, withData: false } as const;
    const { nodes = [], more = false } = (await source.readIfAllowed(request, 'nodes')) ?? {};
    yield* nodes.map((node) => node.path).filter((topPath) => !isInServicesTree(topPath));
    if (!more) return;
    after = lastPathSegment(nodes.at(-1)!.path);
  }
}

function matchesSearch({ path, data }: TreeNode, text: string, withData: boolean): boolean {
  if (path.toLowerCase().includes(text)) return true;
  return withData && isUtf8(data) && Buffer.from(data).toString().toLowerCase().includes(text);
}
