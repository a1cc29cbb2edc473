/** Sets up a cluster and the CLI as docs/operations/sign-in.md describes. */
import { execFile } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import { MAIN, type ProcessCluster } from '../clusters/processes.js';
import { findShellBlock } from '../docs/blocks.js';
import { Process } from '../system/processes.js';

/** Adds the provider and enforces access control. Returns an administrator's token. */
export async function enableSignIn(cluster: ProcessCluster, issuerUrl: string): Promise<string> {
  const script = `rollcall() { "${process.execPath}" "${MAIN}" "$@"; }
    ${findShellBlock('docs/operations/sign-in.md', 'issuer set').replace('https://login.example.com', issuerUrl)}
    export ROLLCALL_TOKEN=$(rollcall access token create root --role admin)
    rollcall access mode enforce --allow-unauthenticated-peers
    printf %s "$ROLLCALL_TOKEN"`;
  const env = { ...process.env, ROLLCALL_ENDPOINTS: cluster.endpoints.join(',') };
  const { stdout } = await promisify(execFile)('bash', ['-ec', script], { env });
  return stdout.split('\n').at(-1)!;
}

/** Creates a configuration directory with the context `prod`, and returns the page's commands. */
export async function createWorkstation(cluster: ProcessCluster, callbackPort: number) {
  const home = mkdtempSync(join(cluster.dir, 'home-'));
  const env = { PATH: process.env.PATH, XDG_CONFIG_HOME: home, NO_COLOR: '1' };
  const start = (line: string): Process => {
    const child = new Process(line.split(' ').slice(1), env);
    onTestFinished(() => child.kill('SIGKILL'));
    return child;
  };
  const run = (line: string) => start(line).ended;
  const [add, login, status, logout] = findShellBlock(
    'docs/operations/sign-in.md',
    'rollcall login',
  ).split('\n');
  const addContext = () => run(add!.replace(/10\.0\.0\.1.*/, cluster.endpoints.join(',')));
  expect(await addContext()).toMatchObject({ code: 0 });
  return {
    signInDir: join(home, 'rollcall', 'sign-in-prod'),
    start,
    run,
    addContext,
    status: () => run(status!),
    logout: () => run(logout!),
    login: async (openLink: (url: string) => Promise<unknown>) => {
      const child = start(`${login} --callback-port ${callbackPort}`);
      await openLink(await child.until(({ err }) => /sign in at (\S+)\n/.exec(err)?.[1]));
      return child.ended;
    },
  };
}
