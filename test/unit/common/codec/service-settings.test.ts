/**
 * Tests the JSON encoding of service settings: valid settings round-trip, and malformed stored data
 * is ignored or rejected without throwing.
 */

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  encodeSettings,
  parseSettings,
  validateSettings,
} from '../../../../src/common/codec/service-settings.js';
import { parseObject } from '../../../../src/common/codec/untrusted-json.js';
import {
  NO_SETTINGS,
  SERVICE_POLICIES,
  type ServiceSettings,
} from '../../../../src/common/model/settings.js';
import { mentioning } from '../../../support/assertions/errors.js';

const toJsonBytes = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));
const decodeSettings = (data: Uint8Array) => parseSettings(parseObject(data));
const sampleSettings: ServiceSettings = {
  policy: 'p2c',
  minimumHealthy: 50,
  fields: { 'x-team': 'search' },
};

const anySettings: fc.Arbitrary<ServiceSettings> = fc.record({
  policy: fc.constantFrom('', ...SERVICE_POLICIES),
  minimumHealthy: fc.integer({ min: 0, max: 100 }),
  fields: fc.dictionary(
    fc.string({ minLength: 1, maxLength: 10 }).map((name) => `x-${name}`),
    fc.string({ maxLength: 20 }),
    { noNullPrototype: true },
  ),
});

describe('service settings encoding', () => {
  it('valid service settings round-trip through encoding and decoding', async () => {
    await fc.assert(
      fc.property(anySettings, (settings) => {
        if (validateSettings(settings) !== undefined) return;
        expect(decodeSettings(encodeSettings(settings))).toEqual(settings);
      }),
    );
  });

  it('empty service settings encode to zero bytes, so that the service node can be reaped', () => {
    expect(encodeSettings(NO_SETTINGS)).toHaveLength(0);
    expect(decodeSettings(new Uint8Array(0))).toEqual(NO_SETTINGS);
  });

  it('decoding service settings from a later version drops only the unknown fields', () => {
    expect(decodeSettings(toJsonBytes({ ...sampleSettings, split: { a: 1 } }))).toEqual(
      sampleSettings,
    );
  });

  it('service settings with values of the wrong type are decoded as unset', () => {
    const wrongTypes = { policy: 7, minimumHealthy: 101, fields: { a: 1, b: 'c' } };
    expect(decodeSettings(toJsonBytes(wrongTypes))).toEqual({ ...NO_SETTINGS, fields: { b: 'c' } });
  });

  it('decoding service settings is safe from prototype pollution', () => {
    const text = '{"fields":{"__proto__":"x","a":"b"},"__proto__":{"policy":"evil"}}';
    const decoded = decodeSettings(new TextEncoder().encode(text));
    expect(Object.keys(decoded.fields)).toEqual(['a']);
    expect(decoded.policy).toBe('');
  });

  it.each([['[]'], ['"x"'], ['null'], ['{'], ['7'], ['\u0000']])(
    '%s decodes as empty service settings',
    (text) => {
      expect(decodeSettings(new TextEncoder().encode(text))).toEqual(NO_SETTINGS);
    },
  );

  it('decoding service settings never throws on arbitrary bytes or JSON', async () => {
    await fc.assert(fc.property(fc.uint8Array(), (bytes) => void decodeSettings(bytes)));
    await fc.assert(
      fc.property(fc.jsonValue(), (value) => void decodeSettings(toJsonBytes(value))),
    );
  });
});

describe('validation of service settings before they are proposed', () => {
  const tooManyFields = Object.fromEntries(Array.from({ length: 257 }, (_, i) => [`x-${i}`, '']));
  // The last column lists fragments that the validation error must contain; the snapshot checks the
  // full text. The prefix "too large" must not change, because the API derives the error code
  // TOO_LARGE from it.
  const rows: [string, Partial<ServiceSettings>, string[]][] = [
    ['minimumHealthy above 100', { minimumHealthy: 101 }, ['100']],
    ['a negative minimumHealthy', { minimumHealthy: -1 }, ['100']],
    ['a fractional minimumHealthy', { minimumHealthy: 0.5 }, ['100']],
    ['an overlong policy name', { policy: 'x'.repeat(256) }, ['policy']],
    ['a field unnamed', { fields: { '': 'x' } }, ['""']],
    [
      'a field named __proto__',
      { fields: Object.fromEntries([['__proto__', 'x']]) },
      ['__proto__'],
    ],
    ['a policy that is misspelt', { policy: 'rund-robin' }, ['round-robin']],
    ['an unknown policy', { policy: 'magic' }, ['p2c, p2c-ewma']],
    ['a field that is misspelt', { fields: { 'breaker.openMS': '5' } }, ['breaker.openMs']],
    ['an unknown field without the x- prefix', { fields: { owner: 'ann' } }, ['x-owner']],
    ['a number out of its range', { fields: { 'ejection.maxPercent': '101' } }, ['100', '101']],
    [
      'an empty value for a numeric field',
      { fields: { 'retry.maxAttempts': '' } },
      ['retry.maxAttempts', '10'],
    ],
    ['a fractional expected instance count', { fields: { expected: '2.5' } }, ['expected', '2.5']],
    ['a fractional subset size', { fields: { subset: '2.5' } }, ['subset', '2.5']],
    [
      'a subset combined with a key-based policy',
      { policy: 'ring-hash', fields: { subset: '20' } },
      ['ring-hash', 'subset'],
    ],
    [
      'a value other than on or off for a switch',
      { fields: { ejection: 'no' } },
      ['ejection', 'off'],
    ],
    ['an invalid failover list', { fields: { failover: 'a,,b' } }, ['failover', 'oldest', 'off']],
    ['more than 256 fields', { fields: tooManyFields }, ['too large', '256']],
    ['more than 64 KiB of data', { fields: { 'x-a': 'x'.repeat(65_536) } }, ['too large', '65536']],
  ];
  it.each(rows)('rejects service settings with %s', (_, overrides, expectedFragments) => {
    const error = validateSettings({ ...sampleSettings, ...overrides });
    expect(error).toEqual(mentioning(...expectedFragments));
    expect(error).toMatchSnapshot();
  });

  const breakerCounts = ['consecutiveFailures', 'minCalls', 'probes'];
  it.each([
    'ejection.consecutiveErrors',
    'ejection.minInstances',
    'ejection.minRequests',
    ...breakerCounts.flatMap((name) => [`breaker.${name}`, `serviceBreaker.${name}`]),
    'limits.maxRequests',
    'limits.maxServiceRequests',
    'retry.maxAttempts',
    'retry.minRetries',
    'regionMinimum',
  ])('rejects a fraction for the count %s', (name) => {
    const validate = (value: string) =>
      validateSettings({ ...NO_SETTINGS, fields: { [name]: value } });
    expect(validate('2')).toBeUndefined();
    expect(validate('2.5')).toEqual(mentioning(name, 'an integer', '2.5'));
  });

  it('valid service settings pass validation', () => {
    expect(validateSettings(sampleSettings)).toBeUndefined();
    expect(validateSettings(NO_SETTINGS)).toBeUndefined();
    const fields = {
      'breaker.openMs': '1000',
      boundedLoad: 'off',
      retry: 'off',
      serviceBreaker: 'on',
      failover: 'primary,replica',
      expected: '10',
      subset: '20',
      'ejection.deviations': '2.5',
      'retry.budgetPercent': '2.5',
    };
    expect(validateSettings({ ...sampleSettings, policy: 'pick-first', fields })).toBeUndefined();
  });
});
