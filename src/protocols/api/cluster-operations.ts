/** API operations on the cluster as a whole: the audit log and namespaces. */
import type * as wire from '../../common/gen/index.js';
import type { DisplayedAuditEntry } from '../../common/model/audit-records.js';
import { asRevision } from '../../common/model/id-types.js';
import { PAGE_BYTES_MAX } from '../../common/model/limits.js';
import { DEFAULT_NAMESPACE } from '../../common/model/namespace.js';
import { type OperationsOf, readOperation, revisionResponse, writeOperation } from './operation.js';

/**
 * Maximum size of the text fields in one page of the audit log. The numeric fields add only a few
 * bytes per entry.
 */
const AUDIT_PAGE_BYTES = 2 * PAGE_BYTES_MAX;
/** Maximum number of UTF-8 bytes per UTF-16 code unit. */
export const UTF8_BYTES_PER_CHAR_MAX = 3;

/**
 * Methods that a member handles itself, from its local knowledge, instead of through the replicated
 * state.
 */
type MemberLocalMethod =
  | ('Status' | 'Members' | 'Events' | 'Subscribers' | 'Traffic' | 'SlowRequests' | 'LargestNodes')
  | ('ActiveRequests' | 'Diagnose' | 'ForwardToMember' | 'ChangeMember' | 'Backup');

export const CLUSTER_OPERATIONS: OperationsOf<wire.Services['Cluster'], MemberLocalMethod> = {
  Audit: readOperation(
    'audit',
    ({ before, limit, values }) => {
      return { type: 'audit', before: asRevision(before), limit, withValues: values };
    },
    (result) => {
      const entries = truncateToPageSize(result.entries);
      const more = result.more || entries.length < result.entries.length;
      return {
        entries: entries.map(({ path: _, ...entry }) => entry),
        nextBefore: more ? (entries.at(-1)?.revision ?? 0) : 0,
      };
    },
    ({ before }) => before,
  ),
  Namespaces: readOperation(
    'namespaces',
    () => ({ type: 'namespaces' }),
    ({ namespaces }) => ({
      namespaces: namespaces.map(({ name, limits, ...counts }) => {
        const limitFields = { maxNodes: limits.nodes, maxBytes: limits.bytes };
        return { name: name || DEFAULT_NAMESPACE, ...counts, ...limitFields };
      }),
    }),
  ),
  CreateNamespace: writeOperation(
    ({ name, actor, reason }) => ({ kind: 'createNamespace', name, actor, reason }),
    revisionResponse,
  ),
  RemoveNamespace: writeOperation(({ name, recursive, actor, reason }) => {
    return { kind: 'removeNamespace', name, recursive, actor, reason };
  }, revisionResponse),
};

/**
 * Returns as many audit log entries as fit in one response, and at least one. Entries are limited
 * by size because their subjects and reasons can be long.
 */
function truncateToPageSize(
  entries: readonly DisplayedAuditEntry[],
): readonly DisplayedAuditEntry[] {
  let bytes = 0;
  const firstExcludedIndex = entries.findIndex(({ subject, actor, reason, changes = '' }, i) => {
    bytes +=
      UTF8_BYTES_PER_CHAR_MAX * (subject.length + actor.length + reason.length + changes.length);
    return i > 0 && bytes > AUDIT_PAGE_BYTES;
  });
  return firstExcludedIndex < 0 ? entries : entries.slice(0, firstExcludedIndex);
}
