/**
 * Runs the code and commands of docs/guides/recipes.md with the packed SDK. The test calls a
 * recipe's service `web`, which calls `orders`. Restarts of `web` test the recipe as a server, and
 * restarts of `orders` test it as a caller. A POST that was sent is never retried.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type ClientRequest, request as httpRequest, type IncomingMessage } from 'node:http';
import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { text as readText } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import {
  afterAll,
  beforeAll,
  beforeEach,
  expect,
  onTestFailed,
  onTestFinished,
  test,
  vi,
} from 'vitest';
import type { Discovery } from '../../../src/client/index.js';
import { createFetch } from '../../../src/client/integrations/http/index.js';
import { type DocsCluster, describeSecured, startDocsCluster } from '../../support/docs/cluster.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { TEST_TIMEOUT_MS, WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';
import { install } from '../../support/system/install.js';
import { findCommands, readCodeBlocks } from '../../support/system/languages.js';
import { pack } from '../../support/system/npm-pack.js';

const BLOCKS = readCodeBlocks('docs/guides/recipes.md');
const PACKAGES = [
  '@bufbuild/buf@1.76.0',
  '@bufbuild/protobuf@2.13.0',
  '@bufbuild/protoc-gen-es@2.13.0',
  '@connectrpc/connect@2.1.2',
  '@connectrpc/connect-node@2.1.2',
  '@connectrpc/connect-web@2.1.2',
  '@deno/linux-x64-glibc@2.9.10',
  '@hono/node-server@2.1.13',
  '@nestjs/common@12.7.2',
  '@nestjs/core@12.7.0',
  '@nestjs/platform-express@12.6.3',
  '@oven/bun-linux-x64@1.5.0',
  '@types/node@26.6.13',
  'elysia@1.4.32',
  'express@5.3.0',
  'fastify@5.12.10',
  'hono@4.13.28',
  'next@16.5.3',
  'pm2@7.0.4',
  'react@19.3.1',
  'react-dom@19.3.1',
  'reflect-metadata@0.2.2',
  'rxjs@7.8.2',
  'typescript@5.9.3',
  'undici@8.14.1',
];
const RUNTIMES = ['@oven/bun-linux-x64/bin/bun', '@deno/linux-x64-glibc/deno'];
const STALLING_CALLER = fileURLToPath(
  new URL('../../support/programs/stalling-caller.mjs', import.meta.url),
);
const INSTALL_MS = 600_000;
const RESTARTS = 3;
const CALLERS = 12;
const SLOW_CALLERS = 6;
/** A slow request outlasts the drain wait and PM2's default kill timeout. */
const SLOW_MS = 2_500;
/** More than the socket buffers hold. */
const DOWNLOAD_BYTES = 40_000_000;
const WAIT = { timeout: WAIT_TIMEOUT_MS, interval: 100 };

const FILES = {
  'package.json': '{ "name": "user", "private": true, "type": "module" }',
  // An echo of the body is also a valid Connect response.
  'orders.js': `import { buffer } from 'node:stream/consumers';
    import { connect } from 'rollcall';
    const { createServer } = await import(process.argv[2]);
    const server = createServer(async (request, response) => {
      const body = await buffer(request);
      response.setHeader('content-type', request.headers['content-type'] ?? 'text/plain');
      setTimeout(() => response.end(body), body.includes('slow') ? ${SLOW_MS} : 100);
    });
    await connect().register('orders', server.listen(0));`,
  // The timer stands for a database connection, which keeps the event loop alive.
  'download.js': `import { createServer } from 'node:http';
    import { connect } from 'rollcall';
    setInterval(() => undefined, 1_000);
    const server = createServer((_, response) => response.end(Buffer.alloc(${DOWNLOAD_BYTES})));
    await connect().register('web', server.listen(0));`,
  // Next.js has a copy of lib/orders.js for instrumentation, for route handlers and for pages.
  'instrumentation.js': `export async function register() {
      if (process.env.NEXT_RUNTIME === 'nodejs')
        globalThis.clients = new Set([(await import('./lib/orders.js')).getClient()]);
    }`,
  'app/handler/route.js': `import { getClient } from '../../lib/orders.js';
    export const GET = () => new Response('clients=' + clients.add(getClient()).size);`,
  'app/view/layout.js': 'export default ({ children }) => <html><body>{children}</body></html>;',
  'app/view/page.js': `import { getClient } from '../../lib/orders.js';
    export const dynamic = 'force-dynamic';
    export default () => 'clients=' + clients.add(getClient()).size;`,
};

