/**
 * Builds the web UI's view of a tree node: its value, author, value history and children. Also
 * implements search within the node's subtree.
 */
import { isUtf8 } from 'node:buffer';
import { SERVICES_ROOT } from '../../../common/codec/instance.js';
import type { NodeVersion } from '../../../common/model/audit-records.js';
import { invalidArgument } from '../../../common/model/errors.js';
import type { TreeNode } from '../../../common/model/node.js';
import { lastPathSegment, ROOT, validatePath } from '../../../common/model/path.js';
import type { TreeView, ValueVersion } from '../../../common/model/ui-views.js';
import { localOnlyError } from '../auth.js';
import { UI_ROWS_MAX, UI_SEARCH_NODES_MAX, UI_VALUE_BYTES_MAX } from '../limits.js';
import type { ViewDataSource } from './data-source.js';
import type { Query } from './query-params.js';
import { isAllowed } from './view-metadata.js';

type NodeView = Omit<TreeView, 'frame'>;
type NodeListing = Pick<NodeView, 'children' | 'hasMore'>;

export async function buildNodeView(source: ViewDataSource, query: Query): Promise<NodeView> {
  const { path = ROOT, find = '', after = '' } = query;
  const validationError = validatePath(path);
  if (validationError !== undefined) throw invalidArgument(validationError);
  const { accessMode } = source.service.status();
  if (accessMode !== 'enforce' && !source.viewer.isLocalClient)
    throw localOnlyError('returns node values');
  const [value, valueHistory, listing] = await Promise.all([
    readValue(source, path),
    source.readIfAllowed({ type: 'history', path }, 'history'),
    find === '' ? listChildren(source, path, after) : search(source, path, find),
  ]);
  const history = (valueHistory?.values ?? []).map(toValueVersion);
  const [latestVersion] = history;
  const author = latestVersion?.revision === value?.revision ? latestVersion : undefined;
  const { actor = '', reason = '' } = author ?? {};
  return { path, ...(value && { value: { ...value, actor, reason } }), history, ...listing };
}

type Value = Omit<NonNullable<TreeView['value']>, 'actor' | 'reason'>;

async function readValue(source: ViewDataSource, path: string): Promise<Value | undefined> {
  const result = await source.readIfAllowed({ type: 'get', path }, 'node');
  const stat =
    result?.node?.stat ?? (await source.readIfAllowed({ type: 'stat', path }, 'stat'))?.stat;
  if (stat === undefined) return undefined;
  const { version, modifyRevision: revision, modifyTime: time, dataLength: bytes, kind } = stat;
  const text = toDisplayText(result?.node);
  return {
    version,
    revision,
    time,
    bytes,
    kind,
    mayRead: result !== undefined,
    mayWrite: isAllowed(source, 'write', path),
    ...(text !== undefined && { text }),
  };
}

/** Returns the node's value as text, or undefined if it is not UTF-8 or is too large for a view. */
function toDisplayText(node: TreeNode | undefined): string | undefined {
  if (node === undefined || node.data.length > UI_VALUE_BYTES_MAX || !isUtf8(node.data))
    return undefined;
  return Buffer.from(node.data).toString('utf8');
}

function toValueVersion({
  revision,
  version,
  time,
  actor,
  reason,
  data,
}: NodeVersion): ValueVersion {
  return { revision, version, time, actor, reason, bytes: data.length };
}

async function listChildren(
  source: ViewDataSource,
  path: string,
  pageCursor: string,
): Promise<NodeListing> {
  const page = {
    after: pageCursor === '' ? '' : lastPathSegment(pageCursor),
    limit: UI_ROWS_MAX,
    withData: false,
  };
  const result = await source.readIfAllowed({ type: 'list', path, ...page }, 'nodes');
  const nodes = (result?.nodes ?? []).filter((node) => !isCatalogRoot(node.path));
  return { children: nodes.map(toChildRow), hasMore: result?.more ?? false };
}

/**
 * Returns whether the path is the root of the catalog, which the tree view hides because services
 * have their own view.
 */
function isCatalogRoot(path: string): boolean {
  return path === SERVICES_ROOT;
}

function toChildRow({ path, stat }: TreeNode): NodeListing['children'][number] {
  return { path, children: stat.childCount, bytes: stat.dataLength };
}

/** Searches nodes by path. Under any path other than the root, it also searches their values. */
export async function search(
  source: ViewDataSource,
  path: string,
  searchText: string,
): Promise<NodeListing> {
  return source.cached(`search ${JSON.stringify([path, searchText])}`, async () => {
    const text = searchText.toLowerCase();
    const withData = path !== ROOT;
    const children: NodeListing['children'][number][] = [];
    let remainingNodeBudget = UI_SEARCH_NODES_MAX;
    for (const root of path === ROOT ? await listTopLevelPaths(source) : [path]) {
      for (let pageCursor = ''; ; ) {
        const request = {
          type: 'subtree',
          path: root,
          after: pageCursor,
          limit: 0,
          withData,
        } as const;
        const result = await source.readIfAllowed(request, 'nodes');
        const nodes = result?.nodes ?? [];
        const matches = nodes.filter((node) => matchesSearch(node, text, withData));
        children.push(...matches.map(toChildRow));
        remainingNodeBudget -= nodes.length;
        if (children.length > UI_ROWS_MAX || remainingNodeBudget <= 0)
          return { children: children.slice(0, UI_ROWS_MAX), hasMore: true };
        if (result?.more !== true) break;
        pageCursor = nodes.at(-1)!.path;
      }
    }
    return { children, hasMore: false };
  });
}

async function listTopLevelPaths(source: ViewDataSource): Promise<readonly string[]> {
  const page = { after: '', limit: 0, withData: false };
  const result = await source.readIfAllowed({ type: 'list', path: ROOT, ...page }, 'nodes');
  return (result?.nodes ?? []).map(({ path }) => path).filter((path) => !isCatalogRoot(path));
}

function matchesSearch({ path, data }: TreeNode, text: string, withData: boolean): boolean {
  if (path.toLowerCase().includes(text)) return true;
  return withData && isUtf8(data) && Buffer.from(data).toString().toLowerCase().includes(text);
}
