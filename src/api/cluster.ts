/** API operations on the cluster as a whole: the audit log and namespaces. */
import type * as wire from '../gen/index.js';
import type { ShownAct } from '../model/audit-records.js';
import { asRevision } from '../model/ids.js';
import { PAGE_BYTES_MAX } from '../model/limits.js';
import { DEFAULT_NAMESPACE } from '../model/namespace.js';
import { change, done, type OperationsOf, read } from './operation.js';

/**
 * Maximum size of the text fields in one page of the audit log. The numeric fields add only a few
 * bytes per entry.
 */
const AUDIT_PAGE_BYTES = 2 * PAGE_BYTES_MAX;
/** Maximum number of UTF-8 bytes per UTF-16 code unit. */
export const CHARACTER_BYTES = 3;

/**
 * Methods that a member handles itself, from its local knowledge, instead of through the replicated
 * state.
 */
type OfMember =
  | ('Status' | 'Members' | 'Events' | 'Callers' | 'Calls' | 'SlowRequests' | 'LargestNodes')
  | ('Diagnose' | 'ForwardToMember' | 'ChangeMember' | 'Backup');

export const CLUSTER: OperationsOf<wire.Services['Cluster'], OfMember> = {
  Audit: read(
    'audit',
    ({ before, limit, values }) => {
      return { type: 'audit', before: asRevision(before), limit, withValues: values };
    },
    (found) => {
      const entries = firstBytes(found.entries);
      const more = found.more || entries.length < found.entries.length;
      return { entries, nextBefore: more ? (entries.at(-1)?.revision ?? 0) : 0 };
    },
    ({ before }) => before,
  ),
  Namespaces: read(
    'namespaces',
    () => ({ type: 'namespaces' }),
    ({ namespaces }) => ({
      namespaces: namespaces.map(({ name, limits, ...counts }) => {
        const limited = { maxNodes: limits.nodes, maxBytes: limits.bytes };
        return { name: name || DEFAULT_NAMESPACE, ...counts, ...limited };
      }),
    }),
  ),
  CreateNamespace: change(
    ({ name, actor, reason }) => ({ kind: 'createNamespace', name, actor, reason }),
    done,
  ),
  RemoveNamespace: change(({ name, recursive, actor, reason }) => {
    return { kind: 'removeNamespace', name, recursive, actor, reason };
  }, done),
};

/**
 * Returns the leading entries that fit in one response, at least one. Subjects and reasons can be
 * long.
 */
function firstBytes(entries: readonly ShownAct[]): readonly ShownAct[] {
  let bytes = 0;
  const end = entries.findIndex(({ subject, actor, reason }, i) => {
    bytes += CHARACTER_BYTES * (subject.length + actor.length + reason.length);
    return i > 0 && bytes > AUDIT_PAGE_BYTES;
  });
  return end < 0 ? entries : entries.slice(0, end);
}
