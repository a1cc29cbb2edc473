/** Tests the command codec: commands round-trip through bytes, and invalid input is rejected. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ByteWriter } from '../../../../src/common/codec/byte-buffer.js';
import {
  decodeCommand,
  encodeBody,
  encodeCommand,
  getRequiredVersion,
  peekEnvelope,
  validateBody,
} from '../../../../src/common/codec/command.js';
import {
  FIRST_VERSION,
  MAX_SUPPORTED_VERSION,
} from '../../../../src/common/model/cluster-version.js';
import type { CommandBody, Envelope } from '../../../../src/common/model/command.js';
import { asMemberId, asSessionId } from '../../../../src/common/model/id-types.js';
import { TRANSACTION_OPERATIONS_MAX } from '../../../../src/common/model/limits.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { anyCommandBody } from '../../../support/codec/command-arbitraries.js';
import { propertyRuns } from '../../../support/runner/property-runs.js';
import { encodeEntry, getRequiredVersion as versionOf } from '../../../support/state/driver.js';

const count = fc.oneof(fc.nat(), fc.maxSafeNat());
const envelopeFor = (kind: Envelope['kind']): fc.Arbitrary<Envelope> =>
  fc.record(
    {
      kind: fc.constant(kind),
      origin: fc.record({
        member: fc.stringMatching(/^[0-9a-f]{16}$/).map(asMemberId),
        boot: count,
        number: count,
      }),
      session: count.map(asSessionId),
      epoch: count,
      seq: count,
      ackedSeq: count,
      identities: fc.array(fc.string({ maxLength: 20 }), { maxLength: 4 }),
      namespace: fc.constantFrom('staging', 'a.b-c_1'),
      hidesSuspects: fc.constant(true as const),
    },
    { requiredKeys: ['kind', 'origin', 'session', 'epoch', 'seq', 'ackedSeq', 'identities'] },
  );
const anyCommand = anyCommandBody.chain((body) =>
  fc.tuple(envelopeFor(body.kind), fc.constant(body)),
);

function encodeToBytes(envelope: Envelope, body: CommandBody): Uint8Array {
  const writer = new ByteWriter();
  encodeCommand(envelope, encodeBody(body), writer, versionOf(body));
  return writer.finish().slice();
}

describe('command encoding', () => {
  it('any command round-trips through encoding and decoding', async () => {
    await fc.assert(
      fc.property(anyCommand, ([envelope, body]) => {
        const decoded = decodeCommand(encodeToBytes(envelope, body));
        expect(decoded?.envelope).toEqual(envelope);
        expect(decoded?.body).toEqual(body);
      }),
    );
  });

  it('the envelope of a command can be read even when its body is invalid', async () => {
    await fc.assert(
      fc.property(anyCommand, ([envelope, body]) => {
        const bytes = encodeToBytes(envelope, body);
        // An unfinished number, because a whole one could be an optional field.
        const withTrailingByte = new Uint8Array([...bytes, 0xff]);
        expect(peekEnvelope(withTrailingByte)).toEqual(envelope);
        expect(decodeCommand(withTrailingByte)).toBeUndefined();
      }),
    );
  });

  it('the body hash of a command depends only on the body, not on the envelope', async () => {
    const envelope = { ...(await fc.sample(envelopeFor('set'), 1))[0]!, seq: 1 };
    const body = { kind: 'set', path: '/a', data: new Uint8Array([1]), version: 1 } as const;
    const hash = (b: CommandBody, e = envelope) => decodeCommand(encodeToBytes(e, b))!.bodyHash;
    expect(hash(body, { ...envelope, seq: 7 })).toBe(hash(body, { ...envelope, seq: 8 }));
    expect(hash({ ...body, version: 2 })).not.toBe(hash(body));
    expect(hash({ ...body, path: '/b' })).not.toBe(hash(body));
  });

  it('the body hash is 0 for a command without a sequence number, which needs no retry detection', async () => {
    const envelope = { ...(await fc.sample(envelopeFor('set'), 1))[0]!, seq: 0 };
    const body = { kind: 'set', path: '/a', data: new Uint8Array([1]), version: 1 } as const;
    expect(decodeCommand(encodeToBytes(envelope, body))!.bodyHash).toBe(0);
  });

  it('an encoded command starts with the cluster version needed to read it', () => {
    const bytes = encodeEntry({ kind: 'raiseVersion', version: 9 });
    expect(getRequiredVersion(bytes)).toBe(9);
    expect(getRequiredVersion(encodeEntry({ kind: 'skip' }))).toBe(FIRST_VERSION);
    const unknownKindBytes = encodeEntry({ kind: 'skip' });
    unknownKindBytes[1] = 255;
    expect(getRequiredVersion(unknownKindBytes)).toBe(MAX_SUPPORTED_VERSION + 1);
    bytes[0] = 1;
    expect(
      decodeCommand(bytes),
      'a version raise with an understated version prefix',
    ).toBeUndefined();
  });

  // An optional last field takes no bytes if it is absent. The log batch records the length of each
  // command, so a truncation in front of that field is detected there (log-batch.test.ts).
  it('a command truncated at any offset fails to decode, except before an optional last field', async () => {
    await fc.assert(
      fc.property(anyCommand, ([envelope, body]) => {
        const bytes = encodeToBytes(envelope, body);
        const decodable = [...bytes.keys()].filter((end) => decodeCommand(bytes.subarray(0, end)));
        const withoutOptionalField = { ...body, by: undefined, extension: undefined };
        const { length } = encodeToBytes(envelope, withoutOptionalField as CommandBody);
        expect(decodable).toEqual(length < bytes.length ? [length] : []);
      }),
      { numRuns: propertyRuns(100) },
    );
  });

  it('decoding a command never throws on random or corrupted bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        decodeCommand(bytes);
        peekEnvelope(bytes);
      }),
    );
    await fc.assert(
      fc.property(anyCommand, fc.nat(), fc.nat(255), ([envelope, body], offset, value) => {
        const bytes = encodeToBytes(envelope, body);
        bytes[offset % bytes.length] = value;
        const decoded = decodeCommand(bytes);
        if (decoded !== undefined) expect(validateBody(decoded.body)).toBeUndefined();
      }),
      { numRuns: propertyRuns(300) },
    );
  });
});

describe('validation of a command body before it is proposed', () => {
  const create = {
    kind: 'create',
    path: '/a',
    data: new Uint8Array(),
    nodeKind: 'persistent',
    sequential: false,
    ttlMs: 0,
    acl: [],
  } as const;
  const register = {
    kind: 'register',
    service: 's',
    id: 'i',
    address: 'h',
    port: 1,
    data: new Uint8Array(),
    isStatic: false,
    takeover: false,
  } as const;
  const openSession = {
    kind: 'openSession',
    secretHash: new Uint8Array(32),
    timeoutMs: 10_000,
    graceMs: 0,
    label: '',
  } as const;
  const quota = {
    kind: 'setQuota',
    path: '/a',
    limits: { nodes: 1, bytes: 0 },
    actor: 'ann',
    reason: '',
  } as const;
  const settings = {
    kind: 'setSettings',
    service: 's',
    data: new Uint8Array(),
    version: 0,
    actor: 'ann',
    reason: '',
  } as const;
  const role = { kind: 'role', grants: ['read web'] } as const;
  const rule = { kind: 'setRule', name: 'dev', rule: role, actor: '', reason: '' } as const;
  const holder = { kind: 'holder', roles: ['caller'] } as const;
  const token = { kind: 'token', roles: ['caller'], hash: 'ab'.repeat(32), expiresAt: 0 } as const;
  const issuer = {
    kind: 'issuer',
    issuer: 'https://a.b',
    audience: 'r',
    keys: '',
    usernameClaim: '',
    groupsClaim: '',
    signInScopes: '',
    signInPrompt: '',
    keysRevision: 0,
  } as const;
  const keySet = (key: object) => JSON.stringify({ keys: [key] });
  const oversizedData = new Uint8Array(1024 * 1024 + 1);
  const set = { kind: 'set', path: '/a', data: new Uint8Array(), version: -1 } as const;
  const tooManyOperations = Array.from({ length: TRANSACTION_OPERATIONS_MAX + 1 }, () => set);
  const rows: [string, CommandBody, string][] = [
    ['relative path', { ...create, path: 'a' }, 'INVALID_ARGUMENT'],
    [
      'invalid path in a transaction operation',
      { kind: 'transact', guards: [], operations: [{ ...set, path: '' }] },
      'INVALID_ARGUMENT',
    ],
    [
      'invalid path in a transaction guard',
      { kind: 'transact', guards: [{ path: '//' }], operations: [] },
      'INVALID_ARGUMENT',
    ],
    [
      'too many operations',
      { kind: 'transact', guards: [], operations: tooManyOperations },
      'TOO_LARGE',
    ],
    ['data beyond 1 MiB', { ...create, data: oversizedData }, 'TOO_LARGE'],
    ['data beyond 1 MiB in a set', { ...set, data: oversizedData }, 'TOO_LARGE'],
    ['version below -1', { ...set, version: -2 }, 'INVALID_ARGUMENT'],
    ['fractional version', { ...set, version: 0.5 }, 'INVALID_ARGUMENT'],
    ['ttl on a persistent node', { ...create, ttlMs: 5 }, 'INVALID_ARGUMENT'],
    ['ttl node without ttl', { ...create, nodeKind: 'ttl' }, 'INVALID_ARGUMENT'],
    [
      'ACL with undefined permission bits',
      { ...create, acl: [{ scheme: 'x', id: '', permissions: 32 }] },
      'INVALID_ARGUMENT',
    ],
    [
      'ACL scheme with a colon',
      { ...create, acl: [{ scheme: 'x:y', id: '', permissions: 1 }] },
      'INVALID_ARGUMENT',
    ],
    ['slash in an id', { ...register, id: 'a/b' }, 'INVALID_ARGUMENT'],
    ['empty service', { ...register, service: '' }, 'INVALID_ARGUMENT'],
    ['no address', { ...register, address: '' }, 'INVALID_ARGUMENT'],
    ['port beyond 16 bits', { ...register, port: 65_536 }, 'INVALID_ARGUMENT'],
    ['session timeout below the minimum', { ...openSession, timeoutMs: 1999 }, 'INVALID_ARGUMENT'],
    [
      'session timeout above the maximum',
      { ...openSession, timeoutMs: 600_001 },
      'INVALID_ARGUMENT',
    ],
    ['session timeout of NaN', { ...openSession, timeoutMs: Number.NaN }, 'INVALID_ARGUMENT'],
    ['grace longer than the timeout', { ...openSession, graceMs: 10_001 }, 'INVALID_ARGUMENT'],
    ['grace period below the minimum', { ...openSession, graceMs: 249 }, 'INVALID_ARGUMENT'],
    ['oversized session label', { ...openSession, label: 'é'.repeat(129) }, 'TOO_LARGE'],
    ['quota below zero', { ...quota, limits: { nodes: -1, bytes: 0 } }, 'INVALID_ARGUMENT'],
    ['oversized audit reason', { ...quota, reason: 'x'.repeat(1025) }, 'TOO_LARGE'],
    ['oversized service settings', { ...settings, data: oversizedData }, 'TOO_LARGE'],
    ['settings with an invalid version', { ...settings, version: -2 }, 'INVALID_ARGUMENT'],
    ['role that grants nothing', { ...rule, rule: { ...role, grants: [] } }, 'INVALID_ARGUMENT'],
    [
      'grant with an unknown verb',
      { ...rule, rule: { ...role, grants: ['see web'] } },
      'INVALID_ARGUMENT',
    ],
    [
      'grant without a target',
      { ...rule, rule: { ...role, grants: ['read'] } },
      'INVALID_ARGUMENT',
    ],
    [
      'grant with two targets',
      { ...rule, rule: { ...role, grants: ['read a b'] } },
      'INVALID_ARGUMENT',
    ],
    [
      'grant with an invalid path',
      { ...rule, rule: { ...role, grants: ['read /a/'] } },
      'INVALID_ARGUMENT',
    ],
    [
      'role binding for an identity without a scheme',
      { ...rule, name: 'ann', rule: holder },
      'INVALID_ARGUMENT',
    ],
    ['invalid CIDR range', { ...rule, name: 'ip:10.0.0.0/33', rule: holder }, 'INVALID_ARGUMENT'],
    [
      'access mode rule with a name',
      { ...rule, rule: { kind: 'mode', mode: 'open' } },
      'INVALID_ARGUMENT',
    ],
    ['malformed token hash', { ...rule, rule: { ...token, hash: 'secret' } }, 'INVALID_ARGUMENT'],
    ['issuer name with a colon', { ...rule, name: 'a:b', rule: issuer }, 'INVALID_ARGUMENT'],
    [
      'issuer without TLS',
      { ...rule, rule: { ...issuer, issuer: 'http://a.b' } },
      'INVALID_ARGUMENT',
    ],
    [
      'issuer without an audience',
      { ...rule, rule: { ...issuer, audience: '' } },
      'INVALID_ARGUMENT',
    ],
    [
      'key set URL without TLS',
      { ...rule, rule: { ...issuer, keys: 'http://a.b' } },
      'INVALID_ARGUMENT',
    ],
    ['invalid key set', { ...rule, rule: { ...issuer, keys: '{}' } }, 'INVALID_ARGUMENT'],
    [
      'private key of an issuer',
      { ...rule, rule: { ...issuer, keys: keySet({ kty: 'RSA', d: 'x' }) } },
      'INVALID_ARGUMENT',
    ],
    [
      'shared secret of an issuer',
      { ...rule, rule: { ...issuer, keys: keySet({ kty: 'oct', k: 'x' }) } },
      'INVALID_ARGUMENT',
    ],
    [
      'oversized key set',
      { ...rule, rule: { ...issuer, keys: keySet({ kty: 'RSA', n: 'x'.repeat(65_536) }) } },
      'TOO_LARGE',
    ],
    [
      'too many grants',
      { ...rule, rule: { ...role, grants: Array.from({ length: 257 }, () => 'read web') } },
      'TOO_LARGE',
    ],
    ['invalid path in a recursive delete', { kind: 'deleteTree', path: '/a/' }, 'INVALID_ARGUMENT'],
    [
      'guard on more data than a node holds',
      { kind: 'transact', guards: [{ path: '/a', data: oversizedData }], operations: [] },
      'TOO_LARGE',
    ],
    [
      'secret hash of the wrong length',
      { ...openSession, secretHash: new Uint8Array(16) },
      'INVALID_ARGUMENT',
    ],
  ];
  it.each(rows)('rejects an invalid command body: %s', (_, body, code) => {
    expect(validateBody(body)?.code).toBe(code);
  });

  it('the validation error for an invalid service name or instance ID names the field', () => {
    const bodies = [
      { ...register, id: 'x'.repeat(256) },
      { ...register, service: 'a/b' },
    ];
    expect(bodies.map((body) => validateBody(body)?.message)).toEqual([
      mentioning('id:', '255'),
      mentioning('service:', '/'),
    ]);
  });

  it('valid command bodies pass validation', () => {
    const rules = [
      rule,
      { ...rule, rule: token },
      { ...rule, rule: issuer },
      { ...rule, rule: { ...issuer, issuer: 'urn:a', keys: keySet({ kty: 'RSA', n: 'x' }) } },
      { ...rule, name: 'ip:10.0.0.0/8', rule: holder },
    ];
    for (const body of [create, register, openSession, set, quota, settings, ...rules])
      expect(validateBody(body)).toBeUndefined();
    expect(validateBody({ ...create, path: '/', sequential: true })).toBeUndefined();
  });
});

it('an encoded body is not overwritten when further bodies are encoded, including large ones', () => {
  const bodies = Array.from({ length: 2_000 }, (_, i): CommandBody => {
    const data = new Uint8Array(i % 100 === 0 ? 100_000 : 100).fill(i);
    return { kind: 'set', path: `/${i}`, data, version: -1 };
  });
  const encodedBodies = bodies.map(encodeBody);
  const freshCopies = bodies.map((body) => encodeBody(body).slice());
  expect(encodedBodies.every((bytes, i) => Buffer.compare(bytes, freshCopies[i]!) === 0)).toBe(
    true,
  );
});
