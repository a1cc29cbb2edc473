/** Decides in the ground truth what becomes of a claim to be the primary. */
import { isHealthy, isListed, isRegistered } from '../invariants.js';
import type { System } from '../system/system.js';
import { getPeriod, type Server } from '../truth/servers.js';
import { SETTLE_MS } from '../truth/timing.js';
import type { Truth } from '../truth/truth.js';

/** The time within which a healthy server's claim reaches a settled cluster. */
const CLAIM_MS = 5_000;

/** Returns whether the cluster is certain to have the server's registration as it is now. */
export function isEstablished(truth: Truth, server: Server): boolean {
  const hasKnownRole = truth.nowMs() >= server.roleChangedAtMs + SETTLE_MS;
  return hasKnownRole && truth.hasBeen(server, 'passing') && isRegistered(truth, server);
}

/** A server has gained the tag, while registered or by a restart. It replaces any primary. */
export function claimByTag(
  { truth, world }: System,
  server: Server,
  wasEstablished: boolean,
): void {
  const primary = truth.getPrimary(server.service);
  const isCertain = challenge(truth, server) && wasEstablished && truth.isClusterSettled;
  primary.recordGain(server, isCertain);
  const isLatest = primary.beginChange();
  const period = getPeriod(server);
  world.schedule(CLAIM_MS, () => {
    const isUndisturbed = truth.isClusterSettled && getPeriod(server) === period;
    if (!isLatest() || !isCertain || !isUndisturbed || !isHealthy(server)) return;
    if (server.role !== 'primary' || !isRegistered(truth, server)) return;
    primary.server = server;
    world.count('primaries replaced');
  });
}

/**
 * Call it when a replica begins to stop. Returns a function that tells whether its return with the tag
 * is certain to be a gain: its service had a claimant and has no record, and no other gain came between.
 */
export function prepareReturn(truth: Truth, server: Server): () => boolean {
  const primary = truth.getPrimary(server.service);
  const hasClaimant = server.service.servers.some(
    (other) => other.role === 'primary' && isListed(truth, other),
  );
  const wasKnown = hasClaimant && isEstablished(truth, server) && !primary.demoted.has(server);
  const isUnchanged = primary.observeChanges();
  return () => wasKnown && isUnchanged() && server.hasLeft && primary.record === 'absent';
}

/**
 * Records a gain of the tag or a promotion. Returns false if an earlier one may arrive after it.
 */
export function challenge(truth: Truth, server: Server): boolean {
  const { challengers, server: current } = truth.getPrimary(server.service);
  server.roleChangedAtMs = truth.nowMs();
  challengers.add(server);
  const isPending = (other: Server) => other.role === 'primary' && !isEstablished(truth, other);
  return [...challengers].every((other) => [server, current].includes(other) || !isPending(other));
}
