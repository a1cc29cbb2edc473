/**
 * Checks Raft membership (I9, I10). A member's configuration is the last one in its own log. The
 * log changes one member at a time, and only after the previous change and an entry of the leader's
 * own term are committed. A removed member never returns, and a learner becomes a voter only after
 * catching up. No two voters share a name: a dead member is removed before its replacement votes,
 * or the quorum would grow.
 */

import type { MemberId } from '../../../../src/common/model/id-types.js';
import { quorumSize } from '../../../../src/common/model/membership.js';
import type { Configuration, ConfiguredMember } from '../../../../src/common/model/raft-log.js';
import type { Raft } from '../../../../src/server/raft/raft.js';
import type { ReportViolation } from '../../interfaces.js';
import type { CommittedLog } from './committed.js';
import type { Entry, EntryRegistry, RecordedConfiguration } from './entries.js';

export interface ConfigurationCheckerDeps {
  readonly initialConfiguration: Configuration;
  readonly entries: Pick<EntryRegistry, 'get' | 'configurations'>;
  readonly committed: Pick<CommittedLog, 'at' | 'last'>;
  /** Maximum lag in log bytes at which a learner may be promoted. */
  readonly lagBytesMax: number;
  /** Returns the last index that is durable on a member's disk. */
  getDurableIndex(id: MemberId): number;
  readonly problem: ReportViolation;
  /** Called for each committed membership change. */
  onChangeCommitted(): void;
}

type ObservedRaftState = Pick<Raft, 'configuration' | 'lastIndex'>;

export class ConfigurationChecker {
  readonly #deps: ConfigurationCheckerDeps;
  readonly #lastObserved = new WeakMap<object, ObservedRaftState>();
  readonly #removed = new Set<MemberId>();
  /** The number of items of `entries.configurations` that have been checked. */
  #checkedCount = 0;
  /** The last committed configuration and its log index. */
  #lastCommitted: { readonly index: number; readonly configuration: Configuration };

  constructor(deps: ConfigurationCheckerDeps) {
    this.#deps = deps;
    this.#lastCommitted = { index: 0, configuration: deps.initialConfiguration };
  }

  /** Returns whether a member's removal is committed, which makes it permanent. */
  isRemoved(id: MemberId): boolean {
    return this.#removed.has(id);
  }

  get committedConfiguration(): Configuration {
    return this.#lastCommitted.configuration;
  }

  /**
   * Returns whether these members form a quorum under every pending configuration, and after the
   * promotion of any learner. A leader may promote a learner that was healthy only a moment ago.
   */
  isQuorum(ids: ReadonlySet<MemberId>): boolean {
    const { committed, entries } = this.#deps;
    const uncommitted = entries.configurations.filter(({ entry }) => entry.index > committed.last);
    const possible = [
      this.committedConfiguration,
      ...uncommitted.map(({ configuration }) => configuration),
    ];
    const next = possible.flatMap(({ voters, learners }) =>
      learners.map((learner) => ({ voters: [...voters, learner] })),
    );
    return [...possible, ...next].every(
      ({ voters }) => voters.filter(({ id }) => ids.has(id)).length >= quorumSize(voters.length),
    );
  }

  /**
   * Checks new configurations. Call it after every simulation event, once the committed log is up
   * to date.
   */
  step(): void {
    const { configurations } = this.#deps.entries;
    for (; this.#checkedCount < configurations.length; this.#checkedCount++)
      this.#checkChange(configurations[this.#checkedCount]!);
    for (let next = this.#findNextCommitted(); next !== undefined; next = this.#findNextCommitted())
      this.#markCommitted(next);
  }

  checkMember(name: string, raft: Raft): void {
    const { configuration, lastIndex } = raft;
    const lastObserved = this.#lastObserved.get(raft);
    if (lastObserved?.configuration === configuration && lastObserved.lastIndex === lastIndex)
      return;
    const fromLog = this.#findLatestInLog(raft);
    if (fromLog === undefined) return;
    this.#lastObserved.set(raft, { configuration, lastIndex });
    const [actual, expected] = [configuration, fromLog].map(describe);
    if (actual !== expected)
      this.#deps.problem(`R12: ${name} uses ${actual}, but its log has ${expected}`);
  }

  /**
   * Returns the last configuration in a member's log, or undefined if that entry has not been
   * submitted to its disk yet.
   */
  #findLatestInLog(raft: Raft): Configuration | undefined {
    const { entries } = this.#deps;
    const { configurationIndex, trimmedIndex } = raft;
    const term = raft.termAt(configurationIndex);
    if (
      configurationIndex > trimmedIndex &&
      term !== undefined &&
      entries.get(configurationIndex, term) === undefined
    )
      return undefined;
    let latest: RecordedConfiguration | undefined;
    for (const recorded of entries.configurations) {
      const { index, term } = recorded.entry;
      const isInLog =
        index > trimmedIndex ? raft.termAt(index) === term : this.#isCommitted(recorded);
      if (isInLog && index > (latest?.entry.index ?? 0)) latest = recorded;
    }
    return latest?.configuration ?? this.#deps.initialConfiguration;
  }

  #isCommitted({ entry }: RecordedConfiguration): boolean {
    return this.#deps.committed.at(entry.index)?.term === entry.term;
  }

