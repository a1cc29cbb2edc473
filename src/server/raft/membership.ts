/**
 * The history of Raft membership configurations by log index. A configuration takes effect when it
 * is appended and is reverted if its entry is truncated (thesis 4.1), so this list mirrors the log
 * exactly. This file also enforces that each change affects a single member.
 *
 * Invariant: the first record is at or below the trim point, indexes increase, and the last record
 * is in effect.
 */
import { decodeConfiguration } from '../../common/codec/log-batch.js';
import { assert } from '../../common/lib/assert.js';
import type { Index, MemberId } from '../../common/model/id-types.js';
import { quorumSize } from '../../common/model/membership.js';
import type { Configuration, LogBatch } from '../../common/model/raft-log.js';

interface ConfigurationRecord {
  readonly index: Index;
  readonly configuration: Configuration;
  readonly voterIds: readonly MemberId[];
}

export class ConfigurationHistory {
  #records: ConfigurationRecord[];

  constructor(index: Index, configuration: Configuration) {
    this.#records = [createRecord(index, configuration)];
  }

  get latest(): ConfigurationRecord {
    return this.#records.at(-1)!;
  }

  /**
   * The membership configuration as of the last compacted log entry. A snapshot taken at that entry
   * must carry it.
   */
  get base(): Configuration {
    return this.#records[0]!.configuration;
  }

  /** Returns the configuration in effect at an index at or after the trim point. */
  at(index: Index): Configuration {
    const record = this.#records.findLast((candidate) => candidate.index <= index);
    assert(record !== undefined, 'configurations before the trim point have been discarded');
    return record.configuration;
  }

  /**
   * Returns whether `id` is a voter in the configuration in force at `commitIndex`, or in any later
   * one.
   */
  mayBeVoter(id: MemberId, commitIndex: Index): boolean {
    const committedPosition = this.#records.findLastIndex(
      (candidate) => candidate.index <= commitIndex,
    );
    return this.#records
      .slice(committedPosition)
      .some((candidate) => candidate.voterIds.includes(id));
  }

  /** Records a configuration batch. Call it for every batch that is appended to the log. */
  append(logBatch: LogBatch): void {
    if (logBatch.kind !== 'configuration') return;
    const configuration = decodeConfiguration(logBatch.bytes);
    assert(configuration !== undefined, 'a configuration batch must contain a valid configuration');
    this.#records.push(createRecord(logBatch.first, configuration));
  }

  truncate(from: Index): void {
    while (this.#records.length > 1 && this.latest.index >= from) this.#records.pop();
  }

  trim(to: Index): void {
    while (this.#records.length > 1 && this.#records[1]!.index <= to) this.#records.shift();
  }

  restart(index: Index, configuration: Configuration): void {
    this.#records = [createRecord(index, configuration)];
  }
}

function createRecord(index: Index, configuration: Configuration): ConfigurationRecord {
  return { index, configuration, voterIds: configuration.voters.map((voter) => voter.id) };
}

export function isVoter(configuration: Configuration, id: MemberId): boolean {
  return configuration.voters.some((voter) => voter.id === id);
}

export function memberIds(configuration: Configuration): MemberId[] {
  return [...configuration.voters, ...configuration.learners].map((member) => member.id);
}

/**
 * Returns the single member in which two configurations differ: added, removed, promoted, demoted
 * or readdressed. Returns `undefined` if none or several differ, or if no voter would remain. The
 * majorities of two configurations that differ by one voter overlap (thesis 4.1), which makes the
 * change safe.
 */
export function findChangedMember(
  before: Configuration,
  after: Configuration,
): MemberId | undefined {
  const old = fingerprintMembers(before);
  const next = fingerprintMembers(after);
  if (after.voters.length === 0 || next.size !== memberIds(after).length) return undefined;
  const ids = new Set([...old.keys(), ...next.keys()]);
  const changedIds = [...ids].filter((id) => old.get(id) !== next.get(id));
  return changedIds.length === 1 ? changedIds[0] : undefined;
}

/** Returns whether both configurations have the same members. Their other fields may differ. */
export function hasSameMembers(before: Configuration, after: Configuration): boolean {
  const old = fingerprintMembers(before);
  const next = fingerprintMembers(after);
  const hasSameSize = next.size === memberIds(after).length && next.size === old.size;
  return hasSameSize && [...next].every(([id, fingerprint]) => old.get(id) === fingerprint);
}

/** Serializes each member's role, name and address, so that configurations can be compared. */
function fingerprintMembers(configuration: Configuration): Map<MemberId, string> {
  const fingerprints = new Map<MemberId, string>();
  for (const { id, name, peerAddress } of configuration.voters) {
    fingerprints.set(id, JSON.stringify(['voter', name, peerAddress]));
  }
  for (const { id, name, peerAddress } of configuration.learners) {
    fingerprints.set(id, JSON.stringify(['learner', name, peerAddress]));
  }
  return fingerprints;
}

type VoteResult = 'won' | 'lost' | 'pending';

/**
 * Returns the greatest value that a majority of the voters has reached. Returns 0 without voters,
 * so a member that knows no voters never commits anything.
 */
export function quorumValue(values: number[]): number {
  if (values.length === 0) return 0;
  values.sort((a, b) => b - a);
  return values[quorumSize(values.length) - 1]!;
}

/** Tallies an election. Only the votes of `voters` count. */
export function voteResult(
  voters: readonly MemberId[],
  votes: ReadonlyMap<MemberId, boolean>,
): VoteResult {
  const needed = quorumSize(voters.length);
  let granted = 0;
  let rejected = 0;
  for (const voter of voters) {
    const vote = votes.get(voter);
    if (vote === true) granted += 1;
    if (vote === false) rejected += 1;
  }
  if (granted >= needed) return 'won';
  return rejected > voters.length - needed ? 'lost' : 'pending';
}
