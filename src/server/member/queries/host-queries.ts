/** The queries of `api/host-operations.ts`. */
import { SERVICES_ROOT, servicePath } from '../../../common/codec/instance.js';
import type { DrainTarget } from '../../../common/model/hosts.js';
import { qualifyPath } from '../../../common/model/namespace.js';
import type { HostsQuery } from '../../state/hosts/host-listing.js';
import type { Tree } from '../../state/state-machine.js';
import type { QueryResult } from '../read-query-types.js';
import { type Client, toDryRunSender } from './managed-queries.js';

/** A client that may read only some services, and operate none, sees only the hosts of those. */
export function listHosts(
  tree: Tree,
  query: HostsQuery,
  { identities, root }: Client,
): QueryResult {
  const seesAllHosts =
    tree.canRead(qualifyPath(root, SERVICES_ROOT), identities) ||
    tree.rbac.listServices(identities, 'operate', root).length > 0;
  const isVisible = (path: string) => tree.canDiscover(path, identities);
  const isServiceVisible = (service: string) =>
    tree.canRead(qualifyPath(root, servicePath(service)), identities);
  return {
    type: 'hosts',
    ...tree.hosts({ ...query, root, seesAllHosts, isVisible, isServiceVisible }),
  };
}

export function previewDrain(tree: Tree, target: DrainTarget, client: Client): QueryResult {
  const sender = toDryRunSender({ kind: 'drainHost' }, client);
  return { type: 'drainPreview', preview: tree.previewDrain(target, sender) };
}
