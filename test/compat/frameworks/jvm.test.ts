/**
 * Tests that unmodified Micronaut and Spring Cloud applications read their configuration, register
 * and call each other through the Consul API.
 */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, type TestContext, test } from 'vitest';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { KvClient } from '../../support/protocols/consul/kv.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { Program, removeDir, runOrThrow } from '../../support/system/languages.js';
import { FAST_STARTUP_FLAGS } from '../../support/zookeeper/java.js';
import { fetchJars, findMissingMavenTools } from '../../support/zookeeper/maven.js';

const SOURCES = fileURLToPath(new URL('../../support/programs/consul', import.meta.url));
/** Includes the first download of the jars. */
const TEST_TIMEOUT_MS = 600_000;
/** Includes the startup of three JVMs at the same time. */
const STEP_TIMEOUT_MS = 180_000;

type Properties = Readonly<Record<string, string | number | boolean>>;
type StartApplication = (properties: Properties) => Program;

/** Compiles the application in the directory `name`, and returns a function that starts it. */
async function compile(context: TestContext, name: string): Promise<StartApplication> {
  skipIfMissing(context, findMissingMavenTools());
  const dir = mkdtempSync(join(tmpdir(), `rollcall-${name}-`));
  onTestFinished(() => removeDir(dir));
  const jars = await fetchJars(join(SOURCES, name, 'pom.xml'), dir);
  if (jars.missing !== undefined) return context.skip(jars.missing);
  const flags = FAST_STARTUP_FLAGS.map((flag) => `-J${flag}`).join(' ');
  runOrThrow(`javac ${flags} -proc:full -parameters -d ${dir} -cp ${jars.classPath} App.java`, {
    cwd: join(SOURCES, name),
  });
  return (properties) => {
    const settings = Object.entries(properties).map(([key, value]) => `-D${key}=${value}`);
    const java = ['java', ...FAST_STARTUP_FLAGS, `-Djava.io.tmpdir=${dir}`, ...settings];
    // `setpriv` kills the application when this process exits for any reason.
    const command = ['setpriv', '--pdeathsig', 'KILL', ...java, '-cp', jars.classPath];
    const program = new Program([...command, 'example.App'], dir);
    onTestFinished(() => program.kill());
    return program;
  };
}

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
    const start = await compile(context, 'micronaut');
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
    const start = await compile(context, 'spring');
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
