/**
 * Tests the claims of Ongaro's Raft thesis beyond the basic algorithm: one test per claim, grouped
 * by section.
 */
import { describe, expect, it } from 'vitest';
import { createConfiguration, toEntryBatch, toMemberId } from '../../../support/raft/entries.js';
import { RaftCluster, TICKS } from './support/cluster.js';
import { forge } from './support/forge.js';
import {
  createClusterWithLeader,
  ELECTION_TICKS,
  getLogEntries,
  propose,
  send,
  sentBy,
  takeMessagesFrom,
} from './support/thesis.js';

describe('thesis 3.10: leadership transfer', () => {
  it('during a leadership transfer the leader rejects proposals, and the target wins without waiting for a timeout', () => {
    const cluster = createClusterWithLeader(['a', 'b', 'c']);
    cluster.act('a', ({ raft }) => {
      expect(raft.transferLeadership(toMemberId('b'))).toBe(true);
      expect(raft.propose(toEntryBatch(['x']), 0)).toBeUndefined();
    });
    cluster.settle();
    expect(cluster.get('b').raft).toMatchObject({ role: 'leader', term: 2 });
  });

  it('a leadership transfer is aborted after an election timeout if the target does not respond', () => {
    const cluster = createClusterWithLeader(['a', 'b', 'c']);
    cluster.isolate('b');
    cluster.act('a', ({ raft }) => raft.transferLeadership(toMemberId('b')));
    cluster.tick('a', TICKS.heartbeatTicks);
    cluster.settle();
    cluster.tick('a', ELECTION_TICKS - TICKS.heartbeatTicks);
    expect(cluster.get('a').raft).toMatchObject({ role: 'leader', isTransferring: false });
  });
});

describe('thesis 3.5: entries that a follower acknowledges', () => {
  it('a follower does not acknowledge entries that a new leader overwrites before they are written to disk', () => {
    const { raft } = new RaftCluster(['a', 'b', 'c']).get('b');
    raft.step(forge('a→b append term=1 prev=0@0 commit=0 1@1:x,y,z'.split(' ')));
    raft.step(forge('c→b append term=2 prev=0@0 commit=0 1@2:w'.split(' ')));
    const ready = raft.takeReady()!;
    expect(ready.write?.runs).toMatchObject([{ first: 1, count: 1, term: 2 }]);
    expect(ready.sendAfterPersist).toMatchObject([{ to: 'c', accepted: true, index: 1 }]);
  });
});

describe('thesis 10.2.1: a new leader that received a commit notice as a follower, before its own write was durable', () => {
  it('a new leader does not count entries from the previous term against its uncommitted-bytes limit when they commit after the election', () => {
    const limits = { uncommittedBytesMax: 8 };
    const { raft } = new RaftCluster(['a', 'b', 'c'], { limits }).get('b');
    const receive = (text: string): void => raft.step(forge(text.split(' ')));
    receive('a→b append term=1 prev=0@0 commit=0 1@1:xxxx');
    receive('a→b commit term=1 entry=1@1');
    receive('a→b timeoutNow term=1');
    const vote = raft.takeReady()!;
    receive('c→b voteResponse term=2 granted');
    raft.persisted(vote.token);
    expect(raft).toMatchObject({ role: 'leader', commitIndex: 1 });
    raft.persisted(raft.takeReady()!.token);
    receive('c→b appendResponse term=2 index=2');
    expect(raft).toMatchObject({ commitIndex: 2 });
    expect(raft.propose(toEntryBatch(['1234']), 0)).toBe(3);
    expect(raft.propose(toEntryBatch(['5678']), 0)).toBe(4);
  });
});

