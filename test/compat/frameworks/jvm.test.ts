/**
 * Tests that unmodified Micronaut and Spring Cloud applications read their configuration, register
 * and call each other through the Consul API.
 */
import { expect, test } from 'vitest';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { compileApplication, type Properties } from '../../support/consul/jvm-application.js';
import { until } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { KvClient } from '../../support/protocols/consul/kv.js';
import type { Program } from '../../support/system/languages.js';

/** Includes the first download of the jars. */
const TEST_TIMEOUT_MS = 600_000;
/** Includes the startup of three JVMs at the same time. */
const STEP_TIMEOUT_MS = 180_000;

/** Starts a member whose KV store has the property `greeting` for the application `web`. */
async function startMember() {
  const flags = ['--consul-checks', '127.0.0.0/8'];
  const cluster = await ProcessCluster.start({ members: 1, consul: true, flags });
  const port = cluster.members[0]!.consulPort;
  const consul = new KvClient(`127.0.0.1:${port}`);
  expect((await consul.put('config/web/greeting', 'hello')).body).toBe(true);
  return { consul, port };
}

async function listPorts(consul: KvClient): Promise<number[]> {
  const { body } = await consul.send('GET', '/v1/catalog/service/web');
  return body.map((entry: { ServicePort: number }) => entry.ServicePort);
}

/** Waits until exactly these instances respond to one round of the caller's requests. */
async function untilCalled(caller: Program, ports: readonly number[]): Promise<void> {
  const pattern = new RegExp(`^ports ${ports.toSorted().join(',')}$`);
  await caller.until(pattern, caller.lines.length, STEP_TIMEOUT_MS);
}

/** Starts two instances of `web` and a caller, and then stops one. Returns the other instance. */
async function runLifecycle(
  consul: KvClient,
  start: (name: string, port: number, properties?: Properties) => Program,
): Promise<Program> {
  const [first, second, callerPort] = (await freePorts(3)) as [number, number, number];
  const [stopped, remaining] = [start('web', first), start('web', second)];
  const caller = start('caller', callerPort, { target: 'web' });
  for (const instance of [stopped, remaining])
    expect(await instance.until(/^greeting /, 0, STEP_TIMEOUT_MS)).toBe('greeting hello');
  await untilCalled(caller, [first, second]);

  stopped.child.kill('SIGTERM');
  await until(async () => !(await listPorts(consul)).includes(first), 'the deregistration');
  expect(await listPorts(consul)).toEqual([second]);
  await stopped.ended;
  await untilCalled(caller, [second]);
  return remaining;
}

test(
  'Micronaut starts with its properties, registers, is called, and deregisters',
  async (context) => {
    const start = await compileApplication(context, 'consul/micronaut');
    const { consul, port: consulPort } = await startMember();
    await runLifecycle(consul, (name, port, properties) =>
      start({
        'micronaut.application.name': name,
        'micronaut.server.port': port,
        'micronaut.bootstrap.context': true,
        'micronaut.config-client.enabled': true,
        'consul.client.defaultZone': `127.0.0.1:${consulPort}`,
        'consul.client.registration.enabled': true,
        ...properties,
      }),
    );
  },
  TEST_TIMEOUT_MS,
);

test(
  'Spring Cloud starts with its properties, registers, is called, deregisters, and sees a change',
  async (context) => {
    const start = await compileApplication(context, 'consul/spring');
    const { consul, port: consulPort } = await startMember();
    const remaining = await runLifecycle(consul, (name, port, properties) =>
      start({
        'spring.application.name': name,
        'server.port': port,
        'spring.config.import': `consul:127.0.0.1:${consulPort}`,
        'spring.cloud.consul.port': consulPort,
        'spring.cloud.consul.discovery.hostname': '127.0.0.1',
        // The caller then depends on the result of the HTTP check that Spring registers.
        'spring.cloud.consul.discovery.query-passing': true,
        'spring.cloud.loadbalancer.cache.ttl': '2s',
        // Spring polls its four prefixes in turn, each for 55 s by default.
        'spring.cloud.consul.config.watch.wait-time': 2,
        ...properties,
      }),
    );

    await consul.put('config/web/greeting', 'goodbye');
    await remaining.until(/^greeting goodbye$/, 0, STEP_TIMEOUT_MS);
  },
  TEST_TIMEOUT_MS,
);
