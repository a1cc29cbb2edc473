/**
 * Annotations: what the cluster has decided about an instance. The state machine derives them
 * (`state/annotations/`), and every caller receives them with the instance. No client can set one.
 */

import type { PrimaryStatus } from './primary.js';

/** The annotations of an instance. Every value is a string, and an absent one does not apply. */
export type InstanceAnnotations = {
  /** The host whose agent advertises the instance's host or address. Use `getHostName` to read it. */
  readonly host?: string;
  /** The address of the agent of the instance's host, if the instance has another or Consul data. */
  readonly hostAddress?: string;
  /** The checks of the instance's host, as a JSON list of `id` and `status`, the most severe first. */
  readonly hostChecks?: string;
  /**
   * Set on a host's check that the cluster times: a JSON list of the services on the host at its
   * latest report, each as SERVICE/HOST with the host that its instance named, if any.
   */
  readonly checkScope?: string;
  /** The host whose drain covers the instance, even while it has an override of its own. */
  readonly drainedHost?: string;
  /**
   * Set while the service fails open and the instance is served in spite of its critical checks.
   * It then counts as a suspect.
   */
  readonly failOpen?: 'true';
  /**
   * Set while one of the instance's own checks has been critical ever since it first registered, or
   * since its drain ended.
   */
  readonly neverPassed?: 'true';
  /** The revision at which the instance's drain ended, while a check has yet to run again. */
  readonly recheckRevision?: string;
  /**
   * Set on every instance that has the tag `role=primary`. Only the instance with `current` has the
   * role `primary`.
   */
  readonly primary?: PrimaryStatus;
  /** The revision since which this registration has the tag `role=primary`. */
  readonly primarySince?: string;
  /** Set if the instance gained that tag while it was running, or by a restart under its ID. */
  readonly primaryGained?: 'true';
  /**
   * The region to which the service has failed over. It is set on that region's copies, which then
   * receive the traffic, and on the local instances, which receive none. A lookup that names a
   * region never returns it.
   */
  readonly failover?: string;
  /** When a stale copy was last confirmed, in Unix milliseconds. It counts as a suspect. */
  readonly staleSince?: string;
};

export type AnnotationName = keyof InstanceAnnotations;

/** Returns a copy with one annotation set or removed, in name order. Undefined stands for none. */
export function withAnnotation<Name extends AnnotationName>(
  annotations: InstanceAnnotations | undefined,
  name: Name,
  value: InstanceAnnotations[Name] | undefined,
): InstanceAnnotations | undefined {
  return toAnnotations({ ...annotations, [name]: value });
}

/** Returns the string values of a map, in name order, or undefined if it has none. */
export function toAnnotations(map: object): InstanceAnnotations | undefined {
  const entries = Object.entries(map).filter(([, value]) => typeof value === 'string');
  if (entries.length === 0) return undefined;
  return Object.fromEntries(entries.sort(([a], [b]) => (a < b ? -1 : 1)));
}
