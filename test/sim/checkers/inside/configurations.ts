/**
 * Checks Raft membership (I9, I10). A member's configuration is the last one in its own log. The
 * log changes one member at a time, and only after the previous change and an entry of the leader's
 * own term are committed. A removed member never returns, and a learner becomes a voter only after
 * catching up. No two voters share a name: a dead member is removed before its replacement votes,
 * or the quorum would grow.
 */

import type { MemberId } from '../../../../src/model/ids.js';
import { quorumSize } from '../../../../src/model/membership.js';
import type { Configuration, ConfiguredMember } from '../../../../src/model/raft-log.js';
import type { Raft } from '../../../../src/raft/raft.js';
import type { Problem } from '../../parts.js';
import type { Committed } from './committed.js';
import type { Entries, Entry, NotedConfiguration } from './entries.js';

export interface ConfigurationsHost {
  readonly founders: Configuration;
  readonly entries: Pick<Entries, 'get' | 'configurations'>;
  readonly committed: Pick<Committed, 'at' | 'last'>;
  /** Maximum lag in log bytes at which a learner may be promoted. */
  readonly lagBytesMax: number;
  /** Returns the last index that is durable on a member's disk. */
  durableOf(id: MemberId): number;
  readonly problem: Problem;
  /** Called for each committed membership change. */
  changed(): void;
}

type Seen = Pick<Raft, 'configuration' | 'lastIndex'>;

export class Configurations {
  readonly #host: ConfigurationsHost;
  readonly #seen = new WeakMap<object, Seen>();
  readonly #removed = new Set<MemberId>();
  /** The number of items of `entries.configurations` that have been checked. */
  #judged = 0;
  /** The last committed configuration and its log index. */
  #settled: { readonly index: number; readonly configuration: Configuration };

  constructor(host: ConfigurationsHost) {
    this.#host = host;
    this.#settled = { index: 0, configuration: host.founders };
  }

  /** Returns whether a member's removal is committed, which makes it permanent. */
  isRemoved(id: MemberId): boolean {
    return this.#removed.has(id);
  }

  get settled(): Configuration {
    return this.#settled.configuration;
  }

  /**
   * Returns whether these members form a quorum under every pending configuration, and after the
   * promotion of any learner. A leader may promote a learner that was healthy only a moment ago.
   */
  isQuorum(ids: ReadonlySet<MemberId>): boolean {
    const { committed, entries } = this.#host;
    const open = entries.configurations.filter(({ entry }) => entry.index > committed.last);
    const known = [this.settled, ...open.map(({ configuration }) => configuration)];
    const next = known.flatMap(({ voters, learners }) =>
      learners.map((learner) => ({ voters: [...voters, learner] })),
    );
    return [...known, ...next].every(
      ({ voters }) => voters.filter(({ id }) => ids.has(id)).length >= quorumSize(voters.length),
    );
  }

  /**
   * Checks new configurations. Call it after every simulation event, once the committed log is up
   * to date.
   */
  step(): void {
    const { configurations } = this.#host.entries;
    for (; this.#judged < configurations.length; this.#judged++)
      this.#judge(configurations[this.#judged]!);
    for (let next = this.#nextSettled(); next !== undefined; next = this.#nextSettled())
      this.#settle(next);
  }

  look(name: string, raft: Raft): void {
    const { configuration, lastIndex } = raft;
    const seen = this.#seen.get(raft);
    if (seen?.configuration === configuration && seen.lastIndex === lastIndex) return;
    const known = this.#latestIn(raft);
    if (known === undefined) return;
    this.#seen.set(raft, { configuration, lastIndex });
    const [here, there] = [configuration, known].map(describe);
    if (here !== there) this.#host.problem(`R12: for ${name} count ${here}; its log says ${there}`);
  }

  /**
   * Returns the last configuration in a member's log, or undefined if that entry has not been
   * submitted to its disk yet.
   */
  #latestIn(raft: Raft): Configuration | undefined {
    const { entries } = this.#host;
    const { configurationIndex: at, trimmedIndex } = raft;
    const term = raft.termAt(at);
    if (at > trimmedIndex && term !== undefined && entries.get(at, term) === undefined)
      return undefined;
    let latest: NotedConfiguration | undefined;
    for (const noted of entries.configurations) {
      const { index, term } = noted.entry;
      const isHere = index > trimmedIndex ? raft.termAt(index) === term : this.#isCommitted(noted);
      if (isHere && index > (latest?.entry.index ?? 0)) latest = noted;
    }
    return latest?.configuration ?? this.#host.founders;
  }

  #isCommitted({ entry }: NotedConfiguration): boolean {
    return this.#host.committed.at(entry.index)?.term === entry.term;
  }

