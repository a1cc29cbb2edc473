/**
 * What the agent of a host may affect. The cluster cannot verify a host's name or address, so they
 * count only within the agent's own permissions.
 */
import type { HostRow } from '../../../common/codec/host-row.js';
import { SERVICES_ROOT } from '../../../common/codec/instance.js';
import { HOSTS_SERVICE } from '../../../common/model/host-checks.js';
import { ALL_SERVICES, coversService } from '../../../common/model/hosts.js';
import { qualifyPath } from '../../../common/model/namespace.js';
import type { TreeState } from '../state-tables.js';

type Client = Pick<HostRow, 'root' | 'identities'>;

/** Returns whether the agent may register or operate the service at this path, or all services. */
export function controlsService(
  { rbac }: TreeState,
  { root, identities }: Client,
  service: string,
): boolean {
  return (
    rbac.mode !== 'enforce' ||
    (['register', 'operate'] as const).some((verb) => rbac.isAllowed(identities, verb, service)) ||
    rbac.isAllowed(identities, 'register', qualifyPath(root, SERVICES_ROOT))
  );
}

/** Returns the services that a client may register, as in `HostDrain.services`. */
export function listRegistrable({ rbac }: TreeState, { root, identities }: Client): string[] {
  if (rbac.mode !== 'enforce') return [ALL_SERVICES];
  return rbac.listServices(identities, 'register', root).filter((name) => name !== HOSTS_SERVICE);
}

/** Returns whether a client may register every service that the other may. */
export function hasPermissionsOf(state: TreeState, client: Client, other: Client): boolean {
  const services = listRegistrable(state, client);
  return listRegistrable(state, other).every((service) => coversService(services, service));
}
