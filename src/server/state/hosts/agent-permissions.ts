/**
 * What the agent of a host may affect. The cluster cannot verify a host's name or address, so they
 * count only within the agent's own permissions.
 */
import { findAuthenticatedIdentity } from '../../../common/admission/fair-share.js';
import type { HostMaintenanceRow } from '../../../common/codec/auxiliary-table-rows.js';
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

/** Returns whether a client may operate all services. */
export function isOperator({ rbac }: TreeState, { root, identities }: Client): boolean {
  return (
    rbac.mode !== 'enforce' ||
    rbac.isAllowed(identities, 'operate', qualifyPath(root, SERVICES_ROOT))
  );
}

/**
 * Returns the maintenance mode of a host as a client sees it: its own, or else one whose author
 * controls all of the client's services. Clients with other services may share the address.
 */
export function findHostMaintenance(
  state: TreeState,
  host: string,
  client: Client,
): HostMaintenanceRow | undefined {
  const rows = state.hostMaintenance.list(client.root, host);
  return (
    rows.find(({ owner }) => owner === (findAuthenticatedIdentity(client.identities) ?? '')) ??
    rows.find((row) => isOperator(state, row) || hasPermissionsOf(state, row, client))
  );
}
