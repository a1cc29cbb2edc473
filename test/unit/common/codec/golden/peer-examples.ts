/**
 * Examples of every peer message, for the golden bytes in peer-messages.txt. The fields of an
 * example differ from each other, and every flag and enumerated value has an example of its own, so
 * that any reordering changes some bytes. Never change an example: add another.
 */
import { encodeConfiguration } from '../../../../../src/common/codec/log-batch.js';
import { CHECK_STATUSES } from '../../../../../src/common/model/health-check.js';
import {
  asClusterId,
  asIndex,
  asMemberId,
  asRevision,
  asSessionId,
  asTerm,
} from '../../../../../src/common/model/id-types.js';
import {
  MEMBER_ACTIONS,
  type MembershipRequest,
} from '../../../../../src/common/model/membership.js';
import {
  type MemberStatus,
  PEER_AUTH_MODES,
  type PeerHello,
  type PeerMessage,
} from '../../../../../src/common/model/peer-messages.js';
import type { LogBatch, LogBatchKind } from '../../../../../src/common/model/raft-log.js';
import type { RaftMessage } from '../../../../../src/common/model/raft-messages.js';

/** Examples by message type and then by name. The compiler requires an entry for a new type. */
type Examples<Message extends { readonly type: string }> = {
  readonly [Type in Message['type']]: Record<
    string,
    Omit<Extract<Message, { type: Type }>, 'type'>
  >;
};

function flatten<Message extends { readonly type: string }>(examples: Examples<Message>) {
  return Object.entries<Record<string, object>>(examples).flatMap(([type, byName]) =>
    Object.entries(byName).map(
      ([name, fields]) => [`${type} ${name}`, { type, ...fields } as Message] as const,
    ),
  );
}

/** Returns an example for each value, under that value's name. */
function eachOf<const Value extends string, Example>(
  values: readonly Value[],
  build: (value: Value) => Example,
): Record<string, Example> {
  return Object.fromEntries(values.map((value) => [value, build(value)]));
}

const HEADER = { from: asMemberId('from'), to: asMemberId('to'), term: asTerm(300) };
const MEMBER = { id: asMemberId('1111'), name: 'r1', peerAddress: '10.0.0.1:8656' };
const CONFIGURATION = { voters: [MEMBER], learners: [] };
const TIME = { boot: 11, ms: 70_000 };
const BY = { actor: 'ada', reason: 'a new rack' };
const ENTRIES = { count: 2, offsets: Uint32Array.of(0, 1, 3), bytes: Uint8Array.of(7, 8, 9) };

function createBatch(kind: LogBatchKind): LogBatch {
  const header = { kind, term: asTerm(5), first: asIndex(21), time: 1_700_000_000_000 };
  if (kind === 'command') return { ...header, ...ENTRIES };
  const bytes = kind === 'noop' ? new Uint8Array() : encodeConfiguration(CONFIGURATION);
  return { ...header, count: 1, offsets: Uint32Array.of(0, bytes.length), bytes };
}

const RAFT_MESSAGES: Examples<RaftMessage> = {
  voteRequest: eachOf(['pre', 'transfer'], (flag) => ({
    ...HEADER,
    pre: flag === 'pre',
    lastIndex: asIndex(1),
    lastTerm: asTerm(2),
    transfer: flag === 'transfer',
  })),
  voteResponse: { granted: { ...HEADER, pre: false, granted: true } },
  append: eachOf(['command', 'noop', 'configuration'], (kind) => ({
    ...HEADER,
    prevIndex: asIndex(20),
    prevTerm: asTerm(2),
    commitIndex: asIndex(3),
    round: 4,
    runs: [createBatch(kind)],
  })),
  appendResponse: {
    rejected: {
      ...HEADER,
      accepted: false,
      index: asIndex(1),
      hintIndex: asIndex(2),
      hintTerm: asTerm(3),
      round: 4,
    },
  },
  heartbeat: {
    plain: {
      ...HEADER,
      commitIndex: asIndex(1),
      termStartIndex: asIndex(2),
      excessIndex: asIndex(3),
      round: 4,
    },
  },
  heartbeatResponse: { plain: { ...HEADER, round: 1 } },
  readRequest: { plain: { ...HEADER, id: 1 } },
  readResponse: { plain: { ...HEADER, id: 1, index: asIndex(2), lastIndex: asIndex(3) } },
  installSnapshot: {
    plain: {
      ...HEADER,
      snapshot: { index: asIndex(1), term: asTerm(2), configuration: CONFIGURATION },
      termStartIndex: asIndex(3),
    },
  },
  timeoutNow: { plain: HEADER },
  commit: { plain: { ...HEADER, index: asIndex(1), indexTerm: asTerm(2) } },
};

