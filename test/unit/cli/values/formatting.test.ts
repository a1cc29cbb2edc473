/** Checks that sizes, times and node data are parsed and formatted readably and accurately. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { UsageError } from '../../../../src/cli/errors.js';
import {
  describePayload,
  formatForTerminal,
  readPayload,
  toPayloadJson,
} from '../../../../src/cli/values/node-data.js';
import {
  count,
  describeAgo,
  describeSize,
  describeTime,
  describeUntil,
  parseSize,
} from '../../../../src/common/format/units.js';

const NOW = new Date(2026, 0, 2, 14, 5, 31).getTime();

describe('sizes', () => {
  it.each([
    ['512', 512],
    ['10K', 10_240],
    ['1.5M', 1_572_864],
    ['2GiB', 2 * 1024 ** 3],
    ['3 kb', 3_072],
    ['7B', 7],
    ['', undefined],
    ['K', undefined],
    ['-1', undefined],
    ['1X', undefined],
    ['9999999999T', undefined],
  ])('parses the size %j as %j bytes', (text, bytes) => {
    expect(parseSize(text)).toBe(bytes);
  });

  it.each([
    [0, '0 B'],
    [1023, '1023 B'],
    [3_482, '3.4 KiB'],
    [120 * 1024 * 1024, '120 MiB'],
    [5 * 1024 ** 5, '5120 TiB'],
  ])('formats %d bytes as %s', (bytes, text) => {
    expect(describeSize(bytes)).toBe(text);
  });

  it('a count uses the plural noun unless it is 1', () => {
    expect([count(1, 'node'), count(0, 'node'), count(2, 'child', 'children')]).toEqual([
      '1 node',
      '0 nodes',
      '2 children',
    ]);
  });
});

describe('times', () => {
  it('a formatted time includes the date only if it is not today', () => {
    expect(describeTime(NOW - 200_000, NOW)).toBe('14:02:11');
    expect(describeTime(NOW - 86_400_000, NOW)).toBe('2026-01-01 14:05:31');
    expect(describeAgo(NOW - 200_000, NOW)).toMatchInlineSnapshot(`"3m20s ago (14:02:11)"`);
  });

  it('a timestamp from a clock that runs ahead is shown as "0ms ago", not as a future time', () => {
    expect(describeAgo(NOW + 5_000, NOW)).toMatchInlineSnapshot(`"0ms ago (14:05:36)"`);
  });

  it('a drain or block is shown with its expiry time, or as lasting until `rollcall undrain`', () => {
    expect(describeUntil(0, NOW)).toMatchInlineSnapshot(`"until \`rollcall undrain\`"`);
    expect(describeUntil(NOW + 600_000, NOW)).toMatchInlineSnapshot(`"until 14:15:31 (10m)"`);
  });
});

describe('node data', () => {
  const binary = Uint8Array.of(0xff, 0xfe, 0);

  it('JSON output encodes node data as UTF-8 if it is text, and as base64 otherwise', () => {
    expect(toPayloadJson({ data: Buffer.from('grüße\n') })).toEqual({
      data: 'grüße\n',
      encoding: 'utf8',
    });
    expect(toPayloadJson({ data: binary })).toEqual({ data: '//4A', encoding: 'base64' });
    const empty = { data: new Uint8Array(0) };
    expect(toPayloadJson(empty)).toEqual({ data: '', encoding: 'utf8' });
    expect(toPayloadJson({ ...empty, isNull: true })).toEqual({
      ...toPayloadJson(empty),
      isNull: true,
    });
  });

  it('JSON output preserves a byte order mark in node data', () => {
    const dataWithBom = Buffer.from('\ufeffa');
    expect(Buffer.from(toPayloadJson({ data: dataWithBom }).data, 'utf8')).toEqual(dataWithBom);
  });

  it('node data printed to a terminal has its control characters escaped', () => {
    expect(formatForTerminal(Buffer.from('a\tb\n\u001b[31mred'))).toBe('a\tb\n\\u001b[31mred');
    expect(formatForTerminal(binary)).toBeUndefined();
    expect(describePayload({ data: Buffer.from('\u001bc') })).toBe('\\u001bc');
    expect(describePayload({ data: binary })).toMatchInlineSnapshot(`"3 B, binary"`);
    expect(describePayload({ data: new Uint8Array(0) })).toMatchInlineSnapshot(`"empty"`);
    expect(describePayload({ data: Buffer.from('x'.repeat(100)) })).toMatch(/^100 B, x{60}…$/);
  });

  it('node data is read byte for byte from a text argument or an @file argument', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'rollcall-payload-'));
    onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
    const file = join(dir, 'data');
    writeFileSync(file, binary);
    expect(Buffer.from(await readPayload(`@${file}`))).toEqual(Buffer.from(binary));
    expect(Buffer.from(await readPayload('text'))).toEqual(Buffer.from('text'));
    expect(await readPayload(undefined)).toHaveLength(0);
  });

  it('rejects a data file that is missing or larger than 1 MiB', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'rollcall-payload-'));
    onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
    const largeFile = join(dir, 'large');
    writeFileSync(largeFile, Buffer.alloc(1024 * 1024 + 1));
    await expect(readPayload(`@${join(dir, 'none')}`)).rejects.toBeInstanceOf(UsageError);
    await expect(readPayload(`@${largeFile}`)).rejects.toThrow('1 MiB');
  });
});

it('a time that was never recorded is not printed as 1970', () => {
  expect([describeTime(0, 1e12), describeAgo(0, 1e12)]).toEqual(['-', '-']);
});
