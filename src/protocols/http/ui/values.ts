/**
 * Builds the web UI's view of a tree node: its value, author, value history and children, and
 * search below it.
 */
import { isUtf8 } from 'node:buffer';
import { SERVICES_ROOT } from '../../../codec/instance.js';
import type { NodeVersion } from '../../../model/audit-records.js';
import { invalid } from '../../../model/errors.js';
import { PAGE_ROWS_MAX, PAGE_VALUE_BYTES_MAX, PAGE_WALK_MAX } from '../../../model/limits.js';
import type { TreeNode } from '../../../model/node.js';
import { nameOf, pathProblem, ROOT } from '../../../model/path.js';
import type { ValuesView, ValueVersion } from '../../../model/ui-views.js';
import { onlyHere } from '../auth.js';
import type { Sight } from './data-source.js';
import type { Query } from './query.js';
import { mayDo } from './view-metadata.js';

type Shown = Omit<ValuesView, 'frame'>;
type Found = Pick<Shown, 'children' | 'hasMore'>;

export async function valuesView(sight: Sight, query: Query): Promise<Shown> {
  const { path = ROOT, find = '', after = '' } = query;
  const problem = pathProblem(path);
  if (problem !== undefined) throw invalid(problem);
  const { accessMode } = sight.service.status();
  if (accessMode !== 'enforce' && !sight.looker.isHere) throw onlyHere('returns node values');
  const [value, past, below] = await Promise.all([
    valueAt(sight, path),
    sight.glimpse({ type: 'history', path }, 'history'),
    find === '' ? childrenOf(sight, path, after) : search(sight, path, find),
  ]);
  const history = (past?.values ?? []).map(versionOf);
  const [last] = history;
  const author = last?.revision === value?.revision ? last : undefined;
  const { who = '', why = '' } = author ?? {};
  return { path, ...(value && { value: { ...value, who, why } }), history, ...below };
}

type Value = Omit<NonNullable<ValuesView['value']>, 'who' | 'why'>;

async function valueAt(sight: Sight, path: string): Promise<Value | undefined> {
  const found = await sight.glimpse({ type: 'get', path }, 'node');
  const stat = found?.node?.stat ?? (await sight.glimpse({ type: 'stat', path }, 'stat'))?.stat;
  if (stat === undefined) return undefined;
  const { version, modifyRevision: revision, modifyTime: time, dataLength: bytes, kind } = stat;
  const text = textOf(found?.node);
  return {
    version,
    revision,
    time,
    bytes,
    kind,
    mayRead: found !== undefined,
    mayWrite: mayDo(sight, 'write', path),
    ...(text !== undefined && { text }),
  };
}

/** Returns the node's value as text, or undefined if it is not UTF-8 or is too large for a view. */
function textOf(node: TreeNode | undefined): string | undefined {
  if (node === undefined || node.data.length > PAGE_VALUE_BYTES_MAX || !isUtf8(node.data))
    return undefined;
  return Buffer.from(node.data).toString('utf8');
}

function versionOf({ revision, version, time, actor, reason, data }: NodeVersion): ValueVersion {
  return { revision, version, time, who: actor, why: reason, bytes: data.length };
}

async function childrenOf(sight: Sight, path: string, after: string): Promise<Found> {
  const page = { after: after === '' ? '' : nameOf(after), limit: PAGE_ROWS_MAX, withData: false };
  const found = await sight.glimpse({ type: 'list', path, ...page }, 'nodes');
  const nodes = (found?.nodes ?? []).filter((node) => !isRoll(node.path));
  return { children: nodes.map(rowOf), hasMore: found?.more ?? false };
}

/**
 * Returns whether the path is the root of the catalog, which the tree view hides because services
 * have their own view.
 */
function isRoll(path: string): boolean {
  return path === SERVICES_ROOT;
}

function rowOf({ path, stat }: TreeNode): Found['children'][number] {
  return { path, children: stat.childCount, bytes: stat.dataLength };
}

/** Searches nodes by path. Under any path other than the root, it also searches their values. */
export async function search(sight: Sight, path: string, find: string): Promise<Found> {
  return sight.lately(`search ${JSON.stringify([path, find])}`, async () => {
    const text = find.toLowerCase();
    const withData = path !== ROOT;
    const children: Found['children'][number][] = [];
    let left = PAGE_WALK_MAX;
    for (const top of path === ROOT ? await topsOf(sight) : [path]) {
      for (let after = ''; ; ) {
        const asked = { type: 'subtree', path: top, after, limit: 0, withData } as const;
        const found = await sight.glimpse(asked, 'nodes');
        const nodes = found?.nodes ?? [];
        const fitting = nodes.filter((node) => isFound(node, text, withData));
        children.push(...fitting.map(rowOf));
        left -= nodes.length;
        if (children.length > PAGE_ROWS_MAX || left <= 0)
          return { children: children.slice(0, PAGE_ROWS_MAX), hasMore: true };
        if (found?.more !== true) break;
        after = nodes.at(-1)!.path;
      }
    }
    return { children, hasMore: false };
  });
}

async function topsOf(sight: Sight): Promise<readonly string[]> {
  const page = { after: '', limit: 0, withData: false };
  const found = await sight.glimpse({ type: 'list', path: ROOT, ...page }, 'nodes');
  return (found?.nodes ?? []).map(({ path }) => path).filter((path) => !isRoll(path));
}

function isFound({ path, data }: TreeNode, text: string, withData: boolean): boolean {
  if (path.toLowerCase().includes(text)) return true;
  return withData && isUtf8(data) && Buffer.from(data).toString().toLowerCase().includes(text);
}
