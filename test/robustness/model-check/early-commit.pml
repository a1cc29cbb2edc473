/*
 * Spin model of early commit (docs/design/consensus.md) for three voters. It checks that no two
 * entries are committed at one index, and that a new leader has every committed entry.
 *
 * An entry is represented by its term. Messages are never removed, which covers delay, loss,
 * duplication and reordering. An election is one step, after which its voters' logs are durable.
 * Terms and truncations are durable at once. Membership changes, snapshots and reads are left to
 * test/tools/model-check.mjs, which runs the production code.
 *
 * The macros TERMS and ENTRIES set the bounds. Each of these macros removes one rule, and must
 * cause a violation:
 *   COMMIT_ANY_PREFIX   A follower commits a durable prefix that ends in an earlier term.
 *   ANNOUNCE_UNSYNCED   The leader announces an entry that is not on its own disk.
 *   ANNOUNCE_OLD_TERM   The leader announces an entry of an earlier term.
 */
#define MEMBERS 3

/* Index 0 is unused and has term 0, as do the indexes after `last`. */
typedef Log { byte termAt[ENTRIES + 1]; byte last }

Log logs[MEMBERS];
byte term[MEMBERS];
byte durableIndex[MEMBERS];
byte announcedIndex[MEMBERS];
bool isLeader[MEMBERS];

/* By term: its leader, the entries that it has sent, and a bit for each announced index. */
byte leaderOf[TERMS + 1];
Log appends[TERMS + 1];
byte announcements[TERMS + 1];

/* History variable: what any member has considered committed. */
Log committed;

hidden byte i, position;

#define LAST_TERM(m) logs[m].termAt[logs[m].last]
#define IS_UP_TO_DATE(candidate, voter) (LAST_TERM(candidate) > LAST_TERM(voter) || \
  LAST_TERM(candidate) == LAST_TERM(voter) && logs[candidate].last >= logs[voter].last)
#define CAN_WIN(m, voter) (term[m] < TERMS && term[voter] < TERMS && IS_UP_TO_DATE(m, voter))

inline commitTo(m, upTo) {
  for (i : 1 .. upTo) {
    assert(i > committed.last || committed.termAt[i] == logs[m].termAt[i]);
    committed.termAt[i] = logs[m].termAt[i]
  }
  committed.last = (upTo > committed.last -> upTo : committed.last)
}

/* truncateLog in src/server/raft/state.ts. Keeps the entries up to `keep`. */
inline truncateLog(m, keep) {
  for (i : keep + 1 .. ENTRIES) { logs[m].termAt[i] = 0 }
  logs[m].last = keep;
  durableIndex[m] = (durableIndex[m] > keep -> keep : durableIndex[m]);
  announcedIndex[m] = (announcedIndex[m] > keep -> 0 : announcedIndex[m])
}

/* commitAnnouncedIndex in src/server/raft/follower.ts. */
inline commitAnnouncedIndex(m) {
  position = (announcedIndex[m] < durableIndex[m] -> announcedIndex[m] : durableIndex[m]);
#ifndef COMMIT_ANY_PREFIX
  position = (logs[m].termAt[position] == logs[m].termAt[announcedIndex[m]] -> position : 0);
#endif
  commitTo(m, position);
  announcedIndex[m] = (position == announcedIndex[m] -> 0 : announcedIndex[m])
}

/* sendCommitIndex in src/server/raft/leader.ts. */
inline announce(m) {
#ifdef ANNOUNCE_UNSYNCED
  position = logs[m].last;
#else
  position = durableIndex[m];
#endif
#ifndef ANNOUNCE_OLD_TERM
  position = (logs[m].termAt[position] == term[m] -> position : 0);
#endif
  if
  :: isLeader[m] && position > 0 -> announcements[term[m]] = announcements[term[m]] | 1 << position
  :: else
  fi
}

inline propose(m) {
  if
  :: logs[m].last < ENTRIES -> logs[m].last++; logs[m].termAt[logs[m].last] = term[m]
  :: else
  fi;
  for (i : 1 .. ENTRIES) { appends[term[m]].termAt[i] = logs[m].termAt[i] }
  announce(m)
}

