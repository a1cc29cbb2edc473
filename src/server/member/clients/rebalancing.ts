/**
 * Decides when a member moves clients to another. A new or restarted one starts with none, and without
 * rebalancing, too many would reconnect at once when the next member fails.
 */
import type { MemberId } from '../../../common/model/id-types.js';
import { REBALANCE_MARGIN_STREAMS, REBALANCE_RATIO, REBALANCE_SHARE } from '../limits.js';
import type { MemberView } from '../member-api.js';
import { isServing } from '../peers.js';

export interface RebalancePlan {
  /** The client address of the healthy member with the fewest session streams. */
  readonly address: string;
  /** Number of streams to move there in this interval. Fractions add up. */
  readonly streams: number;
}

/** Returns undefined if the member `self` should keep its clients. */
export function planRebalance(
  self: MemberId,
  members: readonly MemberView[],
): RebalancePlan | undefined {
  const own = members.find(({ status }) => status.id === self)?.status;
  const ownStreams = own?.sessionStreams ?? 0;
  const [target] = members
    .filter(canTakeClients)
    .map(({ status }) => status)
    .sort((a, b) => a.sessionStreams - b.sessionStreams);
  if (target === undefined) return undefined;
  if (ownStreams < REBALANCE_RATIO * target.sessionStreams + REBALANCE_MARGIN_STREAMS)
    return undefined;
  const share = own?.isSaturated ? REBALANCE_SHARE.saturated : REBALANCE_SHARE.normal;
  return { address: target.clientAddress, streams: ownStreams * share };
}

function canTakeClients({ reachable, status }: MemberView): boolean {
  return reachable && isServing(status) && !status.isSaturated;
}
