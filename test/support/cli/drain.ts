/** A cluster, a checked server and the CLI in the test's process, for tests of drains. */
import type { ServerResponse } from 'node:http';
import { expect, onTestFinished } from 'vitest';
import { parseYamlFile } from '../../../src/agent/config/yaml-format.js';
import { commandDepsStorage, getCommandDeps } from '../../../src/cli/command-deps.js';
import { createProgram } from '../../../src/cli/program.js';
import { startConsulServer } from '../../../src/protocols/consul/server.js';
import { serveHttp } from '../agent/proxy.js';
import { TestRegistry } from '../agent/registry.js';
import { connect } from '../client/connect.js';
import { Harness } from '../protocols/grpc/harness.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';

export const WAIT = { timeout: WAIT_TIMEOUT_MS, interval: 10 };
const HOUR_MS = 3_600_000;

/** Starts a cluster with web/b, and the server of web/a. Its checks have an interval of an hour. */
export async function setUp({ uptimeMs = 0 } = {}) {
  const harness = await Harness.start({
    checkNetworks: '127.0.0.1',
    extraListeners: [startConsulServer],
  });
  onTestFinished(() => harness.stop());
  if (uptimeMs > 0) await harness.time.advance(uptimeMs);
  const client = connect(harness.address);
  onTestFinished(() => client.close());
  await client.register('web', { address: '10.0.0.2', port: 80 }, { id: 'b' });
  const server = {
    /** While it is undefined, probes wait in `held`. */
    status: 200 as number | undefined,
    held: [] as ServerResponse[],
    respondedProbes: 0,
    onCommand: async () => {},
  };
  const port = await serveHttp(({ url }, response) => {
    if (url === '/command') void server.onCommand().then(() => response.end());
    else if (server.status === undefined) server.held.push(response);
    else response.writeHead(server.status).end(() => server.respondedProbes++);
  });
  const read = async () => (await client.instances('web')).instances.find((it) => it.port === port);
  const readState = async () => (await read())?.state;
  const startAgent = async (checks: object[]) => {
    const agent = await new TestRegistry([harness.address]).start([], { address: '127.0.0.1' });
    const file = JSON.stringify({ service: 'web', id: 'a', port, checks });
    await agent.reload(
      parseYamlFile(file, agent.context.settings).flatMap((entry) =>
        'service' in entry ? { ...entry.service, file: 'web.yaml' } : [],
      ),
    );
    return agent;
  };
  const runners = {
    agent: () => startAgent([{ url: '/', interval: '1h', timeout: '1h', rise: 1 }]),
    SDK: () => {
      const checks = [{ id: 'ready', probe: '/', intervalMs: HOUR_MS, timeoutMs: HOUR_MS }];
      return client.register('web', { address: '127.0.0.1', port }, { id: 'a', checks });
    },
    member: () => {
      const Check = { HTTP: `http://127.0.0.1:${port}/`, Interval: '1h', Timeout: '60s' };
      const body = JSON.stringify({ Name: 'web', Address: '127.0.0.1', Port: port, Check });
      const url = `http://${harness.member.protocolServers[1]!.address}/v1/agent/service/register`;
      return fetch(url, { method: 'PUT', body });
    },
  };
  const register = async (start: () => Promise<unknown> = runners.agent) => {
    await start();
    await expect.poll(readState, WAIT).toBe('UP');
    return (await read())!.id;
  };
  const cli = { printed: '' };
  const run = async (line: string, ...commandLine: string[]) => {
    const words = line.replace(/ --( |$)/, ' --delay 1ms$&').split(' ');
    const args = ['--endpoints', harness.address, ...words, ...commandLine];
    const write = (_: string, text: string) => {
      cli.printed += text;
    };
    await commandDepsStorage.run({ ...getCommandDeps(), write }, async () =>
      (await createProgram(args)).parseAsync(args, { from: 'user' }),
    );
  };
  const script = `require('http').get('http://127.0.0.1:${port}/command', () => process.exit())`;
  const command = [process.execPath, '-e', script];
  return {
    client,
    server,
    port,
    read,
    readState,
    runners,
    startAgent,
    register,
    cli,
    run,
    command,
  };
}
