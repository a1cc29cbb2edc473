/**
 * Leases that are longer than the longest session timeout. The registration gets the longest
 * session, and records until when the members must renew it on the owner's behalf. After that, the
 * session expires like any other. Every member that serves the Eureka API renews every such
 * session, because a renewal writes nothing.
 *
 * Invariant: a lease ends no earlier than requested, and at most `EXTENSION_MS` plus
 * `RENEWAL_INTERVAL_MS` later.
 */

import type { CatalogState } from '../../common/catalog/catalog-reader.js';
import { runInSlices, type Steps } from '../../common/lib/time/time-slicing.js';
import { LOCAL_MEMBER_IDENTITY } from '../../common/model/access.js';
import { isRollcallError } from '../../common/model/errors.js';
import type { Instance } from '../../common/model/instance.js';
import { SESSION_TIMEOUT_MS_MAX } from '../../common/model/limits.js';
import type { TtlSpec } from '../api/ttl-registration.js';
import type { CompatDeps } from '../http-common/compat-api.js';
import { getEurekaMetadata, type HasProtocolData, withEurekaMetadata } from './metadata.js';

const RENEWAL_INTERVAL_MS = 60_000;
/** A lease is extended by this much more than needed, so that few heartbeats cause a write. */
const EXTENSION_MS = 300_000;
/** Marks a session whose owner lets the members renew it. */
const DELEGATION = 'eureka-lease';

/** Returns by how much the lease exceeds its session's timeout, or 0. */
function getExcessMs(spec: HasProtocolData): number {
  const { durationInSecs = 0 } = getEurekaMetadata(spec);
  return Math.max(Math.ceil(durationInSecs * 1_000) - SESSION_TIMEOUT_MS_MAX, 0);
}

/** Returns the value of `TtlCaller.checks` for a registration. */
export function getLeaseDelegation(spec: HasProtocolData): string | undefined {
  return getExcessMs(spec) > 0 ? DELEGATION : undefined;
}

/** Returns `spec` with a lease that is renewed at `wallMs`, or `spec` itself if nothing changes. */
export function extendLease(spec: TtlSpec, existing: TtlSpec | undefined, wallMs: number): TtlSpec {
  const excessMs = getExcessMs(spec);
  if (excessMs === 0) return spec;
  const needed = wallMs + excessMs;
  const stored = getEurekaMetadata(existing).renewUntil ?? 0;
  const isCurrent = stored >= needed && stored <= needed + EXTENSION_MS;
  const renewUntil = isCurrent ? stored : needed + EXTENSION_MS;
  if (renewUntil === getEurekaMetadata(spec).renewUntil) return spec;
  return withEurekaMetadata(spec, { renewUntil });
}

/** Starts renewing the sessions of long leases, and returns a function that stops it. */
export function startLeaseRenewer(deps: CompatDeps): () => void {
  const stopped = new AbortController();
  let isRunning = false;
  const cancel = deps.time.every(RENEWAL_INTERVAL_MS, async () => {
    if (isRunning) return;
    isRunning = true;
    // A failed round is repeated at the next interval, long before a session times out.
    await renewSessions(deps, stopped.signal).catch(() => undefined);
    isRunning = false;
  });
  return () => {
    stopped.abort();
    cancel();
  };
}

async function renewSessions(
  { catalogCache, ttlRegistrations, namespace, time }: CompatDeps,
  signal: AbortSignal,
): Promise<void> {
  const { services } = await catalogCache.readAll(
    {
      identities: [LOCAL_MEMBER_IDENTITY],
      namespace,
    },
    'inspection',
  );
  for (const instance of await runInSlices(listLongLeases(services, time.wallMs()), time)) {
    if (signal.aborted) return;
    try {
      const owner = await ttlRegistrations.resolveCheckOwner(instance, DELEGATION, namespace);
      await ttlRegistrations.renew(instance, owner);
    } catch (error) {
      // The registration has ended, has another owner, or its owner has lost its permission.
      if (!isRollcallError(error)) throw error;
    }
  }
}

function* listLongLeases(services: CatalogState['services'], wallMs: number): Steps<Instance[]> {
  const leases: Instance[] = [];
  for (const instances of services.values())
    for (const instance of instances) {
      const { renewUntil = 0 } = getEurekaMetadata(instance.extension);
      // The lease of a copy is renewed in its own region.
      if (instance.region === undefined && wallMs < renewUntil + RENEWAL_INTERVAL_MS)
        leases.push(instance);
      yield;
    }
  return leases;
}
