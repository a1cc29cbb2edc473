/**
 * What the invariants look at in one member's state, drawn once per state: its logs in memory and on disk as
 * lists of identities from index 1 on, and what it says is committed.
 */
import { decodeConfiguration } from '../../../../src/codec/log-batch.js';
import type { MemberId } from '../../../../src/model/ids.js';
import type { Configuration, Run } from '../../../../src/model/raft-log.js';
import type { Role } from '../../../../src/raft/raft.js';
import { entriesOf } from '../entries.js';
import type { WorldMember } from './member.js';
import { stateOf } from './opened.js';

export interface View {
  readonly self: MemberId;
  readonly role: Role;
  readonly term: number;
  readonly durableTerm: number;
  readonly commitIndex: number;
  /** Up to here it counts its log as on its disk. */
  readonly durableIndex: number;
  readonly log: readonly string[];
  readonly durable: readonly string[];
  readonly applied: readonly string[];
  /** Who votes, as it takes it, and who was removed. */
  readonly voters: string;
}

/** An entry by all that tells it apart; a configuration by who votes. */
export function identitiesOf(runs: readonly Run[]): string[] {
  return runs.flatMap((run) =>
    run.kind === 'configuration'
      ? [`${run.term}:configuration:${votersOf(decodeConfiguration(run.bytes)!)}`]
      : entriesOf([run]).map(({ term, kind, text }) => `${term}:${kind}:${text}`),
  );
}

/** One letter each: those that vote, and behind a minus those that were removed. */
function votersOf({ voters, removed = [] }: Configuration): string {
  return `${voters.map(({ id }) => id).join('')}${removed.map((id) => `-${id}`).join('')}`;
}

/** Who votes where the log ends so, and who was removed. */
export function votersBy(log: readonly string[], founders: string): string {
  const last = log.findLast((identity) => identity.includes(':configuration:'));
  return last === undefined ? founders : last.slice(last.lastIndexOf(':') + 1);
}

export function termOf(identity: string | undefined): number {
  return identity === undefined ? 0 : Number.parseInt(identity, 10);
}

export function viewOf(member: WorldMember): View {
  const { raft, disk, applied } = member;
  const { log } = stateOf(raft);
  const { trimmed, lastIndex } = log;
  const runs = log.read((trimmed.index + 1) as typeof lastIndex, lastIndex);
  const { role, term, commitIndex, durableIndex } = raft;
  const inMemory = [...disk.state.slice(0, trimmed.index), ...identitiesOf(runs)];
  const durable = [...disk.state, ...identitiesOf(disk.runs)];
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
    voters: votersOf(raft.configuration),
  };
}
