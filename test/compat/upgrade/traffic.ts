/**
 * An application that runs through an upgrade: for each build, a server that registers with its SDK,
 * one behind its agent, and callers that use both. It records every failure that a user would see.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { request } from 'undici';
import { onTestFinished } from 'vitest';
import { AgentProcess } from '../../support/agent/process.js';
import type { Build } from '../../support/clusters/commit-build.js';
import { until } from '../../support/fault-injection/drill.js';

const SERVICE = 'shop';
const TIMEOUT_MS = 60_000;

export async function listen(name: string): Promise<number> {
  const server = createServer((_request, response) => response.end(name)).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

/** Calls a service through an agent's proxy, and returns the name of the server. */
export async function callProxy(agent: AgentProcess, service: string): Promise<string> {
  const { statusCode, body } = await request(`http://127.0.0.1:${agent.ports.proxy}/`, {
    headers: { host: `${service}.localhost` },
  });
  const text = await body.text();
  if (statusCode !== 200) throw new Error(`status ${statusCode}: ${text}`);
  return text;
}

export async function startTraffic(builds: Readonly<Record<string, Build>>, endpoints: string[]) {
  const failures: string[] = [];
  const servers = new Set<string>();
  const steps: (() => Promise<unknown>)[] = [];
  const watchers: (() => Promise<void>)[] = [];
  let increments = 0;
  const clients = Object.values(builds).map(({ sdk }) =>
    sdk.connect(endpoints, { timeoutMs: TIMEOUT_MS }),
  );
  let isRunning = true;
  onTestFinished(async () => {
    isRunning = false;
    await Promise.all(clients.map((client) => client.close()));
  });
  await clients[0]!.put('/counter', '0');

  for (const [i, [name, { main }]] of Object.entries(builds).entries()) {
    const client = clients[i]!;
    await client.register(SERVICE, { address: '127.0.0.1', port: await listen(`${name} SDK`) });
    const agent = new AgentProcess(endpoints, main);
    agent.writeFile('shop.yaml', { service: SERVICE, port: await listen(`${name} agent`) });
    await agent.start('--name', name);
    const view = client.discover(SERVICE);
    steps.push(
      async () => servers.add(await (await view.run(({ url }) => fetch(url))).text()),
      async () => servers.add(await callProxy(agent, SERVICE)),
      // An increment is lost if two builds hold the lock at once.
      () =>
        client.lock('/locks/counter').run(async () => {
          const { data } = (await client.get('/counter'))!;
          await client.put('/counter', String(Number(Buffer.from(data)) + 1));
          increments++;
        }),
    );
    watchers.push(async () => {
      for await (const event of client.watchInstances(SERVICE))
        if (event.type === 'snapshot' ? event.instances.length !== count : 'instance' in event)
          failures.push(`the ${name} SDK was notified of ${JSON.stringify(event)}`);
    });
  }

  const count = 2 * clients.length;
  const countUp = async () =>
    (await clients[0]!.instances(SERVICE)).instances.filter(({ state }) => state === 'UP').length;
  await until(async () => (await countUp()) === count, 'all servers have registered');
  const record = (error: unknown) => isRunning && failures.push(String(error));
  for (const watch of watchers) watch().catch(record);
  const loops = steps.map(async (step) => {
    for (; isRunning; await sleep(50)) await step().catch(record);
  });

  return {
    async finish() {
      isRunning = false;
      await Promise.all(loops);
      const counter = Number(Buffer.from((await clients[0]!.get('/counter'))!.data));
      const missingInstances = count - (await countUp());
      return {
        failures,
        servers: [...servers].sort(),
        lostIncrements: increments - counter,
        missingInstances,
        increments,
      };
    },
  };
}
