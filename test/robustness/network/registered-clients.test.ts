/**
 * Tests that servers registered with the SDK's defaults stay in the instance list when their member
 * fails without closing their connections. Their heartbeats are further apart than their grace
 * period. It runs in network namespaces, because a reset on one side only needs a real kernel.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { SESSION_TIMEOUT_MS_DEFAULT } from '../../../src/common/model/limits.js';
import { MAIN } from '../../support/clusters/processes.js';
import { FLEET_PROGRAM, type FleetPlan, waitForFirstLine } from '../../support/load/fleet.js';
import { describeMissingNamespaceSupport, Hosts } from '../../support/network/hosts.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';

const MEMBERS = { r1: '10.82.0.1', r2: '10.82.0.2', r3: '10.82.0.3' };
const SERVERS_ADDRESS = '10.82.0.4';
const ENDPOINTS = Object.values(MEMBERS).map((address) => `${address}:8655`);
/** Fewer than a mass disconnect needs, which would cancel the grace periods (G3). */
const SERVERS = 18;
const OBSERVE_MS = SESSION_TIMEOUT_MS_DEFAULT + 2_000;

function startMembers(hosts: Hosts, directory: string) {
  const peers = Object.entries(MEMBERS).map(([name, address]) => `${name}=${address}:8656`);
  return Object.entries(MEMBERS).map(([name, address]) => {
    hosts.add(name, `${address}/24`);
    const identity = ['--name', name, '--initial-members', peers.join()];
    const listenArgs = ['--data-dir', join(directory, name), '--listen', address, '--insecure'];
    return { name, program: hosts.run(name, MAIN, 'serve', ...identity, ...listenArgs) };
  });
}

async function startServers(hosts: Hosts): Promise<void> {
  const plan: FleetPlan = {
    members: ENDPOINTS.map((grpc) => ({ grpc, consul: '', eureka: '' })),
    instances: Array.from({ length: SERVERS }, (_, i) => ({
      service: 'web',
      id: `web-${i}`,
      address: SERVERS_ADDRESS,
      delayMs: (i / SERVERS) * (SESSION_TIMEOUT_MS_DEFAULT / 3),
    })),
    timeoutMs: SESSION_TIMEOUT_MS_DEFAULT,
  };
  await waitForFirstLine(hosts.run('servers', FLEET_PROGRAM, JSON.stringify(plan)));
}

async function runCli(hosts: Hosts, ...args: readonly string[]): Promise<string> {
  const options = ['--insecure', '--endpoints', ENDPOINTS.join()];
  const result = await hosts.runToCompletion(
    'servers',
    MAIN,
    ...options,
    ...args,
    '--timeout',
    '60s',
  );
  expect(result).toMatchObject({ code: 0 });
  return result.out;
}

/** Returns the revision of each instance, which changes if it leaves and registers again. */
async function readRevisions(hosts: Hosts): Promise<number[]> {
  const out = await runCli(hosts, 'instances', 'web', '--output', 'json');
  const instances = JSON.parse(out) as { revision: number }[];
  return instances.map(({ revision }) => revision);
}

test('no instance leaves the list when connections are reset on the member side only, or when a member hangs', async (context) => {
  skipIfMissing(context, describeMissingNamespaceSupport());
  const directory = temporaryDirectory();
  const hosts = new Hosts();
  onTestFinished(() => hosts.close());
  const members = startMembers(hosts, directory);
  hosts.add('servers', `${SERVERS_ADDRESS}/24`);
  await runCli(hosts, 'status', '--wait');
  await startServers(hosts);
  const revisions = await readRevisions(hosts);
  expect(revisions).toHaveLength(SERVERS);

  const resetCounts = members.map(({ name }) => hosts.resetSilently(name, SERVERS_ADDRESS));
  expect(resetCounts.reduce((sum, count) => sum + count)).toBeGreaterThanOrEqual(SERVERS);
  await sleep(OBSERVE_MS);
  expect(await readRevisions(hosts)).toEqual(revisions);

  const { program } = members[0]!;
  program.kill('SIGSTOP');
  await sleep(OBSERVE_MS);
  program.kill('SIGCONT');
  await sleep(3_000);
  expect(await readRevisions(hosts)).toEqual(revisions);
}, 180_000);
