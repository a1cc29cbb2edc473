/**
 * Formats Raft state and messages as text, for logs and for assertions in test scripts. Nothing
 * parses this output.
 */
import type { Configuration, LogBatch } from '../model/raft-log.js';
import type { RaftMessage } from '../model/raft-messages.js';
import { lastIndexOfBatch } from './log.js';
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

export function describeLogBatch(batch: LogBatch): string {
  const indexRange =
    batch.count === 1 ? `${batch.first}` : `${batch.first}-${lastIndexOfBatch(batch)}`;
  const kind = batch.kind === 'command' ? '' : `:${batch.kind}`;
  return `${indexRange}@${batch.term}${kind}`;
}

export function describeMessage(message: RaftMessage): string {
  const { from, to, type, term } = message;
  return `${from}→${to} ${type} term=${term} ${describeContent(message)}`.trimEnd();
}

function describeContent(message: RaftMessage): string {
  switch (message.type) {
    case 'voteRequest': {
      const kind = `${message.pre ? ' pre' : ''}${message.transfer ? ' transfer' : ''}`;
      return `last=${message.lastIndex}@${message.lastTerm}${kind}`;
    }
    case 'voteResponse':
      return `${message.granted ? 'granted' : 'refused'}${message.pre ? ' pre' : ''}`;
    case 'append': {
      const runs = message.runs.map(describeLogBatch).join(' ');
      const prev = `prev=${message.prevIndex}@${message.prevTerm}`;
      return `${prev} commit=${message.commitIndex} round=${message.round} [${runs}]`;
    }
    case 'appendResponse': {
      if (message.accepted) return `accepted=${message.index} round=${message.round}`;
      return `refused=${message.index} hint=${message.hintIndex}@${message.hintTerm}`;
    }
    case 'commit':
      return `entry=${message.index}@${message.indexTerm}`;
    case 'heartbeat':
      return `commit=${message.commitIndex} round=${message.round}`;
    case 'heartbeatResponse':
      return `round=${message.round}`;
    case 'readRequest':
      return '';
    case 'readResponse':
      return `index=${message.index}`;
    case 'installSnapshot':
      return `snapshot=${message.snapshot.index}@${message.snapshot.term}`;
    case 'timeoutNow':
      return '';
  }
}
