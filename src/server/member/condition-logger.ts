/**
 * Logs notable conditions of this member and its peers, once each time a condition becomes true.
 */

import type { Clock, Logger } from '../../common/lib/environment.js';
import type { MemberId } from '../../common/model/id-types.js';
import { DISK_FREE_BYTES_LOW } from '../../common/model/limits.js';
import { quorumSize } from '../../common/model/membership.js';
import type { ConfiguredMember } from '../../common/model/raft-log.js';
import { RejectionLogThrottle } from '../../common/security/rejection-log-throttle.js';
import type { DiskSpace } from './disk/disk-space.js';
import type { Divergence } from './integrity/divergence-detection.js';
import type { Core } from './member-core.js';
import type { Peers } from './peers.js';
import type { AccessDenial } from './read-authorizer.js';

interface ConditionLoggerDeps {
  readonly logger: Logger;
  readonly clock: Pick<Clock, 'nowMs'>;
  readonly diskSpace?: Pick<DiskSpace, 'usage'>;
}

export function createConditionLogger({ logger, clock, diskSpace }: ConditionLoggerDeps) {
  const reachabilityLogger = new PeerReachabilityLogger(logger, () => clock.nowMs());
  /** The conditions that are currently true and have been logged. */
  const activeConditions = new Set<'halted' | 'split' | 'nearlyFull'>();
  /** Edge trigger: returns true only when the condition changes from false to true. */
  const hasBecomeActive = (
    condition: 'halted' | 'split' | 'nearlyFull',
    isActive: boolean,
  ): boolean => {
    const wasActive = activeConditions.has(condition);
    if (isActive) activeConditions.add(condition);
    else activeConditions.delete(condition);
    return isActive && !wasActive;
  };
  const tick = (core: Core): void => {
    const { voters } = core.raft.configuration;
    const quarantinedNames = core.hasQuorum ? [] : quarantinedVoters(core).map(({ name }) => name);
    const isHalted = voters.length - quarantinedNames.length < quorumSize(voters.length);
    if (hasBecomeActive('halted', isHalted)) logHalted(logger, quarantinedNames, voters.length);
    const { divergence } = core.parts.integrity;
    if (divergence === undefined && activeConditions.has('split'))
      logger.warn(
        { event: 'state.converged' },
        'a majority of the members agrees on the state again',
      );
    if (hasBecomeActive('split', divergence !== undefined))
      logDivergence(logger, divergence!, core.peers);
    const diskUsage = diskSpace?.usage;
    if (
      diskUsage !== undefined &&
      hasBecomeActive('nearlyFull', diskUsage.freeBytes < DISK_FREE_BYTES_LOW)
    )
      logger.warn(
        { event: 'disk.low', ...diskUsage },
        'the disk of the data directory is nearly full: free up space, or this member will stop ' +
          'when its log or state no longer fits',
      );
    reachabilityLogger.tick(core);
  };
  return { tick };
}

/**
 * Logs that too many voters have damaged disks to elect a leader. The cluster halts rather than
 * guess at its state.
 */
function logHalted(logger: Logger, quarantinedNames: readonly string[], voterCount: number): void {
  logger.error(
    { event: 'quarantine.halted', quarantined: quarantinedNames, voters: voterCount },
    `halted: ${quarantinedNames.length} of ${voterCount} voters are quarantined, so no leader can be elected; ` +
      "see each voter's log for which disk was damaged and where",
  );
}

/**
 * Logs each member's state digest, so that an operator can decide which member to restart or
 * replace.
 */
function logDivergence(logger: Logger, { revision, digests }: Divergence, peers: Peers): void {
  const byName = Object.fromEntries([...digests].map(([id, digest]) => [peers.nameOf(id), digest]));
  logger.error(
    { event: 'state.diverged', revision, digests: byName },
    'corrupt: member states have diverged and no majority agrees, so nothing is served until ' +
      'another voter returns and breaks the tie; if none will, stop the member with the wrong state ' +
      'and restart the other',
  );
}