export const STATUS: Omit<MemberStatus, 'type'> = {
  ...MEMBER,
  time: TIME,
  wallMs: 1_700_000_000_000,
  role: 'follower',
  disk: 'ok',
  diskWaitMs: 2,
  diskLatencyMs: 3,
  hasClients: false,
  sessionStreams: 4,
  storageCapacityBytes: 5,
  isSaturated: false,
  isOverloaded: false,
  hasQuorum: false,
  term: asTerm(6),
  commitIndex: asIndex(7),
  appliedIndex: asIndex(8),
  pid: 9,
  version: '0.1.0',
  maxSupportedVersion: 12,
  clientAddress: 'c:1',
  httpAddress: 'h:2',
  peerAuth: 'none',
  slowReaders: [{ service: 'web', needsMs: 13 }],
  callCounts: [{ service: 'db', requests: 15, failures: 14 }],
};
const ROLES = ['leader', 'follower', 'candidate', 'learner', 'quarantined', 'fenced'] as const;
const STATUS_FLAGS = ['hasClients', 'isSaturated', 'isOverloaded', 'hasQuorum'] as const;

const SPLIT_REQUEST = { service: 'web', term: asTerm(1), requestedAtMs: 2 };
const CALL_TIMES = {
  failures: 1,
  clientErrors: 2,
  sumUs: 3,
  maxUs: 4,
  steps: [5, 6],
  untimedCalls: 7,
  untimedFailures: 8,
  connects: 9,
  failedConnects: 10,
};

const membership = (request: MembershipRequest) => ({ deadline: TIME, number: 1, request });

export const PEER_MESSAGES = flatten<PeerMessage>({
  raft: Object.fromEntries(flatten(RAFT_MESSAGES).map(([name, message]) => [name, { message }])),
  forward: {
    plain: {
      boot: 1,
      first: 2,
      batch: ENTRIES,
      sentAt: TIME,
      timeoutsMs: [3, 4],
      usesSeq: [true, false],
    },
  },
  forwardReply: { plain: { boot: 2, next: 3, accepting: true } },
  sessionReport: {
    plain: {
      number: 1,
      touched: [{ session: asSessionId(2), epoch: 3 }],
      closed: [{ session: asSessionId(4), epoch: 5 }],
    },
  },
  sessionReportReply: {
    plain: { number: 1, term: asTerm(2), committed: asIndex(3), refused: [asSessionId(4)] },
  },
  status: {
    ...eachOf(ROLES, (role) => ({ ...STATUS, role })),
    ...eachOf(PEER_AUTH_MODES, (peerAuth) => ({ ...STATUS, peerAuth })),
    ...eachOf(STATUS_FLAGS, (flag) => ({ ...STATUS, [flag]: true })),
    stalled: { ...STATUS, disk: 'stalled' },
    readerLags: {
      ...STATUS,
      slowReaders: [],
      readerLags: [
        { root: '', service: 'web', scope: 'named', lagMs: 13, ttlMs: 16, reader: 'dns' },
      ],
    },
    cachingLags: {
      ...STATUS,
      slowReaders: [],
      readerLags: [
        { root: '', service: 'web', scope: 'named', lagMs: 13, ttlMs: 16, reader: 'eureka' },
      ],
      cachingLagCount: 1,
    },
  },
  digest: { plain: { format: 1, revision: asRevision(2), digest: '0123456789abcdef' } },
  membership: {
    ...eachOf(MEMBER_ACTIONS, (action) =>
      membership({ action, name: 'r2', isDryRun: true, by: BY }),
    ),
    join: membership({ action: 'join', member: MEMBER, by: BY }),
    voters: membership({ action: 'voters', count: 5, isDryRun: true, by: BY }),
    upgrade: membership({ action: 'upgrade', isAuto: true, isDryRun: false, by: BY }),
  },
  membershipResponse: {
    plain: {
      number: 2,
      response: { code: 'UNAVAILABLE', text: 'no leader', isSettled: true, revision: 3 },
    },
  },
  checkHeartbeats: eachOf(CHECK_STATUSES, (status) => ({
    number: 2,
    heartbeats: [{ path: '/services/web/a', checkId: 'ttl', status, timedOut: true }],
  })),
  checkHeartbeatsReply: { plain: { number: 2, refused: [3] } },
  splitReports: { plain: SPLIT_REQUEST },
  splitReportsReply: {
    plain: {
      ...SPLIT_REQUEST,
      boot: 3,
      split: 'stage',
      reports: [{ identityHash: 4, old: CALL_TIMES, new: { ...CALL_TIMES, failures: 11 } }],
    },
  },
  overdueCall: { plain: { service: 'web', id: 'a' } },
  penalty: {
    none: { service: 'web', id: 'a', state: 'none' },
    failing: { service: 'web', id: 'a', state: 'failing' },
    unresponsive: { service: 'web', id: 'a', state: 'unresponsive' },
    halfOpen: { service: 'web', id: 'a', state: 'half-open' },
  },
});

const HELLO: PeerHello = {
  minProtocolVersion: 9,
  maxProtocolVersion: 10,
  clusterEpoch: { clusterId: asClusterId('c'.repeat(32)), generation: 2, nonce: 'ab' },
  memberId: MEMBER.id,
  name: MEMBER.name,
  proof: 'proof',
};

export const HELLOS: Readonly<Record<string, PeerHello>> = {
  'hello plain': HELLO,
  'hello response': {
    ...HELLO,
    cluster: 'staging',
    remembered: { term: asTerm(3), index: asIndex(4), isRemoved: true },
  },
};
