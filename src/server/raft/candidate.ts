/**
 * Raft leader election, both campaigning and voting. A campaign starts with a pre-vote (Raft thesis
 * 9.6), which changes no term, followed by the real vote. When the leader is known to be down, a
 * member starts a "fast campaign" after a small random delay instead of a full election timeout, at
 * most once per term. A candidate's own vote counts only once it is on disk.
 */
import { asTerm, type MemberId } from '../../common/model/id-types.js';
import type { TimeoutNow, VoteRequest, VoteResponse } from '../../common/model/raft-messages.js';
import { becomeLeader } from './leader.js';
import { voteResult } from './membership.js';
import {
  becomeFollower,
  type ConsensusState,
  changePhase,
  mayCampaign,
  resetElectionTimer,
  startTerm,
} from './state.js';

/**
 * Maximum random delay, in ticks, before a member starts an election after learning that the leader
 * is down. The jitter keeps members from campaigning at the same moment.
 */
const FAST_CAMPAIGN_SPREAD_TICKS = 4;

/**
 * Returns the number of ticks until the leader has been silent for half the minimum election
 * timeout, or 1 if it has or there is no leader. The rest of the timeout is counted tick by tick,
 * so that a pause of this member cannot use it up.
 */
export function ticksUntilElectionDue(state: ConsensusState): number {
  if (state.leader === undefined || state.leaderLost) return 1;
  return Math.max(1, Math.floor(state.options.electionTicksMin / 2) - state.electionTicks);
}

export function tickElection(state: ConsensusState): void {
  state.electionTicks += 1;
  if (state.fastCampaignTicks !== undefined) tickFastCampaign(state);
  if (state.electionTicks >= state.electionTimeout) handleElectionTimeout(state);
}

function handleElectionTimeout(state: ConsensusState): void {
  if (mayCampaign(state)) {
    becomePreCandidate(state);
    return;
  }
  if (state.leader === undefined) {
    resetElectionTimer(state);
    return;
  }
  becomeFollower(state, state.term, undefined);
}

function tickFastCampaign(state: ConsensusState): void {
  state.fastCampaignTicks! -= 1;
  if (state.fastCampaignTicks! > 0) return;
  state.fastCampaignTicks = undefined;
  state.fastCampaignTerm = state.term;
  if (mayCampaign(state)) becomePreCandidate(state);
}

/**
 * Schedules an election without waiting for the full election timeout, after the transport has
 * reported that the leader is down. It is cancelled if a message from the leader arrives first.
 */
export function handleLeaderLost(state: ConsensusState): void {
  state.leaderLost = true;
  if (!mayCampaign(state) || state.fastCampaignTerm === state.term) return;
  state.fastCampaignTicks ??= 1 + state.options.random.below(FAST_CAMPAIGN_SPREAD_TICKS);
}

function becomePreCandidate(state: ConsensusState): void {
  changePhase(state, { role: 'preCandidate', votes: new Map([[state.self, true]]) }, undefined);
  requestVotes(state, { pre: true, transfer: false });
  maybeWin(state);
}

function becomeCandidate(state: ConsensusState, transfer: boolean): void {
  startTerm(state, asTerm(state.term + 1), state.self);
  changePhase(state, { role: 'candidate', votes: new Map() }, undefined);
  requestVotes(state, { pre: false, transfer });
}

/**
 * Sends vote or pre-vote requests to all other voters. A real vote request implies that the
 * candidate voted for itself, so it is sent only after that vote is on disk.
 */
function requestVotes(
  state: ConsensusState,
  kind: { readonly pre: boolean; readonly transfer: boolean },
): void {
  const { log, outbox, self } = state;
  for (const to of state.configurations.latest.voterIds) {
    if (to === self) continue;
    const term = kind.pre ? asTerm(state.term + 1) : state.term;
    const { lastIndex, lastTerm } = log;
    const request = { type: 'voteRequest' as const, from: self, to, term, ...kind };
    if (kind.pre) outbox.send({ ...request, lastIndex, lastTerm });
    else outbox.sendAfterPersist({ ...request, lastIndex, lastTerm });
  }
}

/**
 * Starts an election for a leadership transfer (thesis 3.10). It skips the pre-vote, and leader
 * stickiness does not apply.
 */
export function stepTimeoutNow(state: ConsensusState, message: TimeoutNow): void {
  if (state.leader === message.from && mayCampaign(state)) becomeCandidate(state, true);
}

