/**
 * Tests that servers registered without the SDK start and stop as cleanly as those with it. The
 * plain gRPC clients in Python and Java use TLS and a token against members that require both,
 * drain on SIGTERM, and deregister themselves. Rolling deploys of the Python server lose no
 * request.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { recordMeasurement, scaled, until } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import {
  buildJava,
  buildPython,
  createWorkDir,
  describeMissingJavaTlsTools,
  describeMissingPythonTools,
  Program,
  removeDir,
} from '../../support/system/languages.js';
import { Processes } from '../../support/system/processes.js';

const processes = new Processes();
let certs: string;
let cluster: ProcessCluster;
let closeCluster: () => Promise<void>;
let client: Client;
/** Environment of the example programs. */
let env: NodeJS.ProcessEnv;

async function createToken(name: string, role: string): Promise<string> {
  const { out } = await processes.run('access', 'token', 'create', name, '--role', role);
  return out.trim();
}

beforeAll(async () => {
  certs = mkdtempSync(join(tmpdir(), 'rollcall-certs-'));
  await processes.run('cert', 'init', '--dir', certs);
  for (const name of ['r1', 'r2', 'r3'])
    await processes.run('cert', 'member', name, '--dir', certs);
  const flags = ['--tls-dir', certs, '--tls', 'require'];
  cluster = await ProcessCluster.start({ flags, onEnd: (close) => (closeCluster = close) });
  processes.endpoints = cluster.endpoints;
  process.env.ROLLCALL_CA = join(certs, 'ca.crt');
  const token = await createToken('web', 'service');
  process.env.ROLLCALL_TOKEN = await createToken('root', 'admin');
  await processes.run('access', 'mode', 'enforce');
  // Append a newline to the token, as Kubernetes Secrets often do. The example programs must
  // tolerate it.
  env = { ...process.env, ROLLCALL_TOKEN: `${token}\n` };
  client = connect(cluster.endpoints);
}, 90_000);

afterAll(async () => {
  // The client is undefined if the cluster failed to start. The members must still be stopped
  // below.
  await client?.close();
  delete process.env.ROLLCALL_CA;
  delete process.env.ROLLCALL_TOKEN;
  await closeCluster();
  rmSync(certs, { recursive: true });
});

const LANGUAGES = [
  ['Python', describeMissingPythonTools, buildPython],
  ['Java', describeMissingJavaTlsTools, buildJava],
] as const;

function buildServer(build: (typeof LANGUAGES)[number][2]) {
  const dir = createWorkDir();
  onTestFinished(() => removeDir(dir));
  const { command, cwd } = build(dir);
  return (service: string, port: number): Program => {
    const program = new Program([...command, service, `${port}`, ...cluster.endpoints], cwd, env);
    onTestFinished(() => program.kill());
    return program;
  };
}

/**
 * Watches `service` and records its instances' state changes after the initial snapshot in the
 * returned array.
 */
async function recordStates(service: string): Promise<readonly string[]> {
  const abortController = new AbortController();
  onTestFinished(() => abortController.abort());
  const states: string[] = [];
  let isWatching = false;
  void (async () => {
    for await (const event of client.watchInstances(service, { signal: abortController.signal })) {
      isWatching ||= event.type === 'snapshot';
      if (event.type === 'change') states.push(event.instance.state);
    }
  })().catch(() => undefined);
  await until(() => isWatching, 'the watch has started');
  return states;
}

test.for(LANGUAGES)(
  'the %s server drains and deregisters itself on SIGTERM',
  { timeout: 120_000 },
  async ([language, missing, build], context) => {
    const missingTools = missing();
    if (missingTools !== undefined) return context.skip(`not installed: ${missingTools}`);
    const service = language.toLowerCase();
    const start = buildServer(build);
    const [port] = await freePorts(1);
    const program = start(service, port!);
    await program.until(/INSTANCE_STATE_UP http:/);
    const states = await recordStates(service);
    program.child.kill('SIGTERM');
    await program.ended;
    const readLastDeparture = async () => (await client.admin.departures(service))[0];
    expect(await until(readLastDeparture, 'it left')).toMatchObject({ reason: 'closed', port });
    expect(states).toEqual(['DRAINING']);
  },
);

test('rolling deploys of three Python servers lose no request', async (context) => {
  const missingTools = describeMissingPythonTools();
  if (missingTools !== undefined) return context.skip(`not installed: ${missingTools}`);
  const start = buildServer(buildPython);
  const ports = await freePorts(3);
  const servers = ports.map((port) => start('deployed', port));
  for (const server of servers) await server.until(/^INSTANCE_STATE_UP /);
  await using view = await client.discover('deployed').ready({ min: 3 });

  const errors: unknown[] = [];
  let successCount = 0;
  let isStopped = false;
  const sendRequests = async (): Promise<void> => {
    while (!isStopped) {
      try {
        const response = await view.run(({ url }, { signal }) => fetch(url, { signal }));
        if (!response.ok || (await response.text()) !== 'hello\n')
          throw new Error(`${response.status}`);
        successCount++;
      } catch (error) {
        errors.push(error);
      }
      await sleep(10);
    }
  };
  const callers = Array.from({ length: 4 }, sendRequests);
  for (let deploy = 0; deploy < scaled(1, 3); deploy++)
    for (const [i, port] of ports.entries()) {
      servers[i]!.child.kill('SIGTERM');
      await servers[i]!.ended;
      servers[i] = start('deployed', port);
      await servers[i]!.until(/^INSTANCE_STATE_UP /);
    }
  isStopped = true;
  await Promise.all(callers);
  recordMeasurement('requests served during rolling deploys of Python servers', successCount);
  expect(errors).toEqual([]);
  expect(successCount).toBeGreaterThan(100);
}, 180_000);
