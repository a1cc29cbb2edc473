/**
 * Builds the metadata sent with every web UI view: the user, the member serving it, and the user's
 * permissions.
 */

import { hash } from 'node:crypto';
import { SERVICES_ROOT } from '../../../common/codec/instance.js';
import { findActorIdentity } from '../../../common/model/access.js';
import {
  DEFAULT_NAMESPACE,
  qualifyPath,
  resolveNamespaceRoot,
  toNamespaceName,
} from '../../../common/model/namespace.js';
import type { ViewMetadata } from '../../../common/model/ui-views.js';
import { getLeaderlessSince } from './cluster-view.js';
import type { ViewDataSource } from './data-source.js';

/** Builds a view's metadata. `subject` is the path of the node that the view shows. */
export function buildViewMetadata(source: ViewDataSource, subject: string): ViewMetadata {
  const { service, time } = source;
  const { cluster, clusterEpoch, self, accessMode } = service.status();
  const { identities } = source.viewer.principal;
  const otherMembers = service
    .members()
    .map(({ status }) => status)
    .filter(({ name, httpAddress }) => name !== self.name && httpAddress !== '');
  const root = resolveNamespaceRoot(source.viewer.principal);
  const grants = accessMode === 'enforce' ? service.access.listGrants(identities, root) : [];
  const hidesServices = accessMode === 'enforce' && !isAllowed(source, 'read', SERVICES_ROOT);
  return {
    cluster,
    clusterId: clusterEpoch.clusterId,
    namespace: toNamespaceName(root) || DEFAULT_NAMESPACE,
    member: self.name,
    version: self.version,
    // Link to the other members with protocol-relative URLs, so that the links use TLS only if the
    // current page does.
    others: otherMembers.map(({ name, httpAddress }) => ({ name, url: `//${httpAddress}/ui/` })),
    time,
    revision: self.appliedIndex,
    leaderlessSince: getLeaderlessSince(source),
    actor: findActorIdentity(identities) ?? '',
    roles: [...new Set(grants.map(({ role }) => role))].sort(),
    grantsHash: hash('sha256', JSON.stringify(grants), 'base64url').slice(0, 12),
    may: {
      operate: isAllowed(source, 'operate', subject),
      write: isAllowed(source, 'write', subject),
      readValues: accessMode === 'enforce' || source.viewer.isLocalClient,
    },
    ...(hidesServices && { hidesServices }),
    isOpen: accessMode !== 'enforce',
  };
}

/**
 * Returns whether the user may perform an action on a path. Until access rules are enforced, users
 * on the member's own machine may do everything and others may only read.
 */
export function isAllowed(
  { service, viewer }: ViewDataSource,
  verb: 'read' | 'write' | 'operate',
  path: string,
): boolean {
  const { principal, isLocalClient } = viewer;
  if (service.status().accessMode !== 'enforce') return isLocalClient;
  return (
    service.access.checkAccess(
      principal.identities,
      verb,
      qualifyPath(resolveNamespaceRoot(principal), path),
    ) === undefined
  );
}
