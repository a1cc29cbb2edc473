/**
 * A second model: a plain lease registry with health checks, such as etcd with a lease and a watch, or
 * Consul. It has the same IDs and timeouts as Rollcall, and remembers nothing but its entries.
 */
import {
  DEREGISTER_AFTER_MS,
  respondToCall,
  type Server,
  type Service,
  TRAITS,
} from './servers.js';
import { SETTLE_MS } from './timing.js';
import type { Truth } from './truth.js';

/** The servers that use one ID. The registry lists whichever has registered last. */
export type Entry = readonly Server[];

/** Returns the entries of a settled service that the registry is certain to list as healthy. */
export function listHealthyEntries(truth: Truth, { servers }: Service): Entry[] {
  const present = servers.filter(({ host }) => host.isUp);
  return [...new Set(present.map(({ id }) => id))]
    .map((id) => present.filter((server) => server.id === id))
    .filter((entry) => entry.every((server) => isListedAsHealthy(truth, server)));
}

function isListedAsHealthy(truth: Truth, server: Server): boolean {
  const isPending = TRAITS[server.kind].reporter === 'none' && server.acknowledged === undefined;
  if (server.isLeaving || isPending || wasDeregisteredAsCritical(truth, server)) return false;
  return respondToCall(server) === 'ok' && truth.hasBeen(server, 'passing');
}

/** Applies `DeregisterCriticalServiceAfter`. A short recovery may go unnoticed. */
function wasDeregisteredAsCritical(truth: Truth, { kind, history }: Server): boolean {
  if (kind !== 'consul-probe') return false;
  let criticalSinceMs: number | undefined;
  for (const [i, { condition, sinceMs }] of history.entries()) {
    const endMs = history[i + 1]?.sinceMs ?? truth.nowMs();
    if (condition === 'passing') {
      if (endMs - sinceMs >= SETTLE_MS) criticalSinceMs = undefined;
      continue;
    }
    criticalSinceMs ??= sinceMs;
    if (endMs - criticalSinceMs >= DEREGISTER_AFTER_MS - SETTLE_MS) return true;
  }
  return false;
}

/** Returns whether the server's entry is certain to have been deregistered, or its lease to have expired. */
export function hasEntryEnded(truth: Truth, server: Server): boolean {
  if (server.hasLeft || server.acknowledged === 'deregistration') return true;
  const { kind, host, isRunning } = server;
  const hasOwnLease = ['session', 'session-check', 'stream', 'zookeeper', 'ttl'].includes(kind);
  const hasLostHolder = hasOwnLease ? !isRunning : TRAITS[kind].reporter === 'agent' && !host.isUp;
  return hasLostHolder && truth.hasBeen(server, 'gone', 'silent');
}
