import { describe, expect, it } from 'vitest';
import { describeDuration } from '../../../src/common/format/units.js';
import { parseDuration } from '../../../src/common/lib/duration.js';

describe('durations', () => {
  it.each([
    ['500ms', 500, 'milliseconds'],
    ['10s', 10_000, 'seconds'],
    ['2m', 120_000, 'minutes'],
    ['1h', 3_600_000, 'hours'],
    ['2d3h', 183_600_000, 'days and hours, as the CLI prints them'],
    ['1m30s', 90_000, 'combined units'],
    ['0.5s', 500, 'fractions'],
    ['0', 0, 'zero'],
    ['5', 5_000, 'a bare number means seconds'],
    ['0.5', 500, 'a bare fraction means seconds'],
  ])('parses the duration %s as %i ms (%s)', (text, ms) => {
    expect(parseDuration(text)).toBe(ms);
  });

  it.each([
    ['5x', 'unknown unit'],
    ['', 'empty string'],
    ['-1s', 'negative'],
    ['1w', 'weeks are not supported'],
    ['10 s', 'no spaces'],
    ['1e3s', 'no exponents'],
    ['99999999999999999999h', 'beyond safe integers'],
  ])('rejects the duration %s (%s)', (text) => {
    expect(parseDuration(text)).toBeUndefined();
  });

  it.each([
    [850, '850ms'],
    [12_400, '12s'],
    [200_000, '3m20s'],
    [120_000, '2m'],
    [18_240_000, '5h4m'],
    [183_600_000, '2d3h'],
  ])('formats %i ms with its two largest units as %s', (ms, text) => {
    expect(describeDuration(ms)).toBe(text);
  });
});
