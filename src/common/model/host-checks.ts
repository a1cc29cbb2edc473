/**
 * Checks of a whole host, which Consul calls node checks. Each is stored as an instance without a
 * port of the service `_hosts`, so it has the timers, probes, owner and permissions of any instance.
 * The state machine copies its status to the host's instances (`state/annotations/host-checks.ts`).
 * Annotations are strings, so the two that hold lists are JSON. Only this file knows that encoding.
 */
import type { CheckStatus, InstanceHealth } from './health-check.js';
import { CHECKS_PER_INSTANCE_MAX } from './limits.js';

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

/** Every instance carries the list, so it has only the first checks of a host with many. */
export function encodeHostChecks(checks: readonly HostCheck[]): string | undefined {
  const listed = checks.slice(0, CHECKS_PER_INSTANCE_MAX).map(({ id, status }) => ({ id, status }));
  return listed.length === 0 ? undefined : JSON.stringify(listed);
}

/** Equal sets have equal encodings, so scopes can be compared without decoding them. */
export function encodeCheckScope(keys: readonly string[]): string {
  return JSON.stringify([...new Set(keys)].sort());
}

export function decodeCheckScope(scope: string | undefined): ReadonlySet<string> | undefined {
  return scope ? new Set(JSON.parse(scope)) : undefined;
}

export function hasCriticalHostCheck(instance: Annotated): boolean {
  return listHostChecks(instance)[0]?.status === 'critical';
}
