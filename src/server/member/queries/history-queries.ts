/** The queries for the audit log and for the deleted nodes in the value history. */
import { servicePath } from '../../../common/codec/instance.js';
import {
  type AuditEntry,
  type DisplayedAuditEntry,
  isValueAction,
} from '../../../common/model/audit-records.js';
import { NO_INDEX, type Revision } from '../../../common/model/id-types.js';
import {
  extractNamespaceRoot,
  qualifyPath,
  toClientName,
  toClientPath,
} from '../../../common/model/namespace.js';
import { ROOT } from '../../../common/model/path.js';
import type { Tree } from '../../state/state-machine.js';
import type { ChangesPage } from '../../state/value-history.js';
import type { QueryResult } from '../read-query-types.js';
import { pageLimit, type QueryContext, type QueryOfType } from './query-context.js';

export function listDeletedNodes(
  tree: Tree,
  { path, after, limit, deleteRevision }: QueryOfType<'deletedNodes'>,
  { root, identities }: QueryContext,
): QueryResult {
  const { nodes, more } = tree.listDeletedNodes({
    path: qualifyPath(root, path),
    after: after && qualifyPath(root, after),
    limit: pageLimit(limit),
    deleteRevision,
    identities,
  });
  const relativeNodes = nodes.map((node) => ({ ...node, path: toClientPath(node.path) }));
  return { type: 'deletedNodes', nodes: relativeNodes, more };
}

/**
 * Returns a predicate that excludes records from an earlier, deleted namespace with the same name.
 */
export function belongsToCurrentNamespace(
  tree: Tree,
  root: string,
): (record: { readonly revision: Revision }) => boolean {
  const namespaceCreateRevision = tree.stat(root)?.createRevision ?? NO_INDEX;
  return ({ revision }) => revision > namespaceCreateRevision;
}

/**
 * Lists audit entries. With `withValues`, it includes the changes to nodes that the client may read,
 * or could read if they still existed: those in the audit log, and those in the value history.
 */
export function listAuditEntries(
  tree: Tree,
  { before, limit, withValues }: QueryOfType<'audit'>,
  { root, identities }: QueryContext,
): QueryResult {
  const request = { before, limit: pageLimit(limit) };
  const isCurrent = root === ROOT ? () => true : belongsToCurrentNamespace(tree, root);
  const isReadable = (path: string) =>
    extractNamespaceRoot(path) === root && tree.canRead(path, identities);
  const isVisible = (entry: AuditEntry) =>
    extractNamespaceRoot(entry.subject) === root &&
    isCurrent(entry) &&
    (!isValueAction(entry.action) || (withValues && isReadable(entry.subject)));
  const auditPage = tree.audit({ ...request, isVisible });
  const { entries, more } = withValues
    ? mergeNewestFirst(
        [auditPage, tree.changes({ ...request, isVisible: isReadable })],
        request.limit,
      )
    : auditPage;
  const displayedEntries = entries.map((entry) =>
    isValueAction(entry.action) ? toNodeEntry(entry) : toActionEntry(entry, isReadable),
  );
  return { type: 'audit', entries: displayedEntries, more };
}

function toNodeEntry({ otherNodes = 0, ...entry }: AuditEntry): DisplayedAuditEntry {
  const path = toClientPath(entry.subject);
  return { ...entry, path, subject: otherNodes === 0 ? path : `${path} and ${otherNodes} more` };
}

/** Audit actions whose subject is a path rather than a name. */
const PATH_ACTIONS: ReadonlySet<AuditEntry['action']> = new Set(['quota', 'forget']);

function toActionEntry(
  { changes, ...entry }: AuditEntry,
  isReadable: (path: string) => boolean,
): DisplayedAuditEntry {
  const toRelative = PATH_ACTIONS.has(entry.action) ? toClientPath : toClientName;
  const showsChanges = changes && isReadable(servicePath(entry.subject));
  return { ...entry, subject: toRelative(entry.subject), ...(showsChanges && { changes }) };
}

/**
 * Merges pages into one of at most `limit` entries, newest first. Of the entries for one revision,
 * it keeps that of the first page.
 */
function mergeNewestFirst(pages: readonly ChangesPage[], limit: number): ChangesPage {
  // Stop where a truncated page ends: its next entries may be newer than the remaining entries of
  // the other page.
  const pageEndRevisions = pages.map(({ entries, more }) => (more ? entries.at(-1)!.revision : 0));
  const cutoffRevision = Math.max(...pageEndRevisions);
  const mergedEntries = pages
    .flatMap(({ entries }) => entries)
    .sort((a, b) => b.revision - a.revision)
    .filter(({ revision }, i, sorted) => revision !== sorted[i - 1]?.revision);
  const entries = mergedEntries
    .filter(({ revision }) => revision >= cutoffRevision)
    .slice(0, limit);
  return { entries, more: entries.length < mergedEntries.length || cutoffRevision > 0 };
}
