/** fast-check arbitraries for peer messages between members, and a helper that encodes them. */

import * as fc from 'fast-check';
import { ByteWriter } from '../../../src/common/codec/byte-buffer.js';
import { encodePeerMessage } from '../../../src/common/codec/peer-messages.js';
import { ERROR_CODES } from '../../../src/common/model/errors.js';
import { CHECK_STATUSES } from '../../../src/common/model/health-check.js';
import {
  asIndex,
  asMemberId,
  asRevision,
  asSessionId,
  asTerm,
} from '../../../src/common/model/id-types.js';
import { MEMBER_ACTIONS, type MembershipRequest } from '../../../src/common/model/membership.js';
import {
  PEER_AUTH_MODES,
  type PeerMessage,
  type SessionEpoch,
} from '../../../src/common/model/peer-messages.js';
import { LAG_SCOPES } from '../../../src/common/model/reader-lag.js';
import { anyRaftMessage } from './arbitraries.js';

export const anyText = () => fc.string({ unit: 'grapheme', maxLength: 40 });
export const anyNumber = () => fc.oneof(fc.nat(300), fc.maxSafeNat());

export function anySessionEpoch(): fc.Arbitrary<SessionEpoch> {
  return fc.record({ session: anyNumber().map(asSessionId), epoch: fc.nat() });
}

const anyMemberTime = () => fc.record({ boot: anyNumber(), ms: anyNumber() });

export function anyForward(): fc.Arbitrary<PeerMessage> {
  const entries = fc.array(fc.uint8Array({ maxLength: 200 }), { maxLength: 20 });
  const fields = { boot: fc.nat(), first: fc.nat(), sentAt: anyMemberTime(), entries };
  return fc.record(fields).map(({ entries, ...header }) => {
    const offsets = new Uint32Array(entries.length + 1);
    entries.forEach((entry, i) => {
      offsets[i + 1] = offsets[i]! + entry.length;
    });
    const bytes = Uint8Array.from(entries.flatMap((entry) => [...entry]));
    const timeoutsMs = entries.map(({ length }) => 100 * length);
    return {
      type: 'forward',
      ...header,
      timeoutsMs,
      usesSeq: timeoutsMs.map((timeoutMs) => timeoutMs > 500),
      batch: { count: entries.length, offsets, bytes },
    };
  });
}

function anyMembershipRequest(): fc.Arbitrary<MembershipRequest> {
  const id = fc.stringMatching(/^[0-9a-f]{16}$/).map(asMemberId);
  const auditInfo = fc.record({ actor: anyText(), reason: anyText() });
  return fc.oneof(
    fc.record({
      action: fc.constant('upgrade' as const),
      isAuto: fc.boolean(),
      isDryRun: fc.boolean(),
      by: auditInfo,
    }),
    fc.record({
      action: fc.constant('voters' as const),
      count: fc.nat(),
      isDryRun: fc.boolean(),
      by: auditInfo,
    }),
    fc.record({
      action: fc.constantFrom(...MEMBER_ACTIONS),
      name: anyText(),
      isDryRun: fc.boolean(),
      by: auditInfo,
    }),
    fc.record({
      action: fc.constant('join' as const),
      by: auditInfo,
      member: fc.record({ id, name: anyText(), peerAddress: anyText() }),
    }),
  );
}

