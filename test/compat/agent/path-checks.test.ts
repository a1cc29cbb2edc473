/** Tests the path checks of an agent that detects its address, on a host apart from the cluster. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { MAIN } from '../../support/clusters/processes.js';
import { describeMissingNamespaceSupport, Hosts } from '../../support/network/hosts.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';

const ENDPOINTS = ['--endpoints', '10.79.0.1:8655'];
const SERVERS = `for (const [port, host] of [[8001, '127.0.0.1'], [8002, '10.79.0.2']])
  http.createServer((_, response) => response.end()).listen(port, host);`;

test('a server on loopback fails its check, and one on the advertised address passes', async (context) => {
  skipIfMissing(context, describeMissingNamespaceSupport());
  const dir = temporaryDirectory();
  const hosts = new Hosts();
  onTestFinished(() => hosts.close());
  hosts.add('h1', '10.79.0.1/24');
  hosts.add('h2', '10.79.0.2/24');
  hosts.exec('h2', process.execPath, '-e', SERVERS);
  const member = [
    '--name',
    'h1',
    '--initial-members',
    'h1=10.79.0.1:8656',
    '--listen',
    '10.79.0.1',
  ];
  hosts.run('h1', MAIN, 'serve', ...member, '--insecure', '--data-dir', join(dir, 'h1'));
  const checks = [{ url: '/', interval: '1s' }];
  const services = join(dir, 'services');
  mkdirSync(services, { mode: 0o700 });
  writeFileSync(
    join(services, 'web.yaml'),
    JSON.stringify([8001, 8002].map((port) => ({ service: 'web', port, checks }))),
  );
  hosts.run(
    'h2',
    MAIN,
    'agent',
    ...ENDPOINTS,
    '--services',
    services,
    '--data-dir',
    join(dir, 'h2'),
  );
  const list = async () => {
    const { out } = await hosts.runToCompletion(
      'h1',
      MAIN,
      'instances',
      'web',
      '-o',
      'json',
      ...ENDPOINTS,
    );
    const instances: { port: number; checks: { output: string }[] }[] = JSON.parse(out);
    return Object.fromEntries(instances.map(({ port, checks: [check] }) => [port, check?.output]));
  };
  await expect
    .poll(list, { timeout: 60_000, interval: 1_000 })
    .toEqual({ 8001: 'connection refused', 8002: '200 OK' });
}, 120_000);
