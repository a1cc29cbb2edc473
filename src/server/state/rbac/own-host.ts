/**
 * The exception to the rule that `*` excludes `_hosts`: an agent that may register all services may
 * write the checks of the host that it has announced.
 */
import { findAuthenticatedIdentity } from '../../../common/admission/fair-share.js';
import { decodeLocation, SERVICES_ROOT } from '../../../common/codec/instance.js';
import { extractNamespaceRoot, qualifyPath } from '../../../common/model/namespace.js';
import { lastPathSegment } from '../../../common/model/path.js';
import { isHostEntryPath } from '../annotations/host-checks.js';
import type { NodeRecord } from '../node-table.js';
import type { TreeState } from '../state-tables.js';

/** Returns whether the node is an entry of `_hosts` that the identities may write as its agent. */
export function isOwnHostEntry(
  { hosts, rbac }: Pick<TreeState, 'hosts' | 'rbac'>,
  identities: readonly string[],
  { path, data }: Pick<NodeRecord, 'path' | 'data'>,
): boolean {
  if (!isHostEntryPath(path)) return false;
  const root = extractNamespaceRoot(path);
  const row = hosts.get(root, decodeLocation(data)?.host ?? '');
  // The ID must name the host too, as by `toCatalogId`, or it could be one that another host needs.
  const hostInId = lastPathSegment(path).split('@').slice(1).join('@');
  return (
    row !== undefined &&
    row === hosts.get(root, hostInId) &&
    row.agents.length > 0 &&
    findAuthenticatedIdentity(row.identities) === findAuthenticatedIdentity(identities) &&
    rbac.isAllowed(identities, 'register', qualifyPath(root, SERVICES_ROOT))
  );
}
