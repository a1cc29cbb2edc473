/** Runs one table of `createFetch` inputs from the packed SDK on Node.js, Bun, Deno and in Next.js. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import {
  afterAll,
  beforeAll,
  beforeEach,
  describe,
  expect,
  onTestFinished,
  test,
  vi,
} from 'vitest';
import { startFetchTargets } from '../../support/integrations/http/fetch-targets.js';
import { type HttpFixture, startServer } from '../../support/integrations/http/support.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { install } from '../../support/system/install.js';
import { pack } from '../../support/system/npm-pack.js';

const PACKAGES = [
  'undici@8.14.1',
  '@oven/bun-linux-x64@1.5.0',
  '@deno/linux-x64-glibc@2.9.6',
  'next@16.5.1',
  'react@19.2.0',
  'react-dom@19.2.0',
];
const BUN = 'node_modules/@oven/bun-linux-x64/bin/bun';
const DENO = 'node_modules/@deno/linux-x64-glibc/deno';
const NEXT = 'node_modules/next/dist/bin/next';
const UPLOAD_MIB = 200;
const FILES = {
  'package.json': '{ "name": "user", "private": true, "type": "module" }',
  'run.mjs': `import { connect } from 'rollcall';
    import { createFetch } from 'rollcall/http';
    import { runFetchCases } from './fetch-cases.mjs';
    export async function run() {
      const client = connect({ timeoutMs: 30_000 });
      return runFetchCases(client, createFetch, process.env.OTHER).finally(() => client.close());
    }`,
  'main.mjs': `import { run } from './run.mjs';
    console.log(JSON.stringify(await run()));`,
  'crash.mjs': `import { connect } from 'rollcall';
    import { createFetch } from 'rollcall/http';
    const client = connect({ timeoutMs: 30_000 });
    const view = await client.discover('crashing', { policy: 'round-robin' }).ready({ min: 2 });
    const call = createFetch(view);
    const send = {
      createFetch: (body) => call('/', { method: 'POST', body }),
      run: (body) => view.run(({ url }) => fetch(url, { method: 'POST', body })),
    }[process.argv[2]];
    for (const body of ['a', 'b', 'c', 'd']) await (await send(body)).text();
    console.log(await send('crash').then(({ status }) => status, () => 'failed'));
    await client.close();`,
  'run-post.mjs': `import { connect } from 'rollcall';
    const client = connect({ timeoutMs: 30_000 });
    const view = await client.discover('orders').ready({ min: 2 });
    view.watchCalls(({ result }) => console.log(result));
    for (const path of ['500', '303'])
      await view.run(async ({ url }) => (await fetch(new URL(path, url), { method: 'POST' })).text()).catch(() => {});
    await client.close();`,
  'upload.mjs': `import { connect } from 'rollcall';
    import { createFetch } from 'rollcall/http';
    import { readFileSync } from 'node:fs';
    const client = connect({ timeoutMs: 30_000 });
    const view = await client.discover('store').ready();
    const [method, kind] = process.argv.slice(2);
    const [send, url] = method === 'fetch' ? [fetch, view.instances[0].url] : [createFetch(view), 'http://store/'];
    const part = new Uint8Array(2 ** 20).fill(1);
    let count = 0;
    const body = {
      bytes: () => new Uint8Array(${UPLOAD_MIB} * 2 ** 20).fill(1),
      blob: () => new Blob(Array(${UPLOAD_MIB}).fill(part)),
      stream: () => new ReadableStream({ pull: (it) => count++ < ${UPLOAD_MIB} ? it.enqueue(part.slice()) : it.close() }),
    }[kind]();
    const received = await (await send(new Request(url, { method: 'POST', body, duplex: 'half' }))).text();
    const peakMib = /VmHWM:\\s*(\\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))[1] / 1024;
    console.log(JSON.stringify({ received, peakMib }));
    await client.close();`,
  'pool.mjs': `import { once } from 'node:events';
    import net from 'node:net';
    import { connect } from 'rollcall';
    const client = connect({ timeoutMs: 30_000 });
    const view = await client.discover('ledger').ready({ min: 2 });
    const open = async ({ port, address }) => {
      const socket = net.connect(port, address);
      await once(socket, 'connect');
      return socket.unref();
    };
    const pool = new Map();
    for (const instance of view.instances) pool.set(instance.port, await open(instance));
    await view.run(async (instance) => {
      pool.get(instance.port).write('GET / HTTP/1.1\\r\\nhost: a\\r\\n\\r\\n');
      await once(pool.get(instance.port), 'data');
      await open(instance);
    }).catch(({ code }) => console.log(code));
    await client.close();`,
  'global.mjs': `const { createDispatcher } = await import('rollcall/http');
    const client = (await import('rollcall')).connect({ timeoutMs: 30_000 });
    const post = async (origin, length = 3) => {
      const init = { method: 'POST', body: 'abc', headers: { 'Content-Length': length } };
      console.log(await fetch(origin, init).then((it) => it.text(), () => 'failed'));
    };
    await post('http://' + process.env.OTHER);
    (await import('undici')).setGlobalDispatcher(createDispatcher(client));
    await post('http://' + process.env.OTHER);
    await post('http://web.rollcall');
    await post('http://web.rollcall', 5);
    await client.close();`,
  'create.mjs': `import { connect } from 'rollcall';
    import * as http from 'rollcall/http';
    const client = connect();
    try {
      http[process.argv[2]](client.discover('web'));
    } catch ({ code, message }) {
      console.log(code, message);
    }
    await client.close();`,
  'app/route.js': `import { run } from '../run.mjs';
    export const GET = async () => Response.json(await run());`,
};

let cwd: string;
let skipReason: string | undefined;
vi.setConfig({ testTimeout: 300_000, hookTimeout: 600_000 });

beforeAll(async () => {
  cwd = mkdtempSync(join(tmpdir(), 'rollcall-fetch-'));
  mkdirSync(join(cwd, 'app'));
  for (const [name, code] of Object.entries(FILES)) writeFileSync(join(cwd, name), code);
  cpSync(
    new URL('../../support/programs/fetch-cases.mjs', import.meta.url),
    join(cwd, 'fetch-cases.mjs'),
  );
  skipReason =
    process.platform === 'linux' && process.arch === 'x64'
      ? await install(cwd, [join(cwd, (await pack(cwd)).filename), ...PACKAGES])
      : 'the pinned builds of Bun and Deno need Linux on x86-64';
  if (skipReason === undefined) for (const file of [BUN, DENO]) chmodSync(join(cwd, file), 0o755);
});
afterAll(() => rmSync(cwd, { recursive: true, force: true }));
beforeEach((context) => skipIfMissing(context, skipReason));

async function createProcessOptions(addTargets?: (fixture: HttpFixture) => Promise<void>) {
  const { fixture, other } = await startFetchTargets();
  await addTargets?.(fixture);
  const env = {
    PATH: process.env.PATH,
    HOME: cwd,
    ROLLCALL_ENDPOINTS: fixture.cluster.endpoints.join(),
    OTHER: other,
    DENO_NO_UPDATE_CHECK: '1',
    NEXT_TELEMETRY_DISABLED: '1',
  };
  return { cwd, env, timeout: 240_000, killSignal: 'SIGKILL' as const };
}

function expectAllCasesPass(json: string): void {
  const { actual, expected } = JSON.parse(json);
  expect(Object.keys(expected).length).toBeGreaterThan(70);
  expect(actual).toEqual(expected);
}

const RUNTIMES = { 'Node.js': [process.execPath], Bun: [BUN], Deno: [DENO, 'run', '-A'] } as const;
type Runtime = keyof typeof RUNTIMES;

async function run(
  runtime: Runtime,
  args: readonly string[],
  addTargets?: (fixture: HttpFixture) => Promise<void>,
): Promise<string> {
  const [file, ...flags] = RUNTIMES[runtime];
  const options = await createProcessOptions(addTargets);
  return (await promisify(execFile)(file, [...flags, ...args], options)).stdout;
}

describe.each(Object.keys(RUNTIMES) as Runtime[])('on %s', (runtime) => {
  test('createFetch passes every case', async () => {
    expectAllCasesPass(await run(runtime, ['main.mjs']));
  });

  test('run sees a status that its function drops, and does not repeat a redirected POST', async () => {
    const received: string[] = [];
    const [closedPort] = await freePorts(1);
    const location = `http://127.0.0.1:${closedPort}/`;
    const output = await run(runtime, ['run-post.mjs'], async ({ client }) => {
      for (let i = 0; i < 2; i++) {
        const server = await startServer('', ({ url }, response) => {
          received.push(url!);
          response.writeHead(Number(url!.slice(1)), { location }).end();
        });
        onTestFinished(() => server.crash());
        await client.register('orders', server.port);
      }
    });
    expect({ output, received }).toEqual({ output: 'error\nerror\n', received: ['/500', '/303'] });
  });

  test.each(['bytes', 'blob', 'stream'])(
    'a large Request with %s arrives as with fetch, and takes at most one more copy',
    async (kind) => {
      const upload = async (method: string) =>
        JSON.parse(
          await run(runtime, ['upload.mjs', method, kind], async ({ client }) => {
            const server = await startServer('', async (request, response) => {
              const bytes = await request.reduce((sum, { length }) => sum + length, 0);
              response.end(`${bytes} ${request.headers['content-length']}`);
            });
            onTestFinished(() => server.crash());
            await client.register('store', server.port);
          }),
        );
      const [plain, balanced] = [await upload('fetch'), await upload('createFetch')];
      expect(balanced.received).toBe(plain.received);
      expect(balanced.peakMib).toBeLessThan(plain.peakMib + 1.25 * UPLOAD_MIB);
    },
  );

  test('run does not repeat work on a pooled TCP connection', async () => {
    let receivedCount = 0;
    const output = await run(runtime, ['pool.mjs'], async ({ client }) => {
      for (let i = 0; i < 2; i++) {
        const server = await startServer('', (_, response) => {
          receivedCount++;
          server.server.close();
          response.end();
        });
        onTestFinished(() => server.crash());
        await client.register('ledger', server.port);
      }
    });
    expect({ output, receivedCount }).toEqual({ output: 'ECONNREFUSED\n', receivedCount: 1 });
  });

  test.each(['createFetch', 'run'])(
    '%s does not repeat a POST whose server crashes',
    async (method) => {
      let receivedCount = 0;
      const output = await run(runtime, ['crash.mjs', method], async ({ client }) => {
        for (let i = 0; i < 2; i++) {
          const server = await startServer('', async (request, response) => {
            if ((await text(request)) === 'crash' && ++receivedCount === 1) await server.crash();
            else response.end();
          });
          onTestFinished(() => server.crash());
          await client.register('crashing', server.port);
        }
      });
      expect({ output, receivedCount }).toEqual({ output: 'failed\n', receivedCount: 1 });
    },
  );
});

test("Node.js's fetch sends its own Content-Length after the import, and through the dispatcher", async () => {
  expect((await run('Node.js', ['global.mjs'])).trim().split('\n')).toEqual([
    'other POST / abc',
    'other POST / abc',
    'POST /api/ abc',
    'failed',
  ]);
});

test.each([
  ['createAgent', 'Deno'],
  ['createDispatcher', 'Bun'],
] as const)('%s is rejected on %s, where it cannot keep its contract', async (name, runtime) => {
  expect(await run(runtime, ['create.mjs', name])).toMatch(/^INVALID_ARGUMENT .* createFetch/);
});

test('createFetch passes every case in a route handler of Next.js', async () => {
  const options = await createProcessOptions();
  await promisify(execFile)(process.execPath, [NEXT, 'build'], options);
  const server = spawn(process.execPath, [NEXT, 'start', '-H', '127.0.0.1', '-p', '0'], options);
  const exit = once(server, 'exit');
  onTestFinished(async () => void (server.kill('SIGKILL') && (await exit)));
  let output = '';
  for (const stream of [server.stdout, server.stderr])
    stream.on('data', (chunk) => {
      output += chunk;
    });
  await expect.poll(() => output, { timeout: 60_000 }).toContain('Ready');
  expectAllCasesPass(await (await fetch(/http:\/\/127.0.0.1:\d+/.exec(output)![0])).text());
});
