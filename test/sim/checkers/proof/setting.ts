/**
 * Fixtures for testing the white-box invariant checkers: hand-built logs and members, and the
 * violations reported for them.
 */

import { asIndex, asMemberId, asTerm } from '../../../../src/model/ids.js';
import type { HardState, LogBatch } from '../../../../src/model/raft-log.js';
import { createCommandBatch } from '../../../../src/raft/log.js';
import type { Raft } from '../../../../src/raft/raft.js';
import type { RecoveredLog } from '../../../../src/storage/wal.js';
import { CommittedLog } from '../inside/committed.js';
import { EntryRegistry } from '../inside/entries.js';
import { MemberLog } from '../inside/member-log.js';

export const A = asMemberId('a'.repeat(16));
export const B = asMemberId('b'.repeat(16));
const NO_CONFIGURATION = { voters: [], learners: [] };

/** Returns a log batch with one entry of the given index, term and content. */
export function singleEntryBatch(first: number, term: number, text = `${first}`): LogBatch {
  const bytes = new TextEncoder().encode(text);
  const position = { first: asIndex(first), term: asTerm(term), time: 0 };
  return createCommandBatch(
    { count: 1, offsets: Uint32Array.of(0, bytes.length), bytes },
    position,
  );
}

export function hardState(term: number, votedFor?: typeof A): HardState {
  return { term: asTerm(term), votedFor, commitIndex: asIndex(0) };
}

export function recoveredLog(
  runs: readonly LogBatch[],
  changes: Partial<RecoveredLog> = {},
): RecoveredLog {
  const base = { index: asIndex(0), term: asTerm(0), configuration: NO_CONFIGURATION };
  const undamaged = { damage: undefined, hardStateIntact: true, startsOver: false, cutBytes: 0 };
  return { base, checkpoint: undefined, runs, hardState: hardState(0), ...undamaged, ...changes };
}

/** Returns a fake Raft node with only the state that the checkers read. */
export function fakeRaft(terms: readonly number[], state: Partial<Raft> = {}): Raft {
  const termAt = (index: number) => terms[index - 1];
  const fields = { term: 1, commitIndex: 0, trimmedIndex: 0, role: 'follower', ...state };
  return { ...fields, termAt } as unknown as Raft;
}

export class CheckerFixture {
  readonly problems: string[] = [];
  readonly entries = new EntryRegistry((text) => this.problems.push(text));
  readonly committed = new CommittedLog(this.entries, (text) => this.problems.push(text));

  readonly problem = (text: string) => void this.problems.push(text);

  log(name: string): MemberLog {
    const { entries, problem } = this;
    const committedTerm = (index: number) => this.committed.at(index)?.term;
    const log = new MemberLog({ name, entries, reportViolation: problem, committedTerm });
    log.opened(recoveredLog([]));
    return log;
  }

  /**
   * Sets up three members, of which `durableCount` have the entries on disk, and lets the first
   * consider them committed.
   */
  commit(runs: readonly LogBatch[], durableCount: number): readonly MemberLog[] {
    const logs = ['r1', 'r2', 'r3'].map((name) => this.log(name));
    for (const [i, log] of logs.entries()) {
      const durable = log.writing({ runs });
      if (i < durableCount) durable();
    }
    this.observeCommit('r1', logs[0]!, runs, logs);
    return logs;
  }

  observeCommit(
    name: string,
    log: MemberLog,
    runs: readonly LogBatch[],
    logs: readonly MemberLog[],
  ): void {
    const terms = runs.map(({ term }) => term);
    const member = { name, log, comparedIndex: 0 };
    this.committed.checkCommitted(member, fakeRaft(terms, { commitIndex: asIndex(runs.length) }), [
      logs,
    ]);
  }

  get violationText(): string {
    return this.problems.join('\n');
  }
}
