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

it('runHook passes the complete event as JSON on standard input', async () => {
  const out = outputFile();
  expect(await runHook(['sh', '-c', 'cat > "$0"', out], TOLD)).toBe(0);
  expect(JSON.parse(readFileSync(out, 'utf8'))).toEqual(NOTICE);
});

it('runHook passes an argument list unchanged and runs a string through the shell', async () => {
  const out = outputFile();
  await runHook(['sh', '-c', 'printf %s "$1" > "$0"', out, '$ROLLCALL_ID; "'], TOLD);
  expect(readFileSync(out, 'utf8')).toBe('$ROLLCALL_ID; "');
  await runHook(`printf %s "$ROLLCALL_ID $ROLLCALL_REVISION" > ${out}`, TOLD);
  expect(readFileSync(out, 'utf8')).toBe('blue 7');
});

it.each([
  ['exit 3', 3],
  ['kill -9 $$', 137],
])('runHook reports the exit status of `%s` as %i', async (text, code) => {
  expect(await runHook(text, TOLD)).toBe(code);
});

it('runHook returns 127 for a missing command and 126 for a non-executable one, as a shell does', async () => {
  expect(await runHook(['/nonexistent/command'], TOLD)).toBe(127);
  expect(await runHook(['/'], TOLD)).toBe(126);
});

it('runHook succeeds when the command does not read a large instance list from standard input', async () => {
  const many = Array.from({ length: 20_000 }, (_, i) => toInstanceJson(instance({ id: `i-${i}` })));
  expect(await runHook(['true'], toHookInput({ ...NOTICE, instances: many }))).toBe(0);
  expect(
    await runHook(['sh', '-c', 'wc -c > /dev/null'], toHookInput({ ...NOTICE, instances: many })),
  ).toBe(0);
});

it('runHook kills a command that times out, including its child processes, and returns 124', async () => {
  const out = outputFile();
  const script = '(sleep 0.6; echo late > "$0") & wait';
  expect(await runHook(['sh', '-c', script, out], TOLD, 100)).toBe(124);
  await new Promise((resolve) => setTimeout(resolve, 800));
  expect(existsSync(out)).toBe(false);
});
