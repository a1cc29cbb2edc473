/**
 * FastAPI under gunicorn, a Go service and a Node.js gateway call each other while each is deployed.
 * They use the SDKs' default settings.
 *
 * A server prints `METHOD ID CALLER` for each request, works for 40 ms, and passes the request to
 * the next service of its route. It responds with its service's name and that response. The last
 * server has the body of a POST in its place, or the ID of a GET.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { beforeAll, expect, type TestContext, test } from 'vitest';
import { root } from '../../../scripts/staleness.mjs';
import { createFetch } from '../../../src/client/integrations/http/index.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';
import { useCpuLock } from '../../support/sdks/cpu-lock.js';
import { buildSdks, describeMissingTools, LANGUAGES } from '../../support/sdks/languages.js';
import { eventually } from '../../support/sdks/program.js';
import { COMPILE_TIMEOUT_MS } from '../../support/system/languages.js';

const PROGRAMS = join(root, 'test/support/programs/rolling-deploy');
const GO_PROGRAM = join(root, '.builds/sdks/go-stock');
const PYTHON_CACHE = { PYTHONPYCACHEPREFIX: join(root, '.builds/sdks/pycache') };
const WORKERS = 3;
const METHODS = ['GET', 'POST'];
/** Between them, the routes have every service call both others. */
const ROUTES = [
  ['orders', 'stock', 'gateway'],
  ['stock', 'orders', 'gateway'],
];
const LOOPS_PER_ROUTE_AND_METHOD = 4;

const COMMANDS = {
  orders: (port) => [
    join(root, 'sdk/python/.venv/bin/gunicorn'),
    'orders:app',
    `--pythonpath=${PROGRAMS}`,
    `--bind=127.0.0.1:${port}`,
    `--workers=${WORKERS}`,
    '--worker-class=uvicorn_worker.UvicornWorker',
  ],
  stock: () => [GO_PROGRAM],
  gateway: () => [process.execPath, join(PROGRAMS, 'gateway.mjs')],
} satisfies Record<string, (port: number) => string[]>;
type Service = keyof typeof COMMANDS;
const SERVICES = Object.keys(COMMANDS) as Service[];

const skipReason =
  LANGUAGES.includes('python') && LANGUAGES.includes('go')
    ? describeMissingTools('python', 'go')
    : 'requires python and go in ROLLCALL_TEST_LANGUAGES';

useCpuLock('shared');

beforeAll(async () => {
  if (skipReason !== undefined) return;
  await buildSdks();
  // In the SDK's directory, the program builds with the SDK's own go.mod.
  const args = ['build', '-race', '-o', GO_PROGRAM, join(PROGRAMS, 'stock.go')];
  await promisify(execFile)('go', args, { cwd: join(root, 'sdk/go') });
  // Each worker would otherwise compile FastAPI and the standard library, all at the same time.
  const imports = ['-c', 'import orders, gunicorn.app.wsgiapp, uvicorn_worker'];
  await promisify(execFile)(join(root, 'sdk/python/.venv/bin/python'), imports, {
    cwd: PROGRAMS,
    env: { ...PYTHON_CACHE, PORT: '1', ROLLCALL_ENDPOINTS: 'unused.invalid:1' },
  });
}, COMPILE_TIMEOUT_MS);

class Server {
  /** The lines that the server has printed, one for each request. */
  readonly requests: string[] = [];
  stderr = '';
  readonly #child;
  readonly #closed;
  #isClosed = false;

  constructor(
    readonly service: Service,
    readonly port: number,
    endpoints: readonly string[],
  ) {
    // gunicorn keeps a control socket in the user's directories.
    const dir = mkdtempSync(join(tmpdir(), 'rollcall-deploy-'));
    const env = {
      HOME: dir,
      TMPDIR: dir,
      PORT: `${port}`,
      ROLLCALL_ENDPOINTS: endpoints.join(),
      ...PYTHON_CACHE,
    };
    const [file, ...args] = COMMANDS[service](port);
    this.#child = spawn(file!, args, { cwd: dir, env });
    this.#child.stderr.setEncoding('utf8').on('data', (text) => (this.stderr += text));
    createInterface({ input: this.#child.stdout }).on('line', (line) => this.requests.push(line));
    this.#closed = once(this.#child, 'close').finally(() => {
      this.#isClosed = true;
      rmSync(dir, { recursive: true });
    });
  }

  /** Waits until the server has received each method from both other services. */
  untilCalled(): Promise<void> {
    const callers = SERVICES.filter((service) => service !== this.service);
    const expected = METHODS.flatMap((method) => callers.map((caller) => `${method} ${caller}`));
    return eventually(() => {
      const received = new Set(this.requests.map((line) => line.replace(/ \d+/, '')));
      expect([...received], `${this.service}: ${this.stderr}`).toEqual(
        expect.arrayContaining(expected),
      );
    });
  }

