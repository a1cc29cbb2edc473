/**
 * The part of one member's state that the invariants check, computed once per state: its in-memory
 * and durable logs, as lists of entry identifiers from index 1, and its commit index.
 */
import { decodeConfiguration } from '../../../../src/common/codec/log-batch.js';
import type { MemberId } from '../../../../src/common/model/id-types.js';
import type { Configuration, LogBatch } from '../../../../src/common/model/raft-log.js';
import type { Role } from '../../../../src/server/raft/raft.js';
import { toPlainEntries } from '../entries.js';
import type { WorldMember } from './member.js';
import { getPrivateState } from './raft-introspection.js';

export interface MemberView {
  readonly self: MemberId;
  readonly role: Role;
  readonly term: number;
  readonly durableTerm: number;
  readonly commitIndex: number;
  /** The highest index that the member considers durable. */
  readonly durableIndex: number;
  readonly log: readonly string[];
  readonly durable: readonly string[];
  readonly applied: readonly string[];
  /** The voters and removed members in the member's current configuration. */
  readonly voters: string;
}

/**
 * Returns a string that identifies each entry: its term, kind and content, or its voters for a
 * configuration entry.
 */
export function toEntryIds(batches: readonly LogBatch[]): string[] {
  return batches.flatMap((run) =>
    run.kind === 'configuration'
      ? [`${run.term}:configuration:${formatVoters(decodeConfiguration(run.bytes)!)}`]
      : toPlainEntries([run]).map(({ term, kind, text }) => `${term}:${kind}:${text}`),
  );
}

/**
 * Formats a configuration with one letter per voter, followed by each removed member with a minus
 * sign.
 */
function formatVoters({ voters, removed = [] }: Configuration): string {
  return `${voters.map(({ id }) => id).join('')}${removed.map((id) => `-${id}`).join('')}`;
}

/** Returns the voters and removed members according to the last configuration entry in `log`. */
export function votersAtLogEnd(log: readonly string[], initialVoters: string): string {
  const last = log.findLast((entryId) => entryId.includes(':configuration:'));
  return last === undefined ? initialVoters : last.slice(last.lastIndexOf(':') + 1);
}

export function parseEntryTerm(entryId: string | undefined): number {
  return entryId === undefined ? 0 : Number.parseInt(entryId, 10);
}

export function createMemberView(member: WorldMember): MemberView {
  const { raft, disk, applied } = member;
  const { log } = getPrivateState(raft);
  const { trimmed, lastIndex } = log;
  const batches = log.read((trimmed.index + 1) as typeof lastIndex, lastIndex);
  const { role, term, commitIndex, durableIndex } = raft;
  const inMemory = [...disk.state.slice(0, trimmed.index), ...toEntryIds(batches)];
  const durable = [...disk.state, ...toEntryIds(disk.runs)];
  return {
    self: member.options.self,
    role,
    term,
    durableTerm: disk.hardState.term,
    commitIndex,
    durableIndex,
    log: inMemory,
    durable,
    applied,
    voters: formatVoters(raft.configuration),
  };
}