/* Reduces the state space: drops the messages of a term that no follower can enter again. */
inline dropStaleMessages() {
  for (position : 1 .. TERMS) {
    if
    :: term[(leaderOf[position] + 1) % MEMBERS] > position &&
       term[(leaderOf[position] + 2) % MEMBERS] > position ->
       for (i : 1 .. ENTRIES) { appends[position].termAt[i] = 0 }
       announcements[position] = 0;
       leaderOf[position] = (term[leaderOf[position]] > position -> 0 : leaderOf[position])
    :: else
    fi
  }
  skip
}

inline persistVote(m) {
  durableIndex[m] = logs[m].last;
  commitAnnouncedIndex(m)
}

inline elect(m, voter) {
  term[m] = 1 + (term[voter] > term[m] -> term[voter] : term[m]);
  term[voter] = term[m];
  isLeader[voter] = false;
  isLeader[m] = true;
  leaderOf[term[m]] = m;
  persistVote(m);
  persistVote(voter);
  for (i : 1 .. committed.last) { assert(logs[m].termAt[i] == committed.termAt[i]) }
  propose(m);
  dropStaleMessages()
}

/* Receives the first entry of the leader of term `t` that the member lacks. */
inline stepAppend(m, t) {
  position = 1;
  do
  :: position <= logs[m].last && logs[m].termAt[position] == appends[t].termAt[position] ->
     position++
  :: else -> break
  od;
  if
  :: t >= term[m] && position <= ENTRIES && appends[t].termAt[position] > 0 ->
     term[m] = t;
     isLeader[m] = false;
     truncateLog(m, position - 1);
     logs[m].termAt[position] = appends[t].termAt[position];
     logs[m].last = position;
     dropStaleMessages()
  :: else
  fi
}

inline stepCommit(m, at) {
  if
  :: at > announcedIndex[m] && announcements[term[m]] & 1 << at &&
     logs[m].termAt[at] == appends[term[m]].termAt[at] ->
     announcedIndex[m] = at;
     commitAnnouncedIndex(m)
  :: else
  fi
}

/* The ordinary rule: two members have acknowledged an entry in the term in which it was proposed. */
inline commitByQuorum(m, other) {
  position = (durableIndex[m] < durableIndex[other] -> durableIndex[m] : durableIndex[other]);
  if
  :: term[m] == term[other] &&
     logs[m].termAt[position] == term[m] && logs[other].termAt[position] == term[m] ->
     commitTo(m, position)
  :: else
  fi
}

#define self _pid

active [MEMBERS] proctype member() {
  byte choice;
end:
  do
  /* By symmetry, the first election is that of member 0 by member 1. */
  :: d_step {
       (self == 0 || term[0] > 0) && CAN_WIN(self, (self + 1) % MEMBERS) ->
       elect(self, (self + 1) % MEMBERS)
     }
  :: d_step { term[0] > 0 && CAN_WIN(self, (self + 2) % MEMBERS) -> elect(self, (self + 2) % MEMBERS) }
  :: d_step { isLeader[self] -> propose(self) }
  :: d_step {
       durableIndex[self] < logs[self].last ->
       durableIndex[self]++;
       commitAnnouncedIndex(self);
       commitByQuorum(self, (self + 1) % MEMBERS);
       commitByQuorum(self, (self + 2) % MEMBERS);
       announce(self)
     }
  /* A power failure. */
  :: d_step {
       durableIndex[self] < logs[self].last ->
       truncateLog(self, durableIndex[self]);
       announcedIndex[self] = 0;
       isLeader[self] = false
     }
  :: atomic { select (choice : 1 .. TERMS); d_step { stepAppend(self, choice); choice = 0 } }
  :: atomic {
       leaderOf[term[self]] != self ->
       select (choice : 1 .. ENTRIES);
       d_step { stepCommit(self, choice); choice = 0 }
     }
  od
}
