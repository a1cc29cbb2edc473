/** Formats Raft messages for traces and for assertions in test scripts. */
import type { LogBatch } from '../../../src/common/model/raft-log.js';
import type { RaftMessage } from '../../../src/common/model/raft-messages.js';
import { lastIndexOfBatch } from '../../../src/server/raft/log.js';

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
