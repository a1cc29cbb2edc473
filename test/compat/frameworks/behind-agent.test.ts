/** Runs unmodified frameworks behind the agent, with the environment variables of its guide. */
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { send } from '../../support/agent/proxy.js';
import { startAgentFor, startCaddy, startRoutes, startServer } from '../../support/agent/routes.js';
import { install, installPython } from '../../support/system/install.js';
import { COMPILE_TIMEOUT_MS, hasCommand, removeDir } from '../../support/system/languages.js';
import { FAST_STARTUP_FLAGS } from '../../support/zookeeper/java.js';
import { fetchJars, findMissingMavenTools } from '../../support/zookeeper/maven.js';

const SOURCES = fileURLToPath(new URL('../../support/programs/behind-proxy', import.meta.url));
const PYTHON = ['python3', join(SOURCES, 'programs.py')];
const WEB = 'http://web.rollcall.internal';
const run = promisify(execFile);
const readDocument = (path: string) =>
  readFileSync(new URL(`../../../docs/${path}`, import.meta.url), 'utf8');

let dir: string;
let python: Awaited<ReturnType<typeof installPython>>;

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'rollcall-frameworks-'));
  const packages = readFileSync(join(SOURCES, 'requirements.txt'), 'utf8').trim().split('\n');
  python = await installPython(join(dir, 'python'), packages);
}, COMPILE_TIMEOUT_MS);
afterAll(() => removeDir(dir));
beforeEach(({ skip }) => {
  skip(python.missing !== undefined, python.missing);
  for (const tool of ['caddy', 'curl']) skip(!hasCommand(tool), `not installed: ${tool}`);
});

/** Runs a client with the variables that the guide gives for Python, and returns its output. */
async function runClient(proxyPort: number, command: readonly string[]): Promise<string> {
  const settings = /^\| Python \| `(.+?)`/m.exec(readDocument('guides/agent.md'))![1]!;
  const variables = settings.replace('8658', `${proxyPort}`).split(' ');
  const env = Object.fromEntries(
    Object.entries(python.env).filter(([name]) => !/_proxy$/i.test(name)),
  );
  return (
    await run('env', [...variables, ...command], { env, cwd: dir, timeout: COMPILE_TIMEOUT_MS / 2 })
  ).stdout.trim();
}

const startPython = (name: string) =>
  startServer((port) => [...PYTHON, name, `${port}`], python.env);

function startNginx(servers: readonly string[]): Promise<number> {
  return startServer((port, prefix) => {
    const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
      (name) => `${name}_temp_path ${name};`,
    );
    const blocks = servers.map((server) => `server { listen 127.0.0.1:${port}; ${server} }`);
    const http = `http { access_log off; ${[...paths, ...blocks].join(' ')} }`;
    writeFileSync(
      join(prefix, 'conf'),
      `daemon off; master_process off; pid pid; events {} ${http}`,
    );
    return ['nginx', '-p', prefix, '-c', 'conf', '-e', 'stderr'];
  });
}

/** Checks that links and redirects name the service, and that curl sees the same on every route. */
async function expectTransparent(port: number, moreCases: readonly string[][] = []): Promise<void> {
  const { agent, compare } = await startRoutes(port, '/items/');
  const items = `${WEB}/items/`;
  expect(await runClient(agent.proxy, [...PYTHON, 'call_http', `${WEB}/items`])).toBe(
    `${items} ${items}`,
  );
  const cases = [
    ['http://web.localhost:8658/items/?page=2'],
    [items, '--head'],
    [items, '-d', 'a', '-H', `Origin: ${WEB}`],
  ];
  for (const args of [...cases, ...moreCases]) {
    const results = await compare(args);
    // Caddy asks for an upload before the server does.
    const caddy = results.caddy.replace(/^100 /, '');
    for (const [route, result] of Object.entries({ caddy, ...results.agent }))
      expect.soft(result, `${args.join(' ')}, ${route}`).toBe(results.direct);
  }
}

