import { expect, it, vi } from 'vitest';
import { parse } from 'yaml';
import { formatNodeLine } from '../../../src/cli/import/ndjson.js';
import { formatPlainLogLine } from '../../../src/cli/member/plain-log-format.js';
import { note, printEvent, printLine, printList, printObject } from '../../../src/cli/output.js';
import { INVISIBLE_CHARACTER, UNSAFE_TEXTS } from '../../support/cli/control-characters.js';

const ROW = Object.fromEntries(UNSAFE_TEXTS.map((text) => [`of ${text}`, [text, `a: ${text}\nb`]]));

/**
 * Returns everything that `print` writes to stdout and stderr, and asserts that it has no unescaped
 * control characters.
 */
async function captureEscapedOutput(print: () => unknown): Promise<string> {
  let text = '';
  const capture = (chunk: unknown) => {
    text += String(chunk);
    return true;
  };
  const spies = [process.stdout, process.stderr].map((stream) =>
    vi.spyOn(stream, 'write').mockImplementation(capture),
  );
  try {
    await print();
  } finally {
    for (const spy of spies) spy.mockRestore();
  }
  expect(text).not.toMatch(INVISIBLE_CHARACTER);
  return text;
}

it.each([
  ['json', (text: string): unknown => JSON.parse(text)],
  ['yaml', (text: string): unknown => parse(text)],
] as const)(
  '%s output escapes terminal control characters and parses back to the same value',
  async (format, parseOutput) => {
    expect(parseOutput(await captureEscapedOutput(() => printObject(ROW, format)))).toEqual(ROW);
    expect(parseOutput(await captureEscapedOutput(() => printList([ROW], format)))).toEqual([ROW]);
    expect(parseOutput(await captureEscapedOutput(() => printEvent(ROW, format)))).toEqual(ROW);
  },
);

it('an NDJSON export escapes terminal control characters and parses back to the same data', () => {
  const data = new TextEncoder().encode(UNSAFE_TEXTS.join());
  const node = { path: '/a', data, acl: [], kind: 'persistent', ttlMs: 0, version: 1 } as const;
  const line = formatNodeLine({ ...node, createCount: 0 } as never);
  expect(line).not.toMatch(INVISIBLE_CHARACTER);
  expect(JSON.parse(line).data).toBe(UNSAFE_TEXTS.join());
});

it('the plain-text member log escapes terminal control characters', () => {
  const record = {
    time: '2026-01-01T00:00:00.000Z',
    level: 'info',
    member: 'r1',
    who: UNSAFE_TEXTS,
  };
  const line = formatPlainLogLine(JSON.stringify({ ...record, msg: UNSAFE_TEXTS.join() }));
  expect(line).not.toMatch(INVISIBLE_CHARACTER);
  expect(line).toContain('\\u202etxt.exe');
});

it('CLI output escapes control characters on a terminal, but not when it is piped', async () => {
  const { isTTY } = process.stdout;
  try {
    process.stdout.isTTY = true;
    expect(await captureEscapedOutput(() => printLine('\u202ea'))).toBe('\\u202ea\n');
    expect(await captureEscapedOutput(() => note('\u009ba'))).toBe('\\u009ba\n');
    process.stdout.isTTY = false;
    await expect(captureEscapedOutput(() => printLine('\u202ea'))).rejects.toThrow('not to match');
  } finally {
    process.stdout.isTTY = isTTY;
  }
});
