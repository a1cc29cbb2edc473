/**
 * Pauses client machines periodically during fault injection, sometimes for longer than their
 * session timeout.
 */
import type { SimCluster } from '../../interfaces.js';
import type { SeededRandom } from '../../world.js';
import { clientNetOf } from './client-net.js';

export interface Pauses {
  readonly everyMs: number;
  readonly forMsMax: number;
}

const PAUSE_MS_MAX = 3_500;
/**
 * Minimum time between two pauses. It exceeds every call timeout, so a call whose deadline is
 * checked is paused at most once.
 */
const PAUSE_GAP_MS_MIN = 1_500;

/** Returns a random pause schedule for a quarter of the machines, and undefined for the rest. */
export function drawPauses(random: SeededRandom): Pauses | undefined {
  if (random.below(4) > 0) return undefined;
  return { everyMs: 1_500 + random.below(3_000), forMsMax: PAUSE_MS_MAX };
}

export function schedulePauses(
  cluster: SimCluster,
  { everyMs, forMsMax }: Pauses,
  machine: { readonly random: SeededRandom; readonly isGone: boolean; pause(forMs: number): void },
): void {
  const { world } = cluster;
  const net = clientNetOf(cluster);
  let notBeforeMs = 0;
  world.every(everyMs, () => {
    const nowMs = world.nowMs();
    if (!net.isInjectingFaults || machine.isGone || nowMs < notBeforeMs) return;
    world.count('client paused');
    const forMs = machine.random.below(forMsMax);
    notBeforeMs = nowMs + forMs + PAUSE_GAP_MS_MIN;
    net.pausedUntilMs = Math.max(net.pausedUntilMs, nowMs + forMs);
    machine.pause(forMs);
  });
}
