/**
 * The configurations in which a majority may have committed what a member reports as committed.
 *
 * A leader counts replicas in its latest configuration (thesis 4.1). Where two voters are a
 * majority, a follower completes that count with its own disk, so it can be the first to commit an
 * entry, under a configuration that it has not received yet. That is safe: the leader's
 * configuration differs from the committed one by one voter, so their majorities overlap, and no
 * candidate wins in either without the entry.
 */

import type { Configuration } from '../../../../src/common/model/raft-log.js';
import type { Raft } from '../../../../src/server/raft/raft.js';

export class CommitConfigurations {
  /** By term, the latest configuration of its leader. It outlives the leader, as its messages do. */
  readonly #ofLeader = new Map<number, Configuration>();

  /** Call for every member after every event. */
  observe(raft: Raft): void {
    if (raft.role === 'leader') this.#ofLeader.set(raft.term, raft.configuration);
  }

  of(raft: Raft): readonly Configuration[] {
    // The settled one counts because a change may have entered the log since the count was made.
    const configurations = new Set([raft.configuration, raft.committedConfiguration]);
    // A leader counts replicas only for entries of its own term (thesis 3.6.2).
    const ofLeader = this.#ofLeader.get(raft.termAt(raft.commitIndex) ?? 0);
    if (ofLeader !== undefined) configurations.add(ofLeader);
    return [...configurations];
  }
}
