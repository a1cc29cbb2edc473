/** Decides in the ground truth what becomes of a claim to be the primary. */
import { isCandidate, isHealthy, isRegistered } from '../invariants.js';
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

/** A new server has the tag. It replaces only a primary that is known to be down. */
export function claimByRegistering(system: System, server: Server): void {
  const { truth } = system;
  const primary = truth.getPrimary(server.service);
  const { server: predecessor } = primary;
  if (primary.isRestored) return void primary.beginChange();
  if (predecessor && isEstablished(truth, predecessor) && isCandidate(truth, predecessor)) return;
  const period = predecessor && getPeriod(predecessor);
  const isVacant = predecessor === undefined || isKnownDown(truth, predecessor);
  const isCertain = isVacant && primary.rivals.length === 1;
  confirmClaim(
    system,
    server,
    () => isCertain && period === (predecessor && getPeriod(predecessor)),
  );
}

/** A registered server has gained the tag. It replaces any primary. */
export function claimByTag(system: System, server: Server, wasEstablished: boolean): void {
  const isUncontested = challenge(system.truth, server);
  confirmClaim(system, server, () => wasEstablished && isUncontested);
}

/**
 * Records a gain of the tag or a promotion. Returns false if an earlier one may arrive after it.
 */
export function challenge(truth: Truth, server: Server): boolean {
  const { challengers, rivals } = truth.getPrimary(server.service);
  server.roleChangedAtMs = truth.nowMs();
  challengers.add(server);
  const isPending = (other: Server) => challengers.has(other) && !isEstablished(truth, other);
  return rivals.every((other) => other === server || !isPending(other));
}

function isKnownDown(truth: Truth, server: Server): boolean {
  const isPoweredOff = !server.host.isUp && server.service.settings.minimumHealthy === 0;
  if (server.reuse !== undefined) return false;
  return (
    truth.hasBeen(server, 'gone', 'failing') || (isPoweredOff && truth.hasBeen(server, 'silent'))
  );
}

function confirmClaim({ truth, world }: System, server: Server, isCertain: () => boolean): void {
  const primary = truth.getPrimary(server.service);
  const { server: predecessor } = primary;
  const isLatest = primary.beginChange();
  const period = getPeriod(server);
  const wasSettled = truth.isClusterSettled;
  world.schedule(CLAIM_MS, () => {
    const isUndisturbed = wasSettled && truth.isClusterSettled && getPeriod(server) === period;
    if (!isLatest() || !isCertain() || !isUndisturbed || !isHealthy(server)) return;
    if (server.role !== 'primary' || !isRegistered(truth, server)) return;
    primary.replace(predecessor, server, truth.nowMs());
    world.count(predecessor ? 'primaries superseded' : 'first primaries');
  });
}
