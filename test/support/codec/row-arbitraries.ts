/** fast-check arbitraries for checkpoint rows, and a helper that encodes them. */

import * as fc from 'fast-check';
import { ByteWriter } from '../../../src/common/codec/byte-buffer.js';
import {
  type Row,
  type StateRow,
  writeRowKey,
  writeRowValue,
} from '../../../src/common/codec/checkpoint-row.js';
import { ACCESS_MODES, type Rule } from '../../../src/common/model/access.js';
import { AUDIT_ACTIONS } from '../../../src/common/model/audit-records.js';
import { asMemberId, asRevision, asSessionId } from '../../../src/common/model/id-types.js';
import { anyAcl, anyData, anyName, anyOutcome, anyPath, anyStat } from './command-arbitraries.js';

const count = fc.maxSafeNat();
const anyAuthor = fc.record({ actor: fc.string(), reason: fc.string() });
export const anyNodeRow = (path: string): fc.Arbitrary<StateRow> =>
  fc.tuple(anyStat, anyAcl, anyData, fc.option(anyAuthor)).map(([stat, acl, data, author]) => {
    return {
      table: 'node',
      path,
      author: author ?? undefined,
      acl,
      data,
      stat: { ...stat, dataLength: data.length, childCount: 0 },
    };
  });
const anyMember = fc.stringMatching(/^[0-9a-f]{16}$/).map(asMemberId);
const anyStrings = fc.array(fc.string(), { maxLength: 3 });
export const anyRule: fc.Arbitrary<Rule> = fc.oneof(
  fc.record({ kind: fc.constant('mode' as const), mode: fc.constantFrom(...ACCESS_MODES) }),
  fc.record({ kind: fc.constant('role' as const), grants: anyStrings }),
  fc.record({ kind: fc.constant('holder' as const), roles: anyStrings }),
  fc.record({
    kind: fc.constant('token' as const),
    roles: anyStrings,
    hash: fc.string(),
    expiresAt: fc.nat(),
    ttlMs: fc.nat(),
  }),
  fc.record({
    kind: fc.constant('issuer' as const),
    issuer: fc.string(),
    audience: fc.string(),
    keys: fc.string(),
    usernameClaim: fc.string(),
    groupsClaim: fc.string(),
    signInScopes: fc.string(),
    signInPrompt: fc.string(),
    keysRevision: fc.nat(),
  }),
);

/** A row of the value history: a previous version of a node. */
const anyHistoryRow: fc.Arbitrary<StateRow> = fc
  .record({
    table: fc.constant('past' as const),
    path: anyPath,
    revision: count.map(asRevision),
    ordinal: count,
    time: count,
    isDeleted: fc.boolean(),
    by: anyAuthor,
  })
  .chain((fields) => fc.constantFrom(fields, { ...fields, flags: '18446744073709551615' }))
  .chain((fields) =>
    anyNodeRow(fields.path).map((node) => ({
      ...fields,
      node: new Uint8Array(encodeRow(node).value),
    })),
  );

export const anyRow: fc.Arbitrary<StateRow> = fc.oneof(
  anyPath.chain(anyNodeRow),
  anyHistoryRow,
  fc.record({
    table: fc.constant('session' as const),
    id: count.map(asSessionId),
    secretHash: fc.uint8Array({ minLength: 32, maxLength: 32 }),
    epoch: count,
    timeoutMs: count,
    graceMs: count,
    detached: fc.boolean(),
    lastSeq: count,
    lastRevision: count.map(asRevision),
    label: fc.string({ maxLength: 40 }),
    openedTime: count,
    member: anyMember,
    namespace: fc.constantFrom('', 'staging'),
    quotaKey: fc.constantFrom('', 'token:web'),
    identities: fc.array(fc.string(), { maxLength: 3 }),
    window: fc.array(
      fc.record({
        seq: count,
        bodyHash: fc.nat(2 ** 32 - 1),
        revision: count.map(asRevision),
        outcome: anyOutcome,
      }),
      { maxLength: 4 },
    ),
  }),
  fc.record({
    table: fc.constant('origin' as const),
    member: anyMember,
    boot: count,
    number: count,
  }),
  fc.record({ table: fc.constant('version' as const), version: count, isAuto: fc.boolean() }),
  fc.record({
    table: fc.constant('override' as const),
    service: anyName,
    id: anyName,
    override: fc.record({
      action: fc.constantFrom('drain', 'block' as const),
      actor: fc.string(),
      reason: fc.string(),
      until: count,
      revision: count.map(asRevision),
    }),
  }),
  fc.record({ table: fc.constant('rule' as const), name: fc.string(), rule: anyRule }),
  fc.record({
    table: fc.constant('quota' as const),
    path: anyPath,
    limits: fc.record({ nodes: count, bytes: count }),
  }),
  fc.record({
    table: fc.constant('departure' as const),
    service: anyName,
    id: anyName,
    revision: count.map(asRevision),
    ordinal: count,
    time: count,
    reason: fc.constantFrom('closed', 'expired', 'replaced', 'restored' as const),
    address: fc.string(),
    port: fc.nat(65_535),
    sequence: count,
    createRevision: count.map(asRevision),
    incarnation: count.map(asRevision),
    session: count.map(asSessionId),
    timeoutMs: count,
    graceMs: count,
    member: fc.oneof(fc.constant('' as const), anyMember),
    actor: fc.string(),
    actorReason: fc.string(),
  }),
  fc.record({
    table: fc.constant('suspect' as const),
    path: fc.tuple(anyName, anyName).map(([service, id]) => `/services/${service}/${id}`),
    source: fc.constantFrom('session', 'probe' as const),
    revision: count.map(asRevision),
    time: count,
    timeoutMs: count,
    claimRevision: count.map(asRevision),
    data: anyData,
    acl: anyAcl,
    identities: anyStrings,
  }),
  fc.record({
    table: fc.constant('audit' as const),
    revision: count.map(asRevision),
    time: count,
    action: fc.constantFrom(...AUDIT_ACTIONS),
    subject: fc.string(),
    actor: fc.string(),
    reason: fc.string(),
  }),
);

export function encodeRow(row: StateRow): Row {
  const key = new ByteWriter();
  const value = new ByteWriter();
  writeRowKey(row, key);
  writeRowValue(row, value);
  return { key: key.finish().slice(), value: value.finish().slice() };
}