describe('behind the agent', { timeout: COMPILE_TIMEOUT_MS }, () => {
  test.each(['django', 'fastapi'])(
    '%s accepts the name of its service, and links to it',
    async (name) => {
      await expectTransparent(await startPython(`serve_${name}`), [[`${WEB}/items`]]);
    },
  );

  test('Spring Boot links and redirects to the name of its service', async ({ skip }) => {
    skip(findMissingMavenTools() !== undefined, findMissingMavenTools());
    const jars = await fetchJars(join(SOURCES, 'spring/pom.xml'), dir);
    if (jars.missing !== undefined) return skip(jars.missing);
    await run('javac', ['-d', dir, '-cp', jars.classPath, join(SOURCES, 'spring/App.java')]);
    const java = [
      'java',
      ...FAST_STARTUP_FLAGS,
      `-Djava.io.tmpdir=${dir}`,
      '-cp',
      jars.classPath,
      'app.App',
    ];
    const port = await startServer((free) => [
      ...java,
      '--server.address=127.0.0.1',
      `--server.port=${free}`,
    ]);
    await expectTransparent(port, [[`${WEB}/items`]]);
  });

  test('nginx selects the virtual host of its service', async ({ skip }) => {
    skip(!hasCommand('nginx'), 'not installed: nginx');
    const site = `server_name web.rollcall.internal web.localhost;
      location = /items { return 301 /items/; }
      location /items/ { return 200 http://$http_host$uri; }`;
    await expectTransparent(await startNginx(['return 404;', site]), [
      [`${WEB}/items/`, '--data-binary', '@large'],
    ]);
  });

  test("the reference's nginx gateway passes browser requests of an allowed origin", async ({
    skip,
  }) => {
    skip(!hasCommand('nginx'), 'not installed: nginx');
    const fields = { 'proxy.allowedOrigins': 'https://shop.example' };
    const agent = await startAgentFor(
      [await startNginx(['return 200 $http_x_forwarded_host;'])],
      '/',
      fields,
    );
    const location = /```nginx(.+?)```/s.exec(readDocument('reference/agent.md'))![1]!;
    const gateway = await startNginx([location.replace('8658', `${agent.proxy}`)]);
    const post = (origin: string) =>
      send(gateway, { method: 'POST', headers: { host: 'shop.example', origin } });
    expect(await post('https://shop.example')).toMatchObject({ status: 200, body: 'shop.example' });
    expect((await post('https://other.example')).status).toBe(403);
  });

  test('gorilla/websocket accepts its own origin, as it does directly and behind Caddy', async ({
    skip,
  }) => {
    skip(!hasCommand('go'), 'not installed: go');
    const gorilla = join(dir, 'gorilla');
    await run('go', ['build', '-buildvcs=false', '-o', gorilla, '.'], {
      cwd: join(SOURCES, 'gorilla'),
    });
    const port = await startServer((free) => [gorilla, 'serve', `${free}`]);
    const agent = await startAgentFor([port], '/');
    const addresses = [port, await startCaddy(port), agent.httpPort].map(
      (local) => `127.0.0.1:${local}`,
    );
    for (const host of [...addresses, 'web.rollcall.internal'])
      expect(await runClient(agent.proxy, [gorilla, 'dial', host])).toBe('1000000');
  });

  test('Socket.IO clients connect and upgrade 20 times to two instances', async ({ skip }) => {
    writeFileSync(join(dir, 'package.json'), '{ "private": true }');
    const missing = await install(dir, ['socket.io-client@4.8.4']);
    skip(missing !== undefined, missing);
    const ports = await Promise.all([1, 2].map(() => startPython('serve_socketio')));
    const agent = await startAgentFor(ports, '/items/', { 'proxy.stickyCookie': 'on' });
    const script = `import { io } from 'socket.io-client';
      for (let i = 0; i < 20; i++) {
        const socket = io('http://127.0.0.1:${agent.httpPort}', { withCredentials: true, reconnection: false });
        const { name } = await new Promise((resolve) => socket.io.engine.once('upgrade', resolve));
        console.log(name, await socket.emitWithAck('port'));
        socket.close();
      }`;
    const expected = ports.flatMap((port) => Array(10).fill(`websocket ${port}`)).sort();
    for (const client of [
      [...PYTHON, 'call_socketio', WEB],
      [process.execPath, '--input-type=module', '-e', script],
    ])
      expect((await runClient(agent.proxy, client)).split('\n').sort()).toEqual(expected);
  });

  test('grpcio calls through xDS and a fixed port while http_proxy is set', async () => {
    const port = await startPython('serve_grpc');
    const agent = await startAgentFor([port], `tcp://127.0.0.1:${port}`);
    const { out } = await agent.cli.run('xds', 'bootstrap', '--server', `127.0.0.1:${agent.xds}`);
    const client = [`GRPC_XDS_BOOTSTRAP_CONFIG=${out}`, ...PYTHON, 'call_grpc'];
    for (const target of ['xds:///web', `127.0.0.1:${agent.tcpPort}`])
      expect(await runClient(agent.proxy, [...client, target])).toBe('hello');
  });
});
