/** Builds the web UI's view of a tree node: its value, author, value history and children. */
import { isUtf8 } from 'node:buffer';
import { explainValueLoss } from '../../../common/catalog/value-retention.js';
import { SERVICES_ROOT } from '../../../common/codec/instance.js';
import { describeHeldLock } from '../../../common/format/held-locks.js';
import type { NodeVersion } from '../../../common/model/audit-records.js';
import { invalidArgument } from '../../../common/model/errors.js';
import { asRevision } from '../../../common/model/id-types.js';
import type { TreeNode } from '../../../common/model/node.js';
import { lastPathSegment, parentPath, ROOT, validatePath } from '../../../common/model/path.js';
import type {
  DeleteImpact,
  SubtreeSummary,
  TreeView,
  ValueVersion,
} from '../../../common/model/ui-views.js';
import { localOnlyError } from '../auth.js';
import { findLastChange, listNodesToDelete } from '../conditional-delete.js';
import { UI_ROWS_MAX, UI_VALUE_BYTES_MAX } from '../limits.js';
import type { ViewDataSource } from './data-source.js';
import { parseCount, type Query } from './query-params.js';
import { findQueuePanel, listHeldLocks } from './queue-lookup.js';
import { listGrantedPaths, type NodeListing, search, toChildRow } from './tree-search.js';
import { isAllowed } from './view-metadata.js';

type NodeView = Omit<TreeView, 'frame'>;

export async function buildNodeView(source: ViewDataSource, query: Query): Promise<NodeView> {
  const { path = ROOT, find = '', after = '' } = query;
  const validationError = validatePath(path);
  if (validationError !== undefined) throw invalidArgument(validationError);
  const { accessMode } = source.service.status();
  if (accessMode !== 'enforce' && !source.viewer.isLocalClient)
    throw localOnlyError('returns node values');
  const [{ value, mayRead }, valueHistory, listing, subtree] = await Promise.all([
    readValue(source, path),
    source.readIfAllowed({ type: 'history', path }, 'history'),
    find === '' ? listChildren(source, path, after) : search(source, path, find, after),
    query.subtree === 'true' ? summarizeSubtree(source, path) : undefined,
  ]);
  const history = (valueHistory?.values ?? []).map(toValueVersion);
  const deleted = await listDeleted(source, { path, isAbsent: value === undefined }, query);
  const [latestVersion] = history;
  const author = latestVersion?.revision === value?.revision ? latestVersion : undefined;
  const { actor = '', reason = '' } = author ?? {};
  return {
    path,
    mayRead,
    ...(value && { value: { ...value, actor, reason } }),
    history,
    ...listing,
    grantedPaths: listGrantedPaths(source, path),
    queue: await findQueuePanel(source, path),
    ...(subtree && { subtree }),
    ...(deleted && { deleted }),
  };
}

async function readValue(source: ViewDataSource, path: string) {
  const result = await source.readIfAllowed({ type: 'get', path }, 'node');
  const mayRead = result !== undefined;
  const stat =
    result?.node?.stat ?? (await source.readIfAllowed({ type: 'stat', path }, 'stat'))?.stat;
  if (stat === undefined) return { mayRead };
  const { version, modifyRevision: revision, modifyTime: time, dataLength: bytes, kind } = stat;
  const text = toDisplayText(result?.node);
  const value = {
    version,
    revision,
    time,
    bytes,
    kind,
    children: stat.childCount,
    ...(await assessDelete(source, [{ path, stat }])),
    mayWrite: isAllowed(source, 'write', path),
    ...(text !== undefined && { text }),
  };
  return { mayRead, value };
}

/** Returns the node's value as text, or undefined if it is not UTF-8 or is too large for a view. */
function toDisplayText(node: TreeNode | undefined): string | undefined {
  if (node === undefined || node.data.length > UI_VALUE_BYTES_MAX || !isUtf8(node.data))
    return undefined;
  return Buffer.from(node.data).toString('utf8');
}

function toValueVersion({ data, end, ...write }: NodeVersion): ValueVersion {
  const { revision, version, time, actor, reason } = write;
  return {
    revision,
    version,
    time,
    actor,
    reason,
    bytes: data.length,
    ...(end?.isDeleted && { deletion: { time: end.time, actor: end.actor, reason: end.reason } }),
  };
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
  const nodes = result?.nodes ?? [];
  return {
    // The catalog is hidden, because services have their own view.
    children: nodes.filter((node) => node.path !== SERVICES_ROOT).map(toChildRow),
    ...(result?.more && { next: nodes.at(-1)!.path }),
  };
}

/** Lists the nodes of the deletion that the query names, or else those below an absent node. */
async function listDeleted(
  source: ViewDataSource,
  { path, isAbsent }: { readonly path: string; readonly isAbsent: boolean },
  query: Query,
): Promise<TreeView['deleted']> {
  const deleteRevision = asRevision(parseCount(query.deleted));
  if (deleteRevision === 0 && !isAbsent) return undefined;
  const page = { path: deleteRevision === 0 ? path : ROOT, after: '', limit: UI_ROWS_MAX };
  const result = await source.readIfAllowed(
    { type: 'deletedNodes', ...page, deleteRevision },
    'deletedNodes',
  );
  const nodes = (result?.nodes ?? []).map(({ dataLength: bytes, end, ...node }) => {
    return {
      ...node,
      bytes,
      deletion: { revision: end.revision, time: end.time, actor: end.actor },
    };
  });
  return { nodes, hasMore: result?.more ?? false };
}

/** `nodes` begins with the topmost. The locks below it are read only if it has all descendants. */
async function assessDelete(
  source: ViewDataSource,
  nodes: readonly Pick<TreeNode, 'path' | 'stat'>[],
): Promise<DeleteImpact> {
  const {
    path,
    stat: { childCount },
  } = nodes[0]!;
  const heldLocks = nodes.length > childCount ? await listHeldLocks(source, path) : [];
  const lossReason = explainValueLoss(nodes);
  return {
    values: nodes.filter(({ stat }) => stat.dataLength > 0).length,
    ephemeralNodes: nodes.filter(({ stat }) => stat.kind === 'ephemeral').length,
    heldLocks: heldLocks.map(describeHeldLock),
    ...(lossReason && { lossReason }),
  };
}

const SAMPLE_NAMES_MAX = 10;

async function summarizeSubtree(source: ViewDataSource, path: string): Promise<SubtreeSummary> {
  const nodes = await listNodesToDelete(path, (query) => source.read(query, 'nodes'));
  const children = nodes.filter((node) => parentPath(node.path) === path);
  return {
    nodes: nodes.length,
    children: children.length,
    firstNames: children.slice(0, SAMPLE_NAMES_MAX).map((node) => lastPathSegment(node.path)),
    ...(await assessDelete(source, nodes)),
    revision: findLastChange(nodes),
  };
}