  #findNextCommitted(): RecordedConfiguration | undefined {
    return this.#deps.entries.configurations
      .filter(
        (recorded) =>
          recorded.entry.index > this.#lastCommitted.index && this.#isCommitted(recorded),
      )
      .sort((a, b) => a.entry.index - b.entry.index)[0];
  }

  #markCommitted({ entry, configuration }: RecordedConfiguration): void {
    const remainingIds = new Set(listMembers(configuration).map(({ id }) => id));
    for (const { id } of listMembers(this.committedConfiguration))
      if (!remainingIds.has(id)) this.#removed.add(id);
    this.#lastCommitted = { index: entry.index, configuration };
    this.#deps.onChangeCommitted();
  }

  /** Checks a configuration entry that has just appeared in its leader's log. */
  #checkChange({ entry, configuration: next }: RecordedConfiguration): void {
    const { committed, problem } = this.#deps;
    const report = (message: string) =>
      problem(`${message}, at ${entry.index} of term ${entry.term}`);
    const before = this.#findPreviousConfiguration(entry);
    if (before.open)
      report('I9: a membership change was proposed before the previous one was committed');
    const lastTerm = committed.at(committed.last)?.term ?? 0;
    if (lastTerm < entry.term)
      report('R7: a membership change was proposed before any entry of its term was committed');
    const changedIds = findChangedMembers(before.configuration, next);
    if (changedIds.length > 1) report(`I9: ${changedIds.length} members change at once`);
    this.#checkMembers(before.configuration, next, report);
    const names = next.voters.map(({ name }) => name);
    if (new Set(names).size < names.length) report(`R16: two voters have the same name: ${names}`);
  }

  #checkMembers(before: Configuration, next: Configuration, report: ReportViolation): void {
    const forgottenIds = (before.removed ?? []).filter((id) => next.removed?.includes(id) !== true);
    if (forgottenIds.length > 0)
      report(`R15: the removal of ${forgottenIds} is no longer recorded`);
    for (const { id, name } of listMembers(next))
      if (this.#removed.has(id)) report(`I10: ${name} ${id} was removed, and is a member again`);
    for (const { id, name } of next.voters) {
      if (before.voters.some((voter) => voter.id === id)) continue;
      const lag = this.#computeLagBytes(id);
      if (lag > this.#deps.lagBytesMax) report(`R14: ${name} is promoted, and lacks ${lag} bytes`);
    }
  }

  /** Returns the bytes of committed entries that a member lacks. */
  #computeLagBytes(id: MemberId): number {
    const { committed, getDurableIndex } = this.#deps;
    let bytes = 0;
    for (let index = getDurableIndex(id) + 1; index <= committed.last; index++)
      bytes += committed.at(index)!.bytes.length;
    return bytes;
  }

  /**
   * Returns the configuration that preceded this entry in its log. `open` is true if that one is
   * not committed either.
   */
  #findPreviousConfiguration(entry: Entry): {
    readonly configuration: Configuration;
    readonly open: boolean;
  } {
    const { committed, entries } = this.#deps;
    let { index, previousTerm: term } = entry;
    while (--index > committed.last && term !== undefined) {
      const candidate = entries.get(index, term);
      const recorded = entries.configurations.find((other) => other.entry === candidate);
      if (recorded !== undefined) return { configuration: recorded.configuration, open: true };
      term = candidate?.previousTerm;
    }
    const committedConfiguration = entries.configurations
      .filter((recorded) => recorded.entry.index <= index && this.#isCommitted(recorded))
      .sort((a, b) => b.entry.index - a.entry.index)[0];
    return {
      configuration: committedConfiguration?.configuration ?? this.#deps.initialConfiguration,
      open: false,
    };
  }
}

function listMembers({ voters, learners }: Configuration): readonly ConfiguredMember[] {
  return [...voters, ...learners];
}

/** Returns the ids of the members that are added, removed, promoted or demoted. */
function findChangedMembers(before: Configuration, next: Configuration): readonly MemberId[] {
  const getRoleCode = ({ voters, learners }: Configuration, id: MemberId) =>
    voters.some((candidate) => candidate.id === id)
      ? 2
      : Number(learners.some((candidate) => candidate.id === id));
  const ids = new Set([...listMembers(before), ...listMembers(next)].map(({ id }) => id));
  return [...ids].filter((id) => getRoleCode(before, id) !== getRoleCode(next, id));
}

const descriptionCache = new WeakMap<Configuration, string>();

function describe(configuration: Configuration): string {
  let text = descriptionCache.get(configuration);
  if (text === undefined) {
    const { voters, learners, removed = [], barred = [] } = configuration;
    const ids = [voters, learners].map((members) => members.map(({ id }) => id).sort());
    text = `voters ${ids[0]}, learners ${ids[1]}, removed ${removed}, barred ${barred}`;
    descriptionCache.set(configuration, text);
  }
  return text;
}
