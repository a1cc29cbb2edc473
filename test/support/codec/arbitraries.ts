/**
 * fast-check arbitraries for valid log batches, Raft configurations and Raft messages, used in
 * codec round-trip tests.
 */
import * as fc from 'fast-check';
import { encodeConfiguration } from '../../../src/common/codec/log-batch.js';
import { MEMBERSHIP_AUDIT_ACTIONS } from '../../../src/common/model/audit-records.js';
import { asIndex, asMemberId, asTerm } from '../../../src/common/model/id-types.js';
import type {
  Configuration,
  ConfiguredMember,
  LogBatch,
  SnapshotMeta,
} from '../../../src/common/model/raft-log.js';
import type { RaftMessage } from '../../../src/common/model/raft-messages.js';

const anyId = () => fc.stringMatching(/^[0-9a-f]{16}$/).map(asMemberId);
const anyTerm = () => fc.integer({ min: 1, max: 2 ** 40 }).map(asTerm);
const anyIndex = () => fc.oneof(fc.nat(300), fc.maxSafeNat()).map(asIndex);

function anyMember(): fc.Arbitrary<ConfiguredMember> {
  return fc.record({
    id: anyId(),
    name: fc.string({ unit: 'grapheme', maxLength: 40 }),
    peerAddress: fc.string({ maxLength: 40 }),
  });
}

export function anyConfiguration(): fc.Arbitrary<Configuration> {
  const members = fc.uniqueArray(anyMember(), { selector: (m) => m.id, maxLength: 9 });
  const barredNames = fc.array(
    anyMember().map(({ name }) => name),
    { maxLength: 3 },
  );
  const auditEntry = fc.record({
    action: fc.constantFrom(...MEMBERSHIP_AUDIT_ACTIONS),
    subject: fc.string({ maxLength: 40 }),
    actor: fc.string(),
    reason: fc.string(),
  });
  return fc
    .tuple(
      members,
      fc.nat(9),
      fc.array(anyId(), { maxLength: 3 }),
      barredNames,
      fc.nat(7),
      fc.option(auditEntry, { nil: undefined }),
    )
    .map(([members, voters, removed, barredNames, target, act]) => ({
      voters: members.slice(0, voters),
      learners: members.slice(voters),
      ...(removed.length > 0 && { removed }),
      ...(barredNames.length > 0 && { barred: barredNames }),
      ...(target > 0 && { target }),
      ...(act && { change: act }),
    }));
}

export function anyLogBatch(first = fc.integer({ min: 1, max: 2 ** 50 })): fc.Arbitrary<LogBatch> {
  return fc.oneof(anyCommandBatch(first), anySingleEntryBatch(first));
}

function anyCommandBatch(first: fc.Arbitrary<number>): fc.Arbitrary<LogBatch> {
  const entries = fc.array(fc.uint8Array({ maxLength: 300 }), { minLength: 1, maxLength: 20 });
  return fc.record({ first, term: anyTerm(), time: fc.maxSafeNat(), entries }).map((parts) => ({
    kind: 'command' as const,
    term: parts.term,
    first: asIndex(parts.first),
    time: parts.time,
    count: parts.entries.length,
    offsets: computeOffsets(parts.entries),
    bytes: new Uint8Array(Buffer.concat(parts.entries)),
  }));
}

function anySingleEntryBatch(first: fc.Arbitrary<number>): fc.Arbitrary<LogBatch> {
  const payload = fc.option(anyConfiguration().map(encodeConfiguration), { nil: undefined });
  return fc.record({ first, term: anyTerm(), time: fc.maxSafeNat(), payload }).map((parts) => ({
    kind: parts.payload === undefined ? ('noop' as const) : ('configuration' as const),
    term: parts.term,
    first: asIndex(parts.first),
    time: parts.time,
    count: 1,
    offsets: computeOffsets([parts.payload ?? new Uint8Array()]),
    bytes: new Uint8Array(parts.payload ?? []),
  }));
}

function computeOffsets(entries: readonly Uint8Array[]): Uint32Array {
  const offsets = new Uint32Array(entries.length + 1);
  entries.forEach((entry, i) => {
    offsets[i + 1] = offsets[i]! + entry.length;
  });
  return offsets;
}

/** Up to three consecutive log batches that follow `prevIndex`, with increasing terms. */
function anyBatchesAfter(prevIndex: number): fc.Arbitrary<LogBatch[]> {
  return fc.array(anyLogBatch(fc.constant(1)), { maxLength: 3 }).map((runs) => {
    let next = prevIndex + 1;
    return runs.map((run, i) => {
      const renumbered = { ...run, first: asIndex(next), term: asTerm(i + 1) };
      next += run.count;
      return renumbered;
    });
  });
}

function anySnapshot(): fc.Arbitrary<SnapshotMeta> {
  return fc.record({ index: anyIndex(), term: anyTerm(), configuration: anyConfiguration() });
}

export function anyRaftMessage(): fc.Arbitrary<RaftMessage> {
  const address = { from: anyId(), to: anyId(), term: anyTerm() };
  const envelope = <T extends RaftMessage['type']>(type: T) => ({
    type: fc.constant(type),
    ...address,
  });
  const round = fc.nat();
  return fc.oneof(
    fc.record({
      ...envelope('voteRequest'),
      pre: fc.boolean(),
      lastIndex: anyIndex(),
      lastTerm: anyTerm(),
      transfer: fc.boolean(),
    }),
    fc.record({ ...envelope('voteResponse'), pre: fc.boolean(), granted: fc.boolean() }),
    fc.integer({ min: 0, max: 2 ** 50 }).chain((prev) =>
      fc.record({
        ...envelope('append'),
        prevIndex: fc.constant(asIndex(prev)),
        prevTerm: anyTerm(),
        runs: anyBatchesAfter(prev),
        commitIndex: anyIndex(),
        round,
      }),
    ),
    fc.record({
      ...envelope('appendResponse'),
      accepted: fc.boolean(),
      index: anyIndex(),
      hintIndex: anyIndex(),
      hintTerm: anyTerm(),
      round,
    }),
    fc.record({ ...envelope('commit'), index: anyIndex(), indexTerm: anyTerm() }),
    fc.record({
      ...envelope('heartbeat'),
      termStartIndex: anyIndex(),
      excessIndex: anyIndex(),
      commitIndex: anyIndex(),
      round,
    }),
    fc.record({ ...envelope('heartbeatResponse'), round }),
    fc.record({ ...envelope('readRequest'), id: fc.nat() }),
    fc.record({
      ...envelope('readResponse'),
      id: fc.nat(),
      index: anyIndex(),
      lastIndex: anyIndex(),
    }),
    fc.record({
      ...envelope('installSnapshot'),
      termStartIndex: anyIndex(),
      snapshot: anySnapshot(),
    }),
    fc.record(envelope('timeoutNow')),
  );
}