export function anyPeerMessage(): fc.Arbitrary<PeerMessage> {
  return fc.oneof(
    anyRaftMessage().map((message): PeerMessage => ({ type: 'raft', message })),
    anyForward(),
    fc.record({
      type: fc.constant('forwardReply' as const),
      boot: anyNumber(),
      next: anyNumber(),
      accepting: fc.boolean(),
    }),
    fc.record({
      type: fc.constant('sessionReport' as const),
      number: anyNumber(),
      touched: fc.array(anySessionEpoch()),
      closed: fc.array(anySessionEpoch()),
    }),
    fc.record({
      type: fc.constant('sessionReportReply' as const),
      number: anyNumber(),
      term: anyNumber().map(asTerm),
      committed: anyNumber().map(asIndex),
      refused: fc.array(anyNumber().map(asSessionId)),
    }),
    fc.record({
      type: fc.constant('checkHeartbeats' as const),
      number: anyNumber(),
      heartbeats: fc.array(
        fc.record({
          path: anyText(),
          checkId: anyText(),
          status: fc.constantFrom(...CHECK_STATUSES),
          timedOut: fc.boolean(),
        }),
      ),
    }),
    fc.record({
      type: fc.constant('checkHeartbeatsReply' as const),
      number: anyNumber(),
      refused: fc.array(anyNumber()),
    }),
    anySplitReportsMessage(),
    fc.record({
      type: fc.constant('status' as const),
      time: anyMemberTime(),
      id: fc.stringMatching(/^[0-9a-f]{16}$/).map(asMemberId),
      name: anyText(),
      role: fc.constantFrom('leader', 'follower', 'candidate', 'learner'),
      disk: fc.constantFrom('ok', 'stalled' as const),
      diskWaitMs: anyNumber(),
      diskLatencyMs: anyNumber(),
      wallMs: anyNumber(),
      hasClients: fc.boolean(),
      sessionStreams: fc.nat(),
      storageCapacityBytes: fc.maxSafeNat(),
      isSaturated: fc.boolean(),
      isOverloaded: fc.boolean(),
      hasQuorum: fc.boolean(),
      term: anyNumber().map(asTerm),
      commitIndex: anyNumber().map(asIndex),
      appliedIndex: anyNumber().map(asIndex),
      pid: fc.nat(),
      version: anyText(),
      maxSupportedVersion: fc.integer({ min: 1, max: 255 }),
      peerAddress: anyText(),
      clientAddress: anyText(),
      httpAddress: anyText(),
      peerAuth: fc.constantFrom(...PEER_AUTH_MODES),
      slowReaders: fc.array(fc.record({ service: anyText(), needsMs: anyNumber() })),
      readerLags: fc.array(
        fc.record({
          root: anyText(),
          service: anyText(),
          scope: fc.constantFrom(...LAG_SCOPES),
          lagMs: anyNumber(),
          ttlMs: anyNumber(),
          reader: anyText(),
        }),
      ),
      cachingLagCount: anyNumber(),
      callCounts: fc.array(
        fc.record({ service: anyText(), requests: anyNumber(), failures: anyNumber() }),
      ),
    }),
    fc.record({
      type: fc.constant('digest' as const),
      format: fc.nat(),
      revision: anyNumber().map(asRevision),
      digest: fc.stringMatching(/^[0-9a-f]{16}$/),
    }),
    fc.record({
      type: fc.constant('membership' as const),
      deadline: anyMemberTime(),
      number: anyNumber(),
      request: anyMembershipRequest(),
    }),
    fc.record({
      type: fc.constant('membershipResponse' as const),
      number: anyNumber(),
      response: fc.record({
        code: fc.constantFrom(undefined, ...ERROR_CODES),
        text: anyText(),
        isSettled: fc.boolean(),
        revision: anyNumber().map(asRevision),
      }),
    }),
  );
}

export function encodePeerMessages(messages: readonly PeerMessage[]): Uint8Array {
  const writer = new ByteWriter();
  for (const message of messages) encodePeerMessage(message, writer);
  return writer.finish();
}

function anySplitReportsMessage() {
  const request = { service: anyText(), term: anyNumber().map(asTerm), requestedAtMs: anyNumber() };
  const times = fc.record({
    failures: anyNumber(),
    clientErrors: anyNumber(),
    sumUs: anyNumber(),
    maxUs: anyNumber(),
    steps: fc.array(anyNumber()),
    untimedCalls: anyNumber(),
    untimedFailures: anyNumber(),
    connects: anyNumber(),
    failedConnects: anyNumber(),
  });
  return fc.oneof(
    fc.record({ type: fc.constant('splitReports' as const), ...request }),
    fc.record({
      type: fc.constant('splitReportsReply' as const),
      ...request,
      boot: anyNumber(),
      split: anyText(),
      reports: fc.array(fc.record({ identityHash: anyNumber(), old: times, new: times }), {
        maxLength: 2,
      }),
    }),
  );
}