describe('thesis 4: membership', () => {
  it('4.1: a configuration takes effect as soon as it is appended to the log', () => {
    const cluster = createClusterWithLeader(['a', 'b', 'c']);
    cluster.act('a', ({ raft }) => raft.proposeConfiguration(createConfiguration(['a', 'b'])));
    propose(cluster, 'a', 'x');
    cluster.cut('a', 'c');
    cluster.settle();
    expect(cluster.get('a').raft.commitIndex).toBe(3);
  });

  it('4.1: the leader allows one membership change at a time, and none before it commits an entry of its own term', () => {
    const cluster = createClusterWithLeader(['a', 'b', 'c']);
    const next = createConfiguration(['a', 'b', 'c', '+d']);
    cluster.act('a', ({ raft }) => {
      expect(raft.proposeConfiguration(createConfiguration(['a', 'b']))).toBe('accepted');
      expect(raft.proposeConfiguration(next)).toBe('pending');
    });
    const newCluster = new RaftCluster(['a', 'b', 'c']);
    newCluster.tick('a', ELECTION_TICKS);
    send(newCluster, 'b→a voteResponse term=1 pre granted');
    send(newCluster, 'b→a voteResponse term=1 granted');
    expect(newCluster.get('a').raft.role).toBe('leader');
    expect(newCluster.get('a').raft.proposeConfiguration(next)).toBe('pending');
  });

  it('4.1: the leader rejects a configuration that members could not decode (oversized member ID)', () => {
    const cluster = createClusterWithLeader(['a', 'b', 'c']);
    const next = createConfiguration(['a', 'b', 'c', `+${'d'.repeat(600)}`]);
    cluster.act('a', ({ raft }) => expect(raft.proposeConfiguration(next)).toBe('invalid'));
    expect(cluster.get('a').raft.configuration).toEqual(createConfiguration(['a', 'b', 'c']));
  });

  it('4.1: a member responds to a vote request from a peer that is not in its configuration', () => {
    const cluster = new RaftCluster(['a', 'b', 'c']);
    send(cluster, 'x→b voteRequest term=1 last=0@0');
    expect(takeMessagesFrom(cluster, 'b')).toMatchObject([{ to: 'x', granted: true }]);
  });

  it('4.2.1: a learner replicates entries, but does not count toward quorum and never campaigns', () => {
    const cluster = createClusterWithLeader(['a', 'b', '+c']);
    cluster.isolate('b');
    propose(cluster, 'a', 'x');
    cluster.settle();
    expect(getLogEntries(cluster, 'c')).toEqual(getLogEntries(cluster, 'a'));
    expect(cluster.get('a').raft.commitIndex).toBe(1);
    cluster.tick('c', 10 * ELECTION_TICKS);
    expect(cluster.get('c').raft.role).toBe('follower');
  });

  it('4.2.1: a learner is not promoted while it lacks entries that the leader has trimmed', () => {
    const cluster = createClusterWithLeader(['a', 'b', '+c']);
    cluster.cut('a', 'c');
    for (const value of ['x', 'y', 'z']) propose(cluster, 'a', value);
    cluster.settle();
    cluster.act('a', ({ raft }) => {
      raft.applied(raft.commitIndex);
      raft.trim(raft.commitIndex);
      expect(raft.proposeConfiguration(createConfiguration(['a', 'b', 'c']))).toBe('pending');
    });
  });

  it('4.2.1: a learner that responds is not promoted while it lags by more than an election timeout', () => {
    const cluster = new RaftCluster(['a', 'b', '+c'], { limits: { appendBytesMax: 1 } });
    cluster.elect('a');
    const { raft } = cluster.get('a');
    const deliverAllButLearnerAppends = () => {
      while (cluster.deliver(({ type, to }) => to !== 'c' || type === 'heartbeat') > 0);
    };
    for (const value of ['x', 'y', 'z']) propose(cluster, 'a', value);
    deliverAllButLearnerAppends();
    const learner = raft.configuration.learners[0]!.id;
    expect(raft.hasCaughtUp(learner)).toBe(true);
    for (let i = 0; i < 2.5 * ELECTION_TICKS; i++) {
      cluster.tick('a');
      deliverAllButLearnerAppends();
    }
    expect(raft.hasCaughtUp(learner)).toBe(false);
    cluster.settle();
    expect(raft.hasCaughtUp(learner)).toBe(true);
  });

  it('4.2.2: a leader that removes itself leads until the change commits, without counting itself toward quorum', () => {
    const cluster = createClusterWithLeader(['a', 'b', 'c']);
    cluster.act('a', ({ raft }) => raft.proposeConfiguration(createConfiguration(['b', 'c'])));
    cluster.deliver(sentBy('a'));
    cluster.deliver(sentBy('b'));
    expect(cluster.get('a').raft).toMatchObject({ role: 'leader', commitIndex: 1 });
    cluster.deliver(sentBy('c'));
    expect(cluster.get('a').raft).toMatchObject({ role: 'follower', commitIndex: 2 });
    cluster.tick('a', 10 * ELECTION_TICKS);
    expect(cluster.get('a').raft.role).toBe('follower');
  });

  it('4.2.3: members with a live leader ignore vote requests, so removed members cannot disrupt the cluster', () => {
    const cluster = createClusterWithLeader(['a', 'b', 'c']);
    send(cluster, 'c→b voteRequest term=7 last=9@6');
    send(cluster, 'c→a voteRequest term=7 last=9@6');
    expect(cluster.get('b').raft.term).toBe(1);
    expect(cluster.get('a').raft).toMatchObject({ role: 'leader', term: 1 });
    expect(cluster.take()).toEqual([]);
  });
});

describe('thesis 5: compaction', () => {
  it('a snapshot carries index, term and configuration, and replication resumes after it is installed', () => {
    const cluster = createClusterWithLeader(['a', 'b', 'c']);
    cluster.isolate('c');
    propose(cluster, 'a', 'x', 'y');
    cluster.settle();
    cluster.get('a').checkpoint();
    propose(cluster, 'a', 'z');
    cluster.heal();
    cluster.settle();
    cluster.tick('a', TICKS.heartbeatTicks);
    cluster.settle();
    expect(cluster.get('c').installing?.snapshot).toMatchObject({ index: 3, term: 1 });
    cluster.install('c');
    cluster.settle();
    expect(cluster.get('c').applied.map((entry) => entry.text)).toEqual(['', 'x', 'y', 'z']);
    expect(cluster.get('c').raft.configuration).toEqual(cluster.get('a').raft.configuration);
  });
});

