/** The operations on the cluster as a whole: what operators did, and namespaces. */
import type * as wire from '../gen/index.js';
import type { ShownAct } from '../model/audit-records.js';
import { asRevision } from '../model/ids.js';
import { PAGE_BYTES_MAX } from '../model/limits.js';
import { DEFAULT_NAMESPACE } from '../model/namespace.js';
import { change, done, type OperationsOf, read } from './operation.js';

/** Of texts; the numbers beside them are a few bytes each. */
const AUDIT_PAGE_BYTES = 2 * PAGE_BYTES_MAX;
/** Of a UTF-16 code unit as UTF-8, at most. */
export const CHARACTER_BYTES = 3;

/** Answered by one member alone, with what it knows. */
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

/** As many as receivers take in one message, at least one: subjects and words are long if one likes. */
function firstBytes(entries: readonly ShownAct[]): readonly ShownAct[] {
  let bytes = 0;
  const end = entries.findIndex(({ subject, actor, reason }, i) => {
    bytes += CHARACTER_BYTES * (subject.length + actor.length + reason.length);
    return i > 0 && bytes > AUDIT_PAGE_BYTES;
  });
  return end < 0 ? entries : entries.slice(0, end);
}
