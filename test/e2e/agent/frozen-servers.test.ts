/** Freezes a server without checks for each way to register, and reads it through every protocol. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { AgentProcess } from '../../support/agent/process.js';
import { connect } from '../../support/client/connect.js';
import { MAIN, ProcessCluster } from '../../support/clusters/processes.js';
import { type Listeners, READERS } from '../../support/conformance/readers.js';
import { RECORDED, RecordedEngine, withLabels } from '../../support/containers/recorded-engine.js';
import { freePorts } from '../../support/network/ports.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { Program } from '../../support/system/languages.js';

const WAYS = ['sdk', 'register', 'file', 'container'];
/** The session timeout, the interval of the default probe, and the time for the change to spread. */
const LEAVE_MS_MAX = 15_000;
const [FROZEN, HEALTHY] = ['127.0.0.1', '127.0.0.2'];
const SAMPLES = 20;
const SERVER = `const server = http.createServer((_, response) => response.end())
  .listen(process.env.PORT, '${FROZEN}', () => console.log(process.pid));`;
const SDK = new URL('../../../dist/client/index.js', import.meta.url);

/** Starts a server, and returns its process ID. */
async function startServer(way: string, port: number, endpoint: string): Promise<number> {
  const registration = `import('${SDK}').then((sdk) => sdk.connect().register('sdk', server));`;
  const node = [process.execPath, '-e', way === 'sdk' ? SERVER + registration : SERVER];
  const wrapper = [process.execPath, MAIN, 'register', way, '--port', `${port}`, '--'];
  const env = { ...process.env, PORT: `${port}`, ROLLCALL_ENDPOINTS: endpoint };
  const program = new Program(way === 'register' ? [...wrapper, ...node] : node, '/', env);
  const pid = Number(await program.until(/^\d+$/));
  onTestFinished(async () => {
    process.kill(pid, 'SIGKILL');
    await program.ended;
  });
  return pid;
}

/** Starts an engine that reports one container, which has no HEALTHCHECK and publishes the port. */
async function startEngine(port: number): Promise<string> {
  const engine = new RecordedEngine();
  const container = withLabels(RECORDED.docker.healthy, { 'rollcall.service': 'container' });
  engine.containers.set(container.Id, {
    ...container,
    State: { ...container.State, Health: undefined },
    NetworkSettings: { Ports: { '80/tcp': [{ HostIp: '0.0.0.0', HostPort: `${port}` }] } },
  });
  await engine.start();
  return engine.socketPath;
}

test('a frozen server leaves every list within 15 s, and stays if it is the only one', async () => {
  const protocols = { zookeeper: true, dns: true, consul: true, eureka: true, xds: true };
  const cluster = await ProcessCluster.start({ members: 1, ...protocols });
  const member = cluster.members[0]!;
  const listeners = {
    grpc: member.clientAddress,
    http: member.httpAddress,
    ...Object.fromEntries(
      (Object.keys(protocols) as (keyof typeof protocols)[]).map((name) => [
        name,
        `127.0.0.1:${member[`${name}Port`]}`,
      ]),
    ),
  } as Listeners;
  const ports = await freePorts(WAYS.length + 1);
  const [, , filePort, containerPort, alonePort] = ports;
  const pids = await Promise.all(
    [...WAYS, 'alone'].map((way, i) => startServer(way, ports[i]!, member.clientAddress)),
  );
  const agent = new AgentProcess(cluster.endpoints);
  agent.writeFile('file.yaml', { service: 'file', port: filePort });
  agent.writeFile('alone.yaml', { service: 'alone', port: alonePort });
  const tokenFile = join(temporaryDirectory(), 'token');
  const { out } = await agent.cli.run('access', 'token', 'create', 'all', '--role', 'service');
  writeFileSync(tokenFile, out, { mode: 0o600 });
  const socket = await startEngine(containerPort!);
  await agent.start('--containers', socket, '--containers-token-file', tokenFile);
  const client = connect(cluster.endpoints);
  for (const way of WAYS)
    await client.register(way, { address: HEALTHY, port: 1 }, { static: true });

  const views = await Promise.all(
    WAYS.flatMap((way) =>
      READERS.map(async (reader) => {
        const view = await reader.open(listeners, way);
        onTestFinished(() => void view.close?.());
        return { name: `${way}, ${reader.name}`, view };
      }),
    ),
  );
  const expectLists = (expected: readonly string[], timeout: number) =>
    Promise.all(
      views.map(({ name, view }) => {
        const read = async () => new Set((await view.read(SAMPLES)).map((it) => it.address));
        return expect
          .poll(read, { timeout, interval: 500, message: name })
          .toEqual(new Set(expected));
      }),
    );
  await expectLists([FROZEN, HEALTHY], 60_000);
  const alone = await client.discover('alone').ready();

  for (const pid of pids) process.kill(pid, 'SIGSTOP');
  await expectLists([HEALTHY], LEAVE_MS_MAX);
  await expect
    .poll(() => alone.instances, { timeout: 60_000 })
    .toMatchObject([{ state: 'UP', suspect: true }]);

  for (const pid of pids) process.kill(pid, 'SIGCONT');
  await expectLists([FROZEN, HEALTHY], 60_000);
}, 240_000);
