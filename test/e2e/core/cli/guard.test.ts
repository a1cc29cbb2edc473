/**
 * Tests that a wrapped command's exit status is reported as a shell would report it. Uses real,
 * short-lived shells.
 */
import { expect, it } from 'vitest';
import { startGuarded } from '../../../../src/cli/exec/run.js';

const shell = (script: string, environment: NodeJS.ProcessEnv = process.env) =>
  startGuarded(['sh', '-c', script], environment);

it('passes the exit code of the command through', async () => {
  expect(await shell('exit 7').exited).toBe(7);
});

it('tells an end by signal as 128 and its number', async () => {
  expect(await shell('kill -9 $$').exited).toBe(137);
});

it('answers 127 for a command that does not exist', async () => {
  const command = startGuarded(['/nonexistent/command'], process.env);
  expect(await command.exited).toBe(127);
});

it('hands arguments over untouched', async () => {
  const script = '[ "$1" = "a  b" ] && [ "$2" = "\\$x;" ] && [ $# = 2 ]';
  const command = startGuarded(['sh', '-c', script, 'name', 'a  b', '$x;'], process.env);
  expect(await command.exited).toBe(0);
});

it('gives the command the environment it is asked to', async () => {
  expect(await shell('[ "$PORT" = 4711 ]', { ...process.env, PORT: '4711' }).exited).toBe(0);
});

it('does not hand the pipe to the registrar down to the command', async () => {
  expect(await shell('[ ! -e /dev/fd/3 ]').exited).toBe(0);
});

it('delivers signals to the command itself', async () => {
  const command = shell('trap "exit 5" TERM; while :; do sleep 0.05; done');
  const timer = setInterval(() => command.signal('SIGTERM'), 50);
  expect(await command.exited.finally(() => clearInterval(timer))).toBe(5);
});