  #nextSettled(): NotedConfiguration | undefined {
    return this.#host.entries.configurations
      .filter((noted) => noted.entry.index > this.#settled.index && this.#isCommitted(noted))
      .sort((a, b) => a.entry.index - b.entry.index)[0];
  }

  #settle({ entry, configuration }: NotedConfiguration): void {
    const stays = new Set(membersOf(configuration).map(({ id }) => id));
    for (const { id } of membersOf(this.settled)) if (!stays.has(id)) this.#removed.add(id);
    this.#settled = { index: entry.index, configuration };
    this.#host.changed();
  }

  /** Checks a configuration entry that has just appeared in its leader's log. */
  #judge({ entry, configuration: next }: NotedConfiguration): void {
    const { committed, problem } = this.#host;
    const say = (what: string) => problem(`${what}, at ${entry.index} of term ${entry.term}`);
    const before = this.#before(entry);
    if (before.open) say('I9: a membership change was proposed before the previous one was committed');
    const lastTerm = committed.at(committed.last)?.term ?? 0;
    if (lastTerm < entry.term) say('R7: a membership change was proposed before any entry of its term was committed');
    const changed = differences(before.configuration, next);
    if (changed.length > 1) say(`I9: ${changed.length} members change at once`);
    this.#judgeMembers(before.configuration, next, say);
    const names = next.voters.map(({ name }) => name);
    if (new Set(names).size < names.length) say(`R16: two voters bear one name: ${names}`);
  }

  #judgeMembers(before: Configuration, next: Configuration, say: Problem): void {
    const lost = (before.removed ?? []).filter((id) => next.removed?.includes(id) !== true);
    if (lost.length > 0) say(`R15: it is forgotten that ${lost} was removed`);
    for (const { id, name } of membersOf(next))
      if (this.#removed.has(id)) say(`I10: ${name} ${id} was removed, and counts again`);
    for (const { id, name } of next.voters) {
      if (before.voters.some((voter) => voter.id === id)) continue;
      const lag = this.#lagOf(id);
      if (lag > this.#host.lagBytesMax) say(`R14: ${name} is to vote, and lacks ${lag} bytes`);
    }
  }

  /** Returns the bytes of committed entries that a member lacks. */
  #lagOf(id: MemberId): number {
    const { committed, durableOf } = this.#host;
    let bytes = 0;
    for (let index = durableOf(id) + 1; index <= committed.last; index++)
      bytes += committed.at(index)!.bytes.length;
    return bytes;
  }

  /**
   * Returns the configuration that preceded this entry in its log. `open` is true if that one is
   * not committed either.
   */
  #before(entry: Entry): { readonly configuration: Configuration; readonly open: boolean } {
    const { committed, entries } = this.#host;
    let { index, before: term } = entry;
    while (--index > committed.last && term !== undefined) {
      const one = entries.get(index, term);
      const noted = entries.configurations.find((other) => other.entry === one);
      if (noted !== undefined) return { configuration: noted.configuration, open: true };
      term = one?.before;
    }
    const settled = entries.configurations
      .filter((noted) => noted.entry.index <= index && this.#isCommitted(noted))
      .sort((a, b) => b.entry.index - a.entry.index)[0];
    return { configuration: settled?.configuration ?? this.#host.founders, open: false };
  }
}

function membersOf({ voters, learners }: Configuration): readonly ConfiguredMember[] {
  return [...voters, ...learners];
}

/** Returns the ids of the members that are added, removed, promoted or demoted. */
function differences(before: Configuration, next: Configuration): readonly MemberId[] {
  const roleIn = ({ voters, learners }: Configuration, id: MemberId) =>
    voters.some((one) => one.id === id) ? 2 : Number(learners.some((one) => one.id === id));
  const ids = new Set([...membersOf(before), ...membersOf(next)].map(({ id }) => id));
  return [...ids].filter((id) => roleIn(before, id) !== roleIn(next, id));
}

const described = new WeakMap<Configuration, string>();

function describe(configuration: Configuration): string {
  let text = described.get(configuration);
  if (text === undefined) {
    const { voters, learners, removed = [], barred = [] } = configuration;
    const ids = [voters, learners].map((members) => members.map(({ id }) => id).sort());
    text = `${ids[0]}, learn ${ids[1]}, gone ${removed}, barred ${barred}`;
    described.set(configuration, text);
  }
  return text;
}
