/**
 * Logs notable conditions of this member and its peers, once each time a condition becomes true.
 */

import type { Clock, Logger } from '../lib/environment.js';
import type { MemberId } from '../model/ids.js';
import { DISK_FREE_BYTES_LOW } from '../model/limits.js';
import { quorumSize } from '../model/membership.js';
import type { ConfiguredMember } from '../model/raft-log.js';
import { RefusalLog } from '../security/log-throttle.js';
import type { Lack } from './clients/read-authorizer.js';
import type { Core } from './core.js';
import type { DiskSpace } from './disk/disk-space.js';
import type { Split } from './integrity/integrity.js';
import type { Peers } from './peers.js';

interface NoticesPorts {
  readonly logger: Logger;
  readonly clock: Pick<Clock, 'nowMs'>;
  readonly diskSpace?: Pick<DiskSpace, 'room'>;
}

export function createNotices({ logger, clock, diskSpace }: NoticesPorts) {
  const silence = new SilenceNotice(logger, () => clock.nowMs());
  /** The conditions that are currently true and have been logged. */
  const said = new Set<'halted' | 'split' | 'nearlyFull'>();
  /** Edge trigger: returns true only when the condition changes from false to true. */
  const isNews = (what: 'halted' | 'split' | 'nearlyFull', isSo: boolean): boolean => {
    const wasSo = said.has(what);
    if (isSo) said.add(what);
    else said.delete(what);
    return isSo && !wasSo;
  };
  const tick = (core: Core): void => {
    const { voters } = core.raft.configuration;
    const quarantined = core.hasQuorum ? [] : quarantinedVoters(core).map(({ name }) => name);
    const isHalted = voters.length - quarantined.length < quorumSize(voters.length);
    if (isNews('halted', isHalted)) sayHalted(logger, quarantined, voters.length);
    const { split } = core.parts.integrity;
    if (split === undefined && said.has('split'))
      logger.warn(
        { event: 'state.converged' },
        'a majority of the members agrees on the state again',
      );
    if (isNews('split', split !== undefined)) saySplit(logger, split!, core.peers);
    const room = diskSpace?.room;
    if (room !== undefined && isNews('nearlyFull', room.freeBytes < DISK_FREE_BYTES_LOW))
      logger.warn(
        { event: 'disk.low', ...room },
        'the disk of the data directory is nearly full: free up space, or this member will stop ' + 'when its log or state no longer fits',
      );
    silence.tick(core);
  };
  return { tick };
}

/**
 * Logs that too many voters have damaged disks to elect a leader. The cluster halts rather than
 * guess at its state.
 */
function sayHalted(logger: Logger, quarantined: readonly string[], voters: number): void {
  logger.error(
    { event: 'quarantine.halted', quarantined, voters },
    `halted: ${quarantined.length} of ${voters} voters are quarantined, so no leader can be elected; ` + "see each voter's log for which disk was damaged and where",
  );
}

/**
 * Logs each member's state digest, so that an operator can decide which member to restart or
 * replace.
 */
function saySplit(logger: Logger, { revision, digests }: Split, peers: Peers): void {
  const byName = Object.fromEntries([...digests].map(([id, digest]) => [peers.nameOf(id), digest]));
  logger.error(
    { event: 'state.diverged', revision, digests: byName },
    'corrupt: member states have diverged and no majority agrees, so nothing is served until ' + 'another voter returns and breaks the tie; if none will, stop the member with the wrong state ' + 'and restart the other',
  );
}

function quarantinedVoters(core: Core): ConfiguredMember[] {
  const own = core.status();
  return core.raft.configuration.voters.filter(({ id }) => {
    const status = id === own.id ? own : core.peers.statuses.get(id)?.status;
    return status?.role === 'quarantined';
  });
}

interface Hearing {
  readonly peers: Pick<Peers, 'others' | 'isReachable' | 'nameOf'>;
}

/**
 * A gap this long between ticks means that this process was paused, so missing peer messages are
 * not the peers' fault.
 */
const STOOD_STILL_MS = 1_000;

/**
 * Logs when another member becomes unreachable (it exited, hangs or is partitioned), and when it is
 * reachable again.
 */
export class SilenceNotice {
  readonly #logger: Logger;
  readonly #nowMs: () => number;
  /**
   * Whether each peer was reachable at the last check. Peers that have never been reachable have no
   * entry.
   */
  readonly #answering = new Map<MemberId, boolean>();
  #lookedAtMs = Number.NEGATIVE_INFINITY;

  constructor(logger: Logger, nowMs: () => number) {
    this.#logger = logger;
    this.#nowMs = nowMs;
  }

  tick({ peers }: Hearing): void {
    const nowMs = this.#nowMs();
    const hasStoodStill = nowMs - this.#lookedAtMs > STOOD_STILL_MS;
    this.#lookedAtMs = nowMs;
    if (hasStoodStill) return;
    const { others } = peers;
    for (const id of this.#answering.keys()) if (!others.includes(id)) this.#answering.delete(id);
    for (const id of others) this.#look(id, peers.isReachable(id, nowMs), peers);
  }

  #look(id: MemberId, answers: boolean, peers: Hearing['peers']): void {
    const answered = this.#answering.get(id);
    if (answers === answered || (answered === undefined && !answers)) return;
    this.#answering.set(id, answers);
    if (answered === undefined) return;
    const peer = peers.nameOf(id);
    if (answers) this.#logger.warn({ event: 'peer.up', peer }, 'a member is reachable again');
    else this.#logger.warn({ event: 'peer.down', peer }, 'a member is unreachable');
  }
}

interface LackPorts extends Pick<NoticesPorts, 'logger' | 'clock'> {
  readonly metrics: { lacked(isRefused: boolean): void };
}

/**
 * Returns a callback that records an access denial in the log and the metrics. This includes
 * denials that are only reported because rules are not enforced yet.
 */
export function lackNotice({ logger, metrics, clock }: LackPorts): (lack: Lack) => void {
  const refusals = new RefusalLog();
  return ({ identities, why, isRefused }) => {
    metrics.lacked(isRefused);
    const who = identities.join(' ');
    if (!refusals.isNews({ peer: who, reason: why }, clock.nowMs())) return;
    const event = isRefused ? 'access.denied' : 'access.would_deny';
    const text = isRefused ? 'access denied' : 'would be denied if rules were enforced';
    logger.warn({ event, identities: who, reason: why }, `${text}: ${why}`);
  };
}
