/**
 * Checks of a whole host, which Consul calls node checks. Each is stored as an instance without a
 * port of the service `_hosts`, so it has the timers, probes, owner and permissions of any instance.
 * The state machine copies its status to the host's instances (`state/annotations/host-checks.ts`).
 */
import type { CheckStatus, InstanceHealth } from './health-check.js';

/** The reserved service for the checks of hosts, and for Consul's nodes. Service lists omit it. */
export const HOSTS_SERVICE = '_hosts';

export interface HostCheck {
  readonly id: string;
  readonly status: CheckStatus;
}

type Annotated = Pick<InstanceHealth, 'annotations'>;

export function isHostEntry({ service }: { readonly service: string }): boolean {
  return service === HOSTS_SERVICE;
}

/** Returns the checks of an instance's host, the most severe first. */
export function listHostChecks({ annotations }: Annotated): readonly HostCheck[] {
  return annotations?.hostChecks === undefined ? [] : JSON.parse(annotations.hostChecks);
}

export function hasCriticalHostCheck(instance: Annotated): boolean {
  return listHostChecks(instance)[0]?.status === 'critical';
}
