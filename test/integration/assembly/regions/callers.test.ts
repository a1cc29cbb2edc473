/** Calls through the agent's proxy and the SDK's integrations while a service changes its region. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import { installResolver } from '../../../../src/client/integrations/grpc/index.js';
import { createDispatcher } from '../../../../src/client/integrations/http/index.js';
import { connectRaw, listen, send, serveHttp } from '../../../support/agent/proxy.js';
import {
  createCaller,
  GRPC_JS_VERSIONS,
  startServer,
} from '../../../support/integrations/grpc/support.js';
import { countByServer } from '../../../support/integrations/http/support.js';
import { freePorts } from '../../../support/network/ports.js';
import { createLookups, startAgent } from '../../../support/regions/lookups.js';
import { poll, startPair, type TestRegion } from '../../../support/regions/region.js';

/** Starts a primary with the ID `a` in each region, and returns east. `serve` resolves to a port. */
async function startServers(serve: (region: string) => Promise<number>): Promise<TestRegion> {
  const { east, west } = await startPair([], []);
  for (const region of [east, west])
    await region.add('web', 'a', { port: await serve(region.name), tags: { role: 'primary' } });
  await poll(() => east.list('west')).toEqual(['@west:a']);
  return east;
}

const serveName = (name: string) => serveHttp((_, response) => response.end(name));

async function serveGrpc(name: string): Promise<number> {
  const server = await startServer(name);
  onTestFinished(async () => server[Symbol.asyncDispose]());
  return server.port;
}

/** Calls without a pause while east is evacuated and restored. Rejects if a call fails. */
async function expectFailoverAndBack(east: TestRegion, call: () => Promise<string>): Promise<void> {
  for (const regions of ['east,west', 'west,east', 'east,west']) {
    const [selected] = regions.split(',');
    const written = east.set('web', { regions });
    while ((await call()) !== selected);
    await written;
    for (let i = 0; i < 10; i++) expect(await call()).toBe(selected);
  }
}

test('a sticky cookie of the proxy does not hold a user in a region', async () => {
  const east = await startServers(serveName);
  await east.set('web', { 'proxy.stickyCookie': 'on' });
  const port = Number((await startAgent(east)).addresses.proxy!.split(':')[1]);
  const cookies = [''];
  await expectFailoverAndBack(east, async () => {
    const { status, headers, body } = await send(port, {
      headers: { cookie: cookies.at(-1)!.split(';')[0] },
    });
    expect(status).toBe(200);
    cookies.push(...(headers['set-cookie'] ?? []));
    return body;
  });
  expect(cookies).toHaveLength(4);
});

test('a fixed port keeps its connections to the local primary during a failover', async () => {
  const east = await startServers((name) =>
    listen(createServer((socket) => socket.on('data', (data) => socket.write(`${name} ${data}`)))),
  );
  const [port = 0] = await freePorts(1);
  const directory = `${east.directory}/services`;
  mkdirSync(directory, 0o700);
  writeFileSync(
    `${directory}/web.yaml`,
    JSON.stringify({ service: 'web', listen: port, select: 'primary' }),
    { mode: 0o600 },
  );
  const { rest } = createLookups((await startAgent(east, directory)).addresses);
  const early = connectRaw(port);
  early.socket.write('1');
  await early.waitFor('east 1');
  await east.set('web', { regions: 'west,east' });
  await poll(async () => (await rest('services/web/pick')).body.region).toBe('west');
  for (const { socket, waitFor } of [early, connectRaw(port)]) {
    socket.write('2');
    await waitFor('east 2');
  }
});

test('the HTTP dispatcher follows a failover without a failed call', async () => {
  const east = await startServers(serveName);
  const dispatcher = createDispatcher(east.client.discover('web'));
  onTestFinished(() => dispatcher.close());
  await expectFailoverAndBack(east, async () =>
    Object.keys(await countByServer(dispatcher, 1)).join(),
  );
});

describe.each(GRPC_JS_VERSIONS)('a channel of %s', (_, grpc) => {
  test.each([{}, { loadBalancingConfig: [{ round_robin: {} }] }])(
    'with the config %j follows a failover without a failed call',
    async (config) => {
      const east = await startServers(serveGrpc);
      installResolver(east.client, { grpc });
      using caller = createCaller(grpc, 'rollcall:///web', {
        'grpc.service_config': JSON.stringify(config),
      });
      await expectFailoverAndBack(east, () => caller.fetchServerName());
    },
  );

  test('that calls only the oldest instance never calls another region', async () => {
    const east = await startServers(serveGrpc);
    await east.remove('web', 'a');
    installResolver(east.client, { grpc, balancing: { failover: 'oldest' } });
    using caller = createCaller(grpc, 'rollcall:///web');
    await expect(caller.fetchServerName()).rejects.toMatchObject({ code: grpc.status.UNAVAILABLE });
  });
});