interface Recipe {
  readonly name: string;
  /** Text in the recipe's console block, whose last command starts the server. */
  readonly marker: string;
  readonly path?: string;
  readonly contentType?: string;
  readonly isHttp2?: boolean;
}

const EXPRESS: Recipe = { name: 'Express', marker: 'express.js' };
const NEXT: Recipe = { name: 'Next.js', marker: 'next start' };
const CONNECT = { path: '/OrderService/Create', contentType: 'application/json' };
const OTHER_RUNTIME_RECIPES: readonly Recipe[] = [
  { name: 'Elysia on Bun', marker: 'elysia.js' },
  { name: 'Deno', marker: 'deno.js' },
];
const RECIPES: readonly Recipe[] = [
  EXPRESS,
  { name: 'Fastify', marker: 'fastify.js' },
  { name: 'Hono', marker: 'hono.js' },
  { name: 'NestJS', marker: 'nest.js', contentType: 'application/json' },
  NEXT,
  { name: 'Connect over HTTP/1.1', marker: 'connect-http1.js', ...CONNECT },
  { name: 'Connect over HTTP/2', marker: 'connect-http2.js', ...CONNECT, isHttp2: true },
  ...OTHER_RUNTIME_RECIPES,
];

let cwd: string;
let skipReason: string | undefined;
let cluster: DocsCluster;
const env: NodeJS.ProcessEnv = {
  DENO_NO_UPDATE_CHECK: '1',
  NEXT_TELEMETRY_DISABLED: '1',
  PM2_DISABLE_VERSION_CHECK: 'true',
  PM2_DISCRETE_MODE: 'true',
};
const builtRecipes = new Set<Recipe>();
vi.setConfig({ testTimeout: TEST_TIMEOUT_MS, hookTimeout: INSTALL_MS });

beforeAll(async () => {
  cwd = mkdtempSync(join(tmpdir(), 'rollcall-recipes-'));
  const programs = BLOCKS.filter(({ language }) => ['js', 'ts', 'proto'].includes(language)).map(
    ({ text }) => [/^\/\/ (\S+):/.exec(text)![1]!, text] as const,
  );
  for (const [name, text] of [...Object.entries(FILES), ...programs]) {
    mkdirSync(dirname(join(cwd, name)), { recursive: true });
    writeFileSync(join(cwd, name), text);
  }
  skipReason =
    process.platform === 'linux' && process.arch === 'x64'
      ? await install(cwd, [join(cwd, (await pack(cwd)).filename), ...PACKAGES])
      : 'the pinned builds of Bun and Deno need Linux on x86-64';
  if (skipReason !== undefined) return;
  const runtimes = RUNTIMES.map((file) => join(cwd, 'node_modules', file));
  for (const file of runtimes) chmodSync(file, 0o755);
  env.PATH = [join(cwd, 'node_modules/.bin'), ...runtimes.map(dirname), process.env.PATH].join(':');
  env.HOME = join(cwd, 'home');
  mkdirSync(env.HOME, { recursive: true });
  await runShell(findCommands(BLOCKS, 'buf generate'));
});
afterAll(() => rmSync(cwd, { recursive: true, force: true }));

beforeEach(async (context) => {
  skipIfMissing(context, skipReason);
  cluster = await startDocsCluster();
  context.onTestFinished(() => cluster.close());
  env.ROLLCALL_ENDPOINTS = cluster.endpoints.join();
});

async function runShell(command: string): Promise<void> {
  // A failure reports only standard error, and compilers write to standard output.
  await promisify(execFile)('sh', ['-c', `${command} >&2`], { cwd, env });
}

/** Runs the recipe's build commands once, and returns the command that starts its server. */
async function build(recipe: Recipe): Promise<string> {
  const commands = findCommands(BLOCKS, recipe.marker).split('\n');
  if (!builtRecipes.has(recipe))
    for (const command of commands.slice(0, -1)) await runShell(command);
  builtRecipes.add(recipe);
  return commands.at(-1)!;
}

async function listIds(service: string): Promise<string[]> {
  return (await cluster.admin.instances(service)).instances.map(({ id }) => id);
}