function quarantinedVoters(core: Core): ConfiguredMember[] {
  const localStatus = core.status();
  return core.raft.configuration.voters.filter(({ id }) => {
    const status = id === localStatus.id ? localStatus : core.peers.statuses.get(id)?.status;
    return status?.role === 'quarantined';
  });
}

interface PeerSource {
  readonly peers: Pick<Peers, 'others' | 'isReachable' | 'nameOf'>;
}

/**
 * A gap this long between ticks means that this process was paused, so missing peer messages are
 * not the peers' fault.
 */
const PROCESS_PAUSE_MS = 1_000;

/**
 * Logs when another member becomes unreachable (it exited, hangs or is partitioned), and when it is
 * reachable again.
 */
export class PeerReachabilityLogger {
  readonly #logger: Logger;
  readonly #nowMs: () => number;
  /**
   * Whether each peer was reachable at the last check. Peers that have never been reachable have no
   * entry.
   */
  readonly #wasReachable = new Map<MemberId, boolean>();
  #lastTickAtMs = Number.NEGATIVE_INFINITY;

  constructor(logger: Logger, nowMs: () => number) {
    this.#logger = logger;
    this.#nowMs = nowMs;
  }

  tick({ peers }: PeerSource): void {
    const nowMs = this.#nowMs();
    const wasPaused = nowMs - this.#lastTickAtMs > PROCESS_PAUSE_MS;
    this.#lastTickAtMs = nowMs;
    if (wasPaused) return;
    const { others } = peers;
    for (const id of this.#wasReachable.keys())
      if (!others.includes(id)) this.#wasReachable.delete(id);
    for (const id of others) this.#updatePeer(id, peers.isReachable(id, nowMs), peers);
  }

  #updatePeer(id: MemberId, isReachable: boolean, peers: PeerSource['peers']): void {
    const wasReachable = this.#wasReachable.get(id);
    if (isReachable === wasReachable || (wasReachable === undefined && !isReachable)) return;
    this.#wasReachable.set(id, isReachable);
    if (wasReachable === undefined) return;
    const peer = peers.nameOf(id);
    if (isReachable) this.#logger.warn({ event: 'peer.up', peer }, 'a member is reachable again');
    else this.#logger.warn({ event: 'peer.down', peer }, 'a member is unreachable');
  }
}

interface DenialLoggerDeps extends Pick<ConditionLoggerDeps, 'logger' | 'clock'> {
  readonly metrics: { accessDenied(isRefused: boolean): void };
}

/**
 * Returns a callback that records an access denial in the log and the metrics. This includes
 * denials that are only reported because rules are not enforced yet.
 */
export function createDenialLogger({
  logger,
  metrics,
  clock,
}: DenialLoggerDeps): (denial: AccessDenial) => void {
  const throttle = new RejectionLogThrottle();
  return ({ identities, reason, isRefused }) => {
    metrics.accessDenied(isRefused);
    const actor = identities.join(' ');
    if (!throttle.shouldLog({ peer: actor, reason }, clock.nowMs())) return;
    const event = isRefused ? 'access.denied' : 'access.would_deny';
    const text = isRefused ? 'access denied' : 'would be denied if rules were enforced';
    logger.warn({ event, identities: actor, reason }, `${text}: ${reason}`);
  };
}

/** Returns a callback that logs the address of a client that a connection limit has rejected. */
export function createRejectionLogger(
  logger: Logger,
  clock: Pick<Clock, 'nowMs'>,
): (host: string) => void {
  const throttle = new RejectionLogThrottle();
  return (peer) => {
    const reason = `the connection limit or the memory for clients allows ${peer} no further connection`;
    if (throttle.shouldLog({ peer, reason }, clock.nowMs()))
      logger.warn({ event: 'client.refused', peer, reason }, `rejected a client: ${reason}`);
  };
}
