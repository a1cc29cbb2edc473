/**
 * Tests that a `watch` hook command receives the full event and that its exit status is reported,
 * however it exits. Runs real commands.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { toInstanceJson } from '../../../../src/cli/json-output.js';
import { type Notification, runHook, toHookInput } from '../../../../src/cli/watch/hooks.js';
import { instance } from '../../../support/instance.js';

const NOTICE: Notification = {
  type: 'join',
  time: '2026-01-01T00:00:00.000Z',
  revision: 7,
  service: 'web',
  instance: toInstanceJson(instance()),
  instances: [toInstanceJson(instance())],
  urls: [],
};
const TOLD = toHookInput(NOTICE);

function outputFile(): string {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-exec-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return join(folder, 'out');
}

it('hands the notice over on standard input, complete', async () => {
  const out = outputFile();
  expect(await runHook(['sh', '-c', 'cat > "$0"', out], TOLD)).toBe(0);
  expect(JSON.parse(readFileSync(out, 'utf8'))).toEqual(NOTICE);
});

it('hands the words of a command over untouched, and a text to the shell', async () => {
  const out = outputFile();
  await runHook(['sh', '-c', 'printf %s "$1" > "$0"', out, '$ROLLCALL_ID; "'], TOLD);
  expect(readFileSync(out, 'utf8')).toBe('$ROLLCALL_ID; "');
  await runHook(`printf %s "$ROLLCALL_ID $ROLLCALL_REVISION" > ${out}`, TOLD);
  expect(readFileSync(out, 'utf8')).toBe('blue 7');
});

it.each([
  ['exit 3', 3],
  ['kill -9 $$', 137],
])('tells the end of `%s` as %i', async (text, code) => {
  expect(await runHook(text, TOLD)).toBe(code);
});

it('tells a command that is not there as a shell would', async () => {
  expect(await runHook(['/nonexistent/command'], TOLD)).toBe(127);
  expect(await runHook(['/'], TOLD)).toBe(126);
});

it('bears a command that reads nothing of a long list', async () => {
  const many = Array.from({ length: 20_000 }, (_, i) => toInstanceJson(instance({ id: `i-${i}` })));
  expect(await runHook(['true'], toHookInput({ ...NOTICE, instances: many }))).toBe(0);
  expect(
    await runHook(['sh', '-c', 'wc -c > /dev/null'], toHookInput({ ...NOTICE, instances: many })),
  ).toBe(0);
});

it('ends one that takes too long, with what it started, and goes on', async () => {
  const out = outputFile();
  const script = '(sleep 0.6; echo late > "$0") & wait';
  expect(await runHook(['sh', '-c', script, out], TOLD, 100)).toBe(124);
  await new Promise((resolve) => setTimeout(resolve, 800));
  expect(existsSync(out)).toBe(false);
});