  /** Signals only the main process, as a process manager does. */
  async terminate(): Promise<void> {
    this.#child.kill('SIGTERM');
    await eventually(() => expect(this.#isClosed, `${this.service} has exited`).toBe(true));
    expect(this.#child.exitCode, `${this.service}: ${this.stderr}`).toBe(0);
  }

  /** Also kills gunicorn's workers. Their parent is stopped first, so that it starts no others. */
  async kill(): Promise<void> {
    if (this.#child.kill('SIGSTOP')) {
      const { pid } = this.#child;
      const workers = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g);
      for (const worker of workers ?? []) process.kill(Number(worker), 'SIGKILL');
      this.#child.kill('SIGKILL');
    }
    await this.#closed;
  }
}

/** Calls the gateway without a pause, and records every response that is not the expected one. */
function startLoad(gateway: ReturnType<typeof createFetch>) {
  const failures: string[] = [];
  let [lastId, isRunning] = [0, true];
  const loop = async (route: string[], method: string) => {
    while (isRunning) {
      const id = ++lastId;
      const body = method === 'POST' ? `body-${id}` : null;
      const path = `/?id=${id}&caller=test&route=${route.join('-')}`;
      const result = await gateway(path, {
        method,
        body,
        signal: AbortSignal.timeout(WAIT_TIMEOUT_MS),
      })
        .then(async (response) => `${response.status} ${await response.text()}`)
        .catch((error) => `${error} ${error.cause}`);
      if (result !== `200 gateway ${route.join(' ')} ${body ?? id}`)
        failures.push(`${method} ${path}: ${result}`);
    }
  };
  const loops = ROUTES.flatMap((route) =>
    METHODS.flatMap((method) =>
      Array.from({ length: LOOPS_PER_ROUTE_AND_METHOD }, () => loop(route, method)),
    ),
  );
  const stop = async () => {
    isRunning = false;
    await Promise.all(loops);
    return lastId;
  };
  return { failures, stop };
}

/** Starts two servers of each service, and the load. */
async function setUp(context: TestContext) {
  skipIfMissing(context, skipReason);
  const { endpoints } = await ProcessCluster.start();
  const client = connect(endpoints);
  // A test that polled the cluster would lengthen the drain wait.
  const views = new Map(SERVICES.map((service) => [service, client.discover(service)]));
  const servers: Server[] = [];
  const start = async (service: Service, port?: number) => {
    const server = new Server(service, port ?? (await freePorts(1))[0]!, endpoints);
    servers.push(server);
    context.onTestFinished(() => server.kill());
    await eventually(() => {
      const { instances } = views.get(service)!;
      const own = instances.filter(({ port, state }) => port === server.port && state === 'UP');
      expect(own, server.stderr).toHaveLength(1);
    });
    return server;
  };
  for (const service of [...SERVICES, ...SERVICES]) await start(service);
  const load = startLoad(createFetch(views.get('gateway')!));
  context.onTestFinished(async () => void (await load.stop()));
  await Promise.all(servers.map((server) => server.untilCalled()));
  expect(load.failures, 'before any deploy').toEqual([]);

  /** One successor starts on a new port before its server stops, and one afterwards on the same. */
  const deploy = async (service: Service, stop: (server: Server) => Promise<void>) => {
    const [a, b] = servers.filter((server) => server.service === service).slice(-2);
    await (await start(service)).untilCalled();
    await stop(a!);
    await stop(b!);
    await (await start(service, b!.port)).untilCalled();
  };
  return { servers, load, deploy };
}

test('no call fails while each service is deployed with SIGTERM', async (context) => {
  const { servers, load, deploy } = await setUp(context);
  for (const service of SERVICES) {
    await deploy(service, (server) => server.terminate());
    expect(load.failures, `after the deploy of ${service}`).toEqual([]);
  }
  const callCount = await load.stop();
  expect(load.failures).toEqual([]);
  await eventually(() => {
    const requests = servers.flatMap((server) => server.requests);
    const posts = requests.filter((line) => line.startsWith('POST'));
    expect(new Set(requests).size, 'the hops of all calls').toBe(4 * callCount);
    expect(posts, 'no POST arrives twice').toHaveLength(new Set(posts).size);
  });
  await context.annotate(`${callCount} calls`);
});

test('calls fail in the deploy of each service with SIGKILL', async (context) => {
  const { load, deploy } = await setUp(context);
  for (const service of SERVICES) {
    const before = load.failures.length;
    await deploy(service, (server) => server.kill());
    expect(load.failures.length, `after the deploy of ${service}`).toBeGreaterThan(before);
  }
  await context.annotate(`${load.failures.length} of ${await load.stop()} calls have failed`);
});