describe('thesis 6: clients', () => {
  it('6.2: a leader steps down when it has no contact with a quorum for an election timeout', () => {
    const cluster = createClusterWithLeader(['a', 'b', 'c']);
    cluster.isolate('a');
    cluster.tick('a', 2 * ELECTION_TICKS);
    expect(cluster.get('a').raft).toMatchObject({ role: 'follower', leader: undefined });
  });

  it('6.4: a new leader delays reads until the no-op entry of its own term is committed', () => {
    const cluster = new RaftCluster(['a', 'b', 'c']);
    cluster.tick('a', ELECTION_TICKS);
    send(cluster, 'b→a voteResponse term=1 pre granted');
    send(cluster, 'b→a voteResponse term=1 granted');
    cluster.act('a', ({ raft }) => raft.readIndex(1));
    send(cluster, 'b→a heartbeatResponse term=1 round=1');
    expect(cluster.get('a').reads).toEqual([]);
    cluster.settle();
    expect(cluster.get('a').reads).toEqual([{ id: 1, index: 1, lastIndex: 1 }]);
  });

  it('6.4: heartbeats sent for a read reset the timer for periodic heartbeats', () => {
    const cluster = createClusterWithLeader(['a', 'b', 'c']);
    const takeHeartbeatCount = () => cluster.take(sentBy('a', 'heartbeat')).length;
    cluster.tick('a', TICKS.heartbeatTicks - 1);
    takeHeartbeatCount();
    cluster.act('a', ({ raft }) => raft.readIndex(1));
    expect(takeHeartbeatCount()).toBe(2);
    cluster.tick('a', TICKS.heartbeatTicks - 1);
    expect(takeHeartbeatCount()).toBe(0);
    cluster.tick('a');
    expect(takeHeartbeatCount()).toBe(2);
  });

  it('6.4: a deposed leader fails reads instead of serving them', () => {
    const cluster = createClusterWithLeader(['a', 'b', 'c']);
    cluster.isolate('a');
    cluster.elect('b');
    propose(cluster, 'b', 'x');
    cluster.settle();
    cluster.act('a', ({ raft }) => raft.readIndex(1));
    cluster.tick('a', 2 * ELECTION_TICKS);
    expect(cluster.get('a')).toMatchObject({ reads: [], readsFailed: [1] });
  });

  it('6.4: a follower serves reads at an index that the leader has confirmed', () => {
    const cluster = createClusterWithLeader(['a', 'b', 'c']);
    propose(cluster, 'a', 'x');
    cluster.settle();
    cluster.act('b', ({ raft }) => raft.readIndex(1));
    cluster.settle();
    expect(cluster.get('b').reads).toEqual([{ id: 1, index: 2, lastIndex: 2 }]);
  });
});

describe('thesis 9.6: pre-vote', () => {
  it('with pre-vote, a partitioned member never increments its term and does not disrupt the leader on rejoining', () => {
    const cluster = createClusterWithLeader(['a', 'b', 'c']);
    cluster.isolate('c');
    cluster.tick('c', 100 * ELECTION_TICKS);
    expect(cluster.get('c').raft.term).toBe(1);
    cluster.heal();
    cluster.tick('a', TICKS.heartbeatTicks);
    cluster.settle();
    expect(cluster.get('a').raft).toMatchObject({ role: 'leader', term: 1 });
    expect(cluster.get('c').raft.leader).toBe('a');
  });

  it('granting a pre-vote changes neither the term nor the persisted vote', () => {
    const cluster = new RaftCluster(['a', 'b', 'c']);
    send(cluster, 'a→b voteRequest term=1 last=0@0 pre');
    send(cluster, 'c→b voteRequest term=1 last=0@0 pre');
    expect(takeMessagesFrom(cluster, 'b')).toMatchObject([{ granted: true }, { granted: true }]);
    expect(cluster.get('b').disk.hardState).toMatchObject({ term: 0, votedFor: undefined });
  });
});

describe('thesis 10.2: performance', () => {
  it('10.2.1: the leader sends appends before its own disk write completes, and entries can commit without that write', () => {
    const cluster = createClusterWithLeader(['a', 'b', 'c']);
    cluster.get('a').isSlow = true;
    propose(cluster, 'a', 'x');
    cluster.settle();
    expect(cluster.get('b').applied.at(-1)?.text).toBe('x');
    expect(cluster.get('a').applied).toHaveLength(1);
    cluster.get('a').persist();
    expect(cluster.get('a').applied.at(-1)?.text).toBe('x');
  });

  it('10.2.2: proposals made before the next flush are batched into one append, and appends are pipelined', () => {
    const cluster = createClusterWithLeader(['a', 'b']);
    cluster.act('a', ({ raft }) => {
      raft.propose(toEntryBatch(['x']), 0);
      raft.propose(toEntryBatch(['y']), 0);
    });
    propose(cluster, 'a', 'z');
    const appends = cluster.take(sentBy('a', 'append'));
    expect(appends).toMatchObject([
      { runs: [{ first: 2 }, { first: 3 }] },
      { runs: [{ first: 4 }] },
    ]);
  });
});
