/** The grants of the built-in roles at each cluster version. */
import { BUILT_IN_ROLES, isBuiltInRole, serviceOfRole } from './access.js';
import { SERVICE_GROUPS_VERSION } from './cluster-version.js';

/**
 * Lists the parents below which a service may read and write the subtree with its name. `/kv` itself
 * cannot be one, because a service named `config` would get the keys of all others.
 */
function listServiceParents(clusterVersion: number): readonly string[] {
  const parents = ['/config', '/kv/config', '/locks', '/elections'];
  if (clusterVersion < SERVICE_GROUPS_VERSION) return parents;
  return [...parents, '/groups', '/kv/service', '/kv/locks'];
}

/**
 * The grants of a built-in role; undefined if `role` is not one. They depend on the cluster version,
 * because members of two builds must authorize a command alike.
 */
export function builtInGrants(role: string, clusterVersion: number): readonly string[] | undefined {
  const service = serviceOfRole(role);
  if (service === undefined) return isBuiltInRole(role) ? BUILT_IN_ROLES[role] : undefined;
  const paths = listServiceParents(clusterVersion).map((parent) => `${parent}/${service}`);
  return [
    `register ${service}`,
    'read *',
    'report *',
    ...paths.flatMap((path) => [`read ${path}`, `write ${path}`]),
  ];
}
