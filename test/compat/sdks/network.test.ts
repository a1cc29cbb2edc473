/** The conformance of every SDK on another machine: over far, slow and lossy links, and partitions. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeAll, expect, type TestContext, test } from 'vitest';
import { MAIN } from '../../support/clusters/processes.js';
import { describeMissingNamespaceSupport, Hosts } from '../../support/network/hosts.js';
import {
  ADDRESSES,
  describeMissingLinkSupport,
  LINKS,
  ShapedNetwork,
} from '../../support/network/links.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { buildSdks, LANGUAGES } from '../../support/sdks/languages.js';
import { eventually, forEach, SdkProgram, startPrograms } from '../../support/sdks/program.js';
import { expectNothingLost, startWorkload, untilCurrent } from '../../support/sdks/workload.js';
import { COMPILE_TIMEOUT_MS } from '../../support/system/languages.js';

/** Only detects hangs. The slowest link moves about 5 MB in a minute. */
const TRANSFER_TIMEOUT_MS = 200_000;
/** Longer than a session lasts without renewals. */
const EXPIRY_MS = 14_000;

beforeAll(buildSdks, COMPILE_TIMEOUT_MS);

const onHost = (hosts: Hosts, name: string) => [
  'ip',
  'netns',
  'exec',
  hosts.getNamespaceName(name),
];

/** Starts a member on each of the hosts, given with their addresses, and waits for a leader. */
async function startCluster(hosts: Hosts, directory: string, members: Record<string, string>) {
  const entries = Object.entries(members);
  const initial = entries.map(([name, address]) => `${name}=${address}:8656`).join();
  for (const [name, address] of entries) {
    const identity = ['--name', name, '--data-dir', join(directory, name)];
    const flags = ['--listen', address, '--insecure', '--initial-members', initial];
    hosts.run(name, MAIN, 'serve', ...identity, ...flags);
  }
  for (const [name, address] of entries) {
    const read = [MAIN, 'tree', 'list', '/', '--endpoints', `${address}:8655`];
    await eventually(async () => expect((await hosts.runToCompletion(name, ...read)).code).toBe(0));
  }
}

test.concurrent.for(LINKS)('large values over $name cost nothing else', async (link, context) => {
  skipIfMissing(context, describeMissingLinkSupport());
  const { hosts, directory } = await ShapedNetwork.create(link, context.onTestFinished);
  await startCluster(hosts, directory, { near: ADDRESSES.near[0] });
  const options = { endpoints: [`${ADDRESSES.near[0]}:8655`], prefix: onHost(hosts, 'far') };
  const programs = await startPrograms(context, options);
  const workloads = await forEach(programs, (program) => startWorkload(program, { port: 80 }));
  const expired = sleep(EXPIRY_MS);
  await forEach(workloads, async (workload) => {
    const { program, path, watch } = workload;
    const [data, timeoutMs] = ['x'.repeat(400_000), TRANSFER_TIMEOUT_MS];
    expect(await program.call('put', { path, data, timeoutMs })).toEqual({ version: 1 });
    expect((await program.call('get', { path, timeoutMs })).node.data === data).toBe(true);
    await program.call('put', { path, data: 'small', timeoutMs });
    const listSizes = () => watch.filter('changed').map(({ node }) => node.data.length);
    await eventually(() => expect(listSizes()).toEqual([data.length, 5]), timeoutMs);
    await expired;
    await untilCurrent(workload, 'small');
    expectNothingLost(workload);
  });
  await forEach(programs, (program) => program.end());
});

const MEMBERS = { r1: '10.78.0.1', r2: '10.78.0.2', r3: '10.78.0.3' };
const CLIENT_ADDRESS = '10.78.0.9';
let networkCount = 0;

async function startMachines(context: TestContext, members: Record<string, string>) {
  skipIfMissing(context, describeMissingNamespaceSupport());
  const hosts = new Hosts(`rc${process.pid}s${networkCount++}`);
  const directory = mkdtempSync(join(tmpdir(), 'rollcall-sdks-'));
  context.onTestFinished(() => hosts.close().then(() => rmSync(directory, { recursive: true })));
  for (const [name, address] of Object.entries({ ...members, app: CLIENT_ADDRESS }))
    hosts.add(name, `${address}/24`);
  await startCluster(hosts, directory, members);
  const options = { endpoints: [`${MEMBERS.r1}:8655`], prefix: onHost(hosts, 'app') };
  return { hosts, options, start: (env = {}) => startPrograms(context, { ...options, env }) };
}

test.concurrent('programs leave a member that is cut off from the others', async (context) => {
  const { hosts, start } = await startMachines(context, MEMBERS);
  const workloads = await forEach(await start(), (program) => startWorkload(program, { port: 80 }));
  for (const address of [MEMBERS.r2, MEMBERS.r3]) hosts.drop('r1', address);
  await sleep(EXPIRY_MS);
  await forEach(workloads, async (workload) => {
    await workload.program.call('put', { path: workload.path, data: 'second' });
    await untilCurrent(workload, 'second');
    expectNothingLost(workload);
    await workload.program.end();
  });
});

test.concurrent('a remote program registers a reachable address, and guards its token', async (context) => {
  const { options, start } = await startMachines(context, { r1: MEMBERS.r1 });
  // Nothing listens on this port of the program's own machine.
  const proxy = `http://${CLIENT_ADDRESS}:1`;
  const proxies = { http_proxy: proxy, https_proxy: proxy, HTTPS_PROXY: proxy, no_proxy: '' };
  await forEach(await start({ ...proxies, NO_PROXY: '' }), async (program) => {
    const service = program.language;
    expect(await program.call('register', { service, port: 80 })).toMatchObject({
      address: CLIENT_ADDRESS,
    });
    expect(await program.fail('register', { service })).toMatchObject({ code: 'INVALID_ARGUMENT' });
    await program.end();
  });
  // An SDK may refuse the configuration when it creates the client, or at the first call.
  const env = { ROLLCALL_TOKEN: `rct_app.${'a'.repeat(43)}` };
  for (const language of LANGUAGES) {
    const starting = SdkProgram.start(context, language, { ...options, env });
    const read = starting.then((program) => program.call('get', { path: '/' }));
    await expect(read, language).rejects.toThrow(/ROLLCALL_INSECURE/);
  }
});
