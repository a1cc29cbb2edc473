/**
 * Tests that a wrapped command's exit status is reported as a shell would report it. Uses real,
 * short-lived shells.
 */
import { expect, it } from 'vitest';
import { startGuarded } from '../../../../src/cli/exec/guarded-command.js';

const runShell = (script: string, environment: NodeJS.ProcessEnv = process.env) =>
  startGuarded(['sh', '-c', script], environment);

it('startGuarded passes the command’s exit code through', async () => {
  expect(await runShell('exit 7').exited).toBe(7);
});

it('startGuarded reports termination by a signal as 128 plus the signal number', async () => {
  expect(await runShell('kill -9 $$').exited).toBe(137);
});

it('startGuarded returns 127 for a command that does not exist', async () => {
  const command = startGuarded(['/nonexistent/command'], process.env);
  expect(await command.exited).toBe(127);
});

it('startGuarded passes arguments without word splitting or expansion', async () => {
  const script = '[ "$1" = "a  b" ] && [ "$2" = "\\$x;" ] && [ $# = 2 ]';
  const command = startGuarded(['sh', '-c', script, 'name', 'a  b', '$x;'], process.env);
  expect(await command.exited).toBe(0);
});

it('startGuarded runs the command with the given environment', async () => {
  expect(await runShell('[ "$PORT" = 4711 ]', { ...process.env, PORT: '4711' }).exited).toBe(0);
});

it('a child process started by startGuarded does not inherit the pipe that detects the parent’s exit', async () => {
  expect(await runShell('[ ! -e /dev/fd/3 ]').exited).toBe(0);
});

it('startGuarded delivers signals to the command itself', async () => {
  const command = runShell('trap "exit 5" TERM; while :; do sleep 0.05; done');
  const timer = setInterval(() => command.signal('SIGTERM'), 50);
  expect(await command.exited.finally(() => clearInterval(timer))).toBe(5);
});
