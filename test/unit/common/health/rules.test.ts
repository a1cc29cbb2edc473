/** Tests the pure rules of health checks: output limits, target validation and the probe TTL. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { truncateOutput } from '../../../../src/common/health/check-output.js';
import {
  DEFAULT_PROBE_SETTINGS,
  validateProbeTarget,
} from '../../../../src/common/health/probe-target.js';
import { probeTtlMs } from '../../../../src/common/health/probe-ttl.js';
import { CHECK_OUTPUT_BYTES_MAX } from '../../../../src/common/model/limits.js';
import { mentioning } from '../../../support/assertions/errors.js';

test('output of exactly the maximum size is kept, and one more byte gets a marker', () => {
  const text = 'a'.repeat(CHECK_OUTPUT_BYTES_MAX);
  expect(truncateOutput(text)).toBe(text);
  expect(truncateOutput(`${text}a`)).toMatch(/^a+ \.\.\. \(truncated\)$/);
  expect(truncateOutput(`${text}a`)).toHaveLength(CHECK_OUTPUT_BYTES_MAX);
});

test('truncated output fits the limit and consists of whole characters', async () => {
  const characters = fc.array(fc.constantFrom('a', 'é', '€', '😀'), { minLength: 41 });
  await fc.assert(
    fc.property(characters, (list) => {
      const output = truncateOutput(list.join(''), 40);
      const kept = [...output.replace(' ... (truncated)', '')];
      expect(Buffer.byteLength(output)).toBeLessThanOrEqual(40);
      expect(Buffer.byteLength(output)).toBeGreaterThan(36);
      expect(kept).toEqual(list.slice(0, kept.length));
    }),
  );
});

const HTTP = { ...DEFAULT_PROBE_SETTINGS, kind: 'http', url: 'http://h/' } as const;

test.each([
  [{ ...HTTP, url: 'file:///etc/passwd' }, 'file:///etc/passwd'],
  [{ ...HTTP, method: 'GET /x' }, 'GET /x'],
  [{ ...HTTP, method: 'connect' }, 'connect'],
  [{ ...HTTP, headers: { 'a b': ['c'] } }, 'a b'],
  [{ ...HTTP, headers: { 'x-key': ['a\r\nb: c'] } }, 'x-key'],
  [{ kind: 'tcp', host: 'h', port: 0 } as const, 'h:0'],
])('the probe target %j is invalid', (target, mention) => {
  expect(validateProbeTarget(target)).toEqual(mentioning(mention));
});

test('an HTTP target with a method and headers is valid', () => {
  expect(validateProbeTarget({ ...HTTP, method: 'HEAD', headers: { a: ['b'] } })).toBeUndefined();
});

test('the TTL of a probe is at least a minute, and longer than two probes', () => {
  expect(probeTtlMs({ intervalMs: 1_000, timeoutMs: 1_000 })).toBe(60_000);
  expect(probeTtlMs({ intervalMs: 180_000, timeoutMs: 10_000 })).toBe(395_000);
});
