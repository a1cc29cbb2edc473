/** Tests that the connections of clients that read too slowly cannot exhaust the agent's memory. */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { Readable } from 'node:stream';
import { expect, onTestFinished, test, vi } from 'vitest';
import { AgentProcess } from '../../support/agent/process.js';
import { serveHttp } from '../../support/agent/proxy.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const CHUNK = Buffer.alloc(64 * 1024);
/** With Linux's default buffers, they hold several times the budget of the agent below. */
const STALLED_CLIENTS = 400;

function* repeatChunk(): Generator<Buffer> {
  while (true) yield CHUNK;
}

test.for(['http', 'tcp'] as const)(
  'an agent that is short of memory closes stalled %s connections, and serves the others',
  async (protocol, context) => {
    skipIfMissing(context, process.platform === 'linux' ? undefined : 'needs Linux');
    const { endpoints } = await ProcessCluster.start({ members: 1 });
    const stalled = { opened: 0, closed: 0 };
    const port = await serveHttp(({ url }, response) => {
      if (url === '/small') return void response.end('ok');
      if (url === '/idle') return void response.flushHeaders();
      stalled.opened++;
      Readable.from(repeatChunk()).pipe(response.on('close', () => stalled.closed++));
    });
    const [listen = 0] = await freePorts(1);
    const agent = new AgentProcess(endpoints);
    agent.writeFile('files.yaml', [
      { service: 'files', port },
      { service: 'files', listen, protocol },
    ]);
    // The budgets follow from the heap limit.
    vi.stubEnv('NODE_OPTIONS', '--max-old-space-size=64 --max-semi-space-size=4');
    await agent.start().finally(() => vi.unstubAllEnvs());
    await agent.cli.run('wait', 'files');
    const request = async (path: string): Promise<IncomingMessage> => {
      const options = { host: '127.0.0.1', port: listen, path, agent: false };
      return (await once(get(options), 'response'))[0].on('error', () => {}).resume();
    };
    const idle = await request('/idle');
    for (let i = 0; i < STALLED_CLIENTS; i++) {
      const socket = connect(listen, '127.0.0.1')
        .on('error', () => {})
        .pause();
      onTestFinished(() => void socket.destroy());
      socket.write(`GET /large HTTP/1.1\r\nHost: localhost\r\n\r\n`);
    }
    await expect
      .poll(() => stalled.closed, { timeout: 20_000 })
      .toBeGreaterThan(STALLED_CLIENTS / 2);
    expect((await request('/small')).statusCode).toBe(200);
    expect(idle.destroyed).toBe(false);
    expect(stalled.closed).toBeLessThan(stalled.opened);
  },
);