/** Starts an instance, waits until it is UP, and returns a function that stops it. */
async function startInstance(service: string, command: string) {
  const knownIds = await listIds(service);
  const { ROLLCALL_CA, ROLLCALL_TOKEN } = await cluster.createEnv(`service:${service}`);
  const child = spawn('sh', ['-c', `exec ${command}`], {
    cwd,
    env: { ...env, ROLLCALL_CA, ROLLCALL_TOKEN },
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let errorOutput = '';
  child.stderr.on('data', (chunk) => {
    errorOutput += chunk;
  });
  onTestFailed(() => console.error(`${command}: ${errorOutput}`));
  const exited = once(child, 'exit');
  const kill = async (signal: NodeJS.Signals) => {
    child.kill(signal);
    const timer = setTimeout(() => child.kill('SIGKILL'), WAIT_TIMEOUT_MS);
    await exited;
    clearTimeout(timer);
  };
  onTestFinished(() => kill('SIGTERM'));
  const instance = await vi.waitUntil(async () => {
    expect(child.exitCode, `the exit code of "${command}"`).toBeNull();
    const { instances } = await cluster.admin.instances(service);
    return instances.find(({ id, state }) => state === 'UP' && !knownIds.includes(id));
  }, WAIT);
  return async (signal: NodeJS.Signals) => {
    await kill(signal);
    if (signal === 'SIGKILL') return;
    expect([0, 143, 'SIGTERM']).toContain(child.exitCode ?? child.signalCode);
    expect(await listIds(service)).not.toContain(instance.id);
  };
}

/**
 * Starts a service, and returns a function that restarts it. It has one instance, which therefore
 * has all active requests when its replacement appears.
 */
async function startService(service: string, command: string) {
  let stop = await startInstance(service, command);
  return async (signal: NodeJS.Signals = 'SIGTERM') => {
    const stopOld = stop;
    stop = await startInstance(service, command);
    await stopOld(signal);
  };
}

function startOrders({ isHttp2 }: Recipe) {
  return startService('orders', `node orders.js ${isHttp2 ? 'node:http2' : 'node:http'}`);
}

/** Returns a function that sends a POST request and resolves with the body of the response. */
function createCaller(
  recipe: Recipe,
  web: Discovery,
): (body: string, signal: AbortSignal) => Promise<string> {
  const { path = '/', contentType = 'text/plain', isHttp2 } = recipe;
  const headers = { 'content-type': contentType };
  if (!isHttp2) {
    const fetchWeb = createFetch(web);
    return async (body, signal) =>
      (await fetchWeb(path, { method: 'POST', headers, body, signal })).text();
  }
  // The sessions stay open until the server closes them. Their errors also fail their streams.
  const sessions: Record<string, ClientHttp2Session> = {};
  return (body, signal) =>
    web.run(({ url }) => {
      sessions[url] ??= connectHttp2(url).on('error', () => undefined);
      const stream = sessions[url].request(
        { ...headers, ':method': 'POST', ':path': path },
        { signal },
      );
      return readText(stream.end(body));
    });
}

/**
 * Starts a caller whose event loop stalls, and adds its errors to `failures`. Returns a function
 * that stops it after one more round of calls.
 */
async function startStallingCaller(recipe: Recipe, failures: string[]) {
  const { path = '/', contentType = 'text/plain' } = recipe;
  const { ROLLCALL_CA, ROLLCALL_TOKEN } = await cluster.createEnv('service:orders');
  const child = spawn(process.execPath, [STALLING_CALLER, path, contentType], {
    env: { ...env, ROLLCALL_CA, ROLLCALL_TOKEN },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const rounds = createInterface(child.stdout);
  rounds.on('line', (line) => failures.push(...JSON.parse(line)));
  await once(rounds, 'line');
  return async () => {
    await once(rounds, 'line');
    child.kill('SIGKILL');
  };
}

/** Calls `web` before, during and after the steps, and returns the errors of the failed calls. */
async function runUnderLoad(recipe: Recipe, steps: (() => Promise<void>)[]): Promise<string[]> {
  const post = createCaller(recipe, await cluster.admin.discover('web').ready());
  const failures: string[] = [];
  // `createFetch` does not support HTTP/2.
  const stopStalling = recipe.isHttp2 ? undefined : await startStallingCaller(recipe, failures);
  let calls = 0;
  let isRunning = true;
  const call = async (speed: string) => {
    const body = JSON.stringify({ item: `${speed} ${calls++}` });
    const response = await post(body, AbortSignal.timeout(WAIT_TIMEOUT_MS));
    if (response !== body) throw new Error(`unexpected response: ${response}`);
  };
  const callers = Array.from({ length: CALLERS }, async (_, index) => {
    const isSlow = index < SLOW_CALLERS;
    // The slow calls are staggered, so that one has just begun at every signal.
    if (isSlow) await sleep((index * SLOW_MS) / SLOW_CALLERS);
    while (isRunning) {
      await call(isSlow ? 'slow' : 'fast').catch((error: Error) => {
        failures.push(String(error.cause ?? error));
      });
      // The pauses spread the calls, and leave some connections idle at each signal.
      await sleep(index * 10);
    }
  });
  const waitForCalls = (count = calls + 2 * CALLERS) => vi.waitUntil(() => calls >= count, WAIT);
  try {
    await waitForCalls();
    for (const step of steps) {
      await step();
      await waitForCalls();
    }
    await stopStalling?.();
  } finally {
    isRunning = false;
    await Promise.all(callers);
  }
  console.log(`${failures.length} of ${calls} calls failed`);
  return failures;
}

const repeat = <T>(...steps: T[]) => Array.from({ length: RESTARTS }, () => steps).flat();

async function checkRestarts(recipe: Recipe): Promise<void> {
  const restartWeb = await startService('web', await build(recipe));
  const restartOrders = await startOrders(recipe);
  expect(await runUnderLoad(recipe, repeat(restartWeb, restartOrders))).toEqual([]);
}

test.for(RECIPES)(
  '$name loses no call in rolling restarts, as server and as caller',
  checkRestarts,
);

// Bun and Deno have their own implementations of TLS.
describeSecured('other runtimes', async () => {
  test.for(OTHER_RUNTIME_RECIPES)('$name loses no call in rolling restarts', checkRestarts);
});

/** Sends SIGTERM to `web` during a request, and resolves after its drain wait. */
async function startRequestAndStop(command: string, send: (request: ClientRequest) => void) {
  const stop = await startInstance('web', command);
  const [instance] = (await cluster.admin.instances('web')).instances;
  const request = httpRequest(instance!.url, { method: 'POST', agent: false });
  const response = once(request, 'response') as Promise<[IncomingMessage]>;
  send(request);
  await once(request.socket ?? (await once(request, 'socket'))[0], 'connect');
  const stopped = stop('SIGTERM');
  await sleep(SLOW_MS);
  return { request, response, stopped };
}

test.for(['node', 'bun', 'deno run -A'])(
  'a node:http server under %s completes a slow download, and exits although it has a timer',
  async (runtime) => {
    const { response, stopped } = await startRequestAndStop(`${runtime} download.js`, (request) =>
      request.setHeader('connection', 'keep-alive').end(),
    );
    expect((await readText((await response)[0])).length).toBe(DOWNLOAD_BYTES);
    await stopped;
  },
);

test.for(OTHER_RUNTIME_RECIPES)('$name completes a slow upload in a shutdown', async (recipe) => {
  await startOrders(recipe);
  const { request, response, stopped } = await startRequestAndStop(await build(recipe), (it) =>
    it.setHeader('content-type', 'text/plain').write('a'),
  );
  request.end('b');
  expect(await readText((await response)[0])).toBe('ab');
  await stopped;
});

test.for([1, 2])(
  'PM2 with -i %i loses no call in reloads, as server and as caller',
  async (workers) => {
    const [start, reload] = findCommands(BLOCKS, 'pm2 start').split('\n');
    const [port] = await freePorts(1);
    onTestFinished(() => runShell('pm2 kill'));
    await runShell(start!.replace('8080', String(port)).replace('-i 2', `-i ${workers}`));
    const restartOrders = await startOrders(EXPRESS);
    const reloadWeb = async () => {
      await runShell(reload!);
      const { instances } = await cluster.admin.instances('web');
      expect(instances.map(({ state }) => state)).toEqual(Array(workers).fill('UP'));
    };
    expect(await runUnderLoad(EXPRESS, repeat(reloadWeb, restartOrders))).toEqual([]);
  },
);

test('Next.js shares one client between instrumentation, route handlers and pages', async () => {
  await startInstance('web', await build(NEXT));
  const web = createFetch(cluster.admin.discover('web'));
  for (const path of ['/handler', '/view'])
    expect(await (await web(path)).text()).toContain('clients=1');
});

test.for(['web', 'orders'] as const)(
  'calls fail if %s is stopped with SIGKILL',
  async (service) => {
    const restart = {
      web: await startService('web', await build(EXPRESS)),
      orders: await startOrders(EXPRESS),
    };
    expect(await runUnderLoad(EXPRESS, [() => restart[service]('SIGKILL')])).not.toEqual([]);
  },
);