export function stepVoteResponse(state: ConsensusState, response: VoteResponse): void {
  const { phase } = state;
  if (phase.role !== 'preCandidate' && phase.role !== 'candidate') return;
  if (response.pre !== (phase.role === 'preCandidate')) return;
  const expectedTerm = response.pre && response.granted ? state.term + 1 : state.term;
  if (response.term !== expectedTerm) return;
  recordVote(state, response.from, response.granted);
}

/** Counts the candidate's own vote, once it has been persisted. */
export function voteForSelf(state: ConsensusState): void {
  if (state.phase.role === 'candidate') recordVote(state, state.self, true);
}

function recordVote(state: ConsensusState, from: MemberId, granted: boolean): void {
  const { phase } = state;
  if (phase.role !== 'preCandidate' && phase.role !== 'candidate') return;
  if (!phase.votes.has(from)) phase.votes.set(from, granted);
  maybeWin(state);
}

function maybeWin(state: ConsensusState): void {
  const { phase } = state;
  if (phase.role !== 'preCandidate' && phase.role !== 'candidate') return;
  const result = voteResult(state.configurations.latest.voterIds, phase.votes);
  if (result === 'lost') {
    becomeFollower(state, state.term, undefined);
    return;
  }
  if (result === 'pending') return;
  if (phase.role === 'preCandidate') becomeCandidate(state, false);
  else becomeLeader(state);
}

/**
 * Handles a vote request in any role and from any sender (build rule R13). A member grants one vote
 * per term, and only to a log at least as up to date as its own (thesis 3.6.1). It grants none
 * while it has an active leader (thesis 4.2.3), unless that leader requested the transfer or is
 * known to be down.
 */
export function stepVoteRequest(state: ConsensusState, request: VoteRequest): void {
  if (state.health === 'quarantined') return;
  if (request.term > state.term && !request.transfer && hasActiveLeader(state)) {
    if (request.pre) state.ignoredRequest = request;
    return;
  }
  if (request.pre) {
    respondToPreVote(state, request);
    return;
  }
  if (request.term > state.term) becomeFollower(state, request.term, undefined);
  respondToVote(state, request);
}

/**
 * Returns whether this member has recently heard from a leader, in which case it ignores vote
 * requests (leader stickiness). Always true on the leader itself.
 */
function hasActiveLeader(state: ConsensusState): boolean {
  if (state.phase.role === 'leader') return true;
  if (state.leader === undefined || state.leaderLost) return false;
  return state.electionTicks < state.options.electionTicksMin;
}

/**
 * Responds to a pre-vote. It changes no persistent state, so the response is sent immediately. A
 * rejection carries this member's term, so that a stale candidate catches up.
 */
function respondToPreVote(state: ConsensusState, request: VoteRequest): void {
  const granted = request.term > state.term && isUpToDate(state, request);
  if (granted) maybeYield(state, request);
  state.outbox.send({
    type: 'voteResponse',
    from: state.self,
    to: request.from,
    term: granted ? request.term : state.term,
    pre: true,
    granted,
  });
}

/**
 * Breaks ties between simultaneous pre-candidates, which would both succeed and then split the
 * vote. The one with the less up-to-date log, or else the lower id, becomes a follower.
 */
function maybeYield(state: ConsensusState, request: VoteRequest): void {
  if (state.phase.role !== 'preCandidate' || request.term !== state.term + 1) return;
  const { lastTerm, lastIndex } = state.log;
  const isTie = request.lastTerm === lastTerm && request.lastIndex === lastIndex;
  if (isTie && request.from < state.self) return;
  becomeFollower(state, state.term, undefined);
}

function respondToVote(state: ConsensusState, request: VoteRequest): void {
  const canVote = state.votedFor === undefined && state.leader === undefined;
  const granted =
    request.term === state.term &&
    (state.votedFor === request.from || canVote) &&
    isUpToDate(state, request);
  if (granted) {
    state.votedFor = request.from;
    resetElectionTimer(state);
  }
  state.outbox.sendAfterPersist({
    type: 'voteResponse',
    from: state.self,
    to: request.from,
    term: state.term,
    pre: false,
    granted,
  });
}

function isUpToDate(state: ConsensusState, request: VoteRequest): boolean {
  const { lastTerm, lastIndex } = state.log;
  if (request.lastTerm !== lastTerm) return request.lastTerm > lastTerm;
  return request.lastIndex >= lastIndex;
}
