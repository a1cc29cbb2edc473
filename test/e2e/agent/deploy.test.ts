/** Runs the rolling deploy of the agent's guide, with real agents and the real command. */
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { AgentProcess } from '../../support/agent/process.js';
import { serveHttp } from '../../support/agent/proxy.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { MAIN } from '../../support/clusters/processes.js';
import { findShellBlock } from '../../support/docs/blocks.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';

const HOSTS = ['node1', 'node2', 'node3'];
const BOOT_MS = 2_000;

test('the loop of the guide fails no call, and stops at a server that does not return', {
  timeout: 120_000,
}, async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const readyAtMs = new Map<string, number>();
  const restarted: string[] = [];
  let bootMs = BOOT_MS;
  for (const host of HOSTS) {
    const port = await serveHttp((_, response) =>
      response.writeHead(performance.now() < (readyAtMs.get(host) ?? 0) ? 500 : 200).end(),
    );
    const agent = new AgentProcess(cluster.endpoints);
    agent.writeFile('web.yaml', { service: 'web', port, checks: [{ url: '/', interval: '1s' }] });
    await agent.start('--name', host);
  }
  const control = await serveHttp(({ url }, response) => {
    restarted.push(url!.slice(1));
    readyAtMs.set(url!.slice(1), performance.now() + bootMs);
    response.end();
  });
  const bin = temporaryDirectory();
  const install = (name: string, line: string) =>
    writeFileSync(join(bin, name), `#!/bin/sh\nexec "${process.execPath}" ${line}\n`, {
      mode: 0o700,
    });
  install('rollcall', `"${MAIN}" "$@"`);
  install('ssh', `-e "fetch('http://127.0.0.1:${control}/$1')"`);
  const env = {
    ...process.env,
    PATH: `${bin}:${process.env.PATH}`,
    ROLLCALL_ENDPOINTS: cluster.endpoints.join(),
  };
  const loop = findShellBlock('docs/guides/agent.md', 'for host in');

  const view = await cluster.connect().discover('web').ready({ min: 3, timeoutMs: 60_000 });
  const statuses = new Set<number>();
  const runUnderLoad = async (script: string) => {
    let isDone = false;
    const done = promisify(execFile)('sh', ['-c', script], { env }).finally(() => {
      isDone = true;
    });
    for (; !isDone; await sleep(20))
      statuses.add((await view.run(({ url }) => fetch(url, { method: 'POST' }))).status);
    await done;
    return restarted.splice(0);
  };
  expect(await runUnderLoad(loop)).toEqual(HOSTS);
  bootMs = Number.POSITIVE_INFINITY;
  expect(await runUnderLoad(loop.replace(' -- ', ' --wait 2s -- '))).toEqual(['node1']);
  expect([...statuses]).toEqual([200]);
});
