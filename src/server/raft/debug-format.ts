/** Formats Raft state as text, for logs and for assertions in test scripts. */
import type { Configuration } from '../../common/model/raft-log.js';
import type { Progress } from './progress.js';
import type { ConsensusState } from './state.js';

export function describeState(state: ConsensusState): string {
  const { log, unstable, phase } = state;
  const parts = [
    `${state.self} ${phase.role}`,
    `term=${state.term}`,
    `vote=${state.votedFor ?? '-'}`,
    `leader=${state.leader ?? '-'}`,
    `commit=${state.commitIndex}`,
    `last=${log.lastIndex}@${log.lastTerm}`,
    `durable=${unstable.durableIndex}`,
  ];
  if (log.trimmed.index > 0) parts.push(`trimmed=${log.trimmed.index}@${log.trimmed.term}`);
  parts.push(`members=${describeConfiguration(state.configurations.latest.configuration)}`);
  if (state.installing !== undefined) parts.push(`installing=${state.installing.snapshot.index}`);
  if (phase.role !== 'leader') return parts.join(' ');
  if (phase.transfer !== undefined) parts.push(`transfer=${phase.transfer.to}`);
  const followers = [...phase.progress].map(([id, progress]) => describeProgress(id, progress));
  return [...parts, ...followers].join(' ');
}

function describeProgress(id: string, progress: Progress): string {
  const { mode, matchIndex, nextIndex } = progress;
  return `[${id} ${mode} match=${matchIndex} next=${nextIndex}]`;
}

/** Formats the voter ids, followed by the learner ids with a plus prefix. */
export function describeConfiguration(configuration: Configuration): string {
  const voters = configuration.voters.map((voter) => voter.id);
  const learners = configuration.learners.map((learner) => `+${learner.id}`);
  return [...voters, ...learners].join(',');
}
