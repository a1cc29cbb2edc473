/**
 * Tests that callers behind nginx and HAProxy lose no request while servers and members change or
 * fail. Both proxies use the templates in cluster/render and the settings of
 * docs/guides/templates.md, at 20 requests per second each. One server is also killed.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { recordMeasurement, until } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { type Process, Processes } from '../../support/system/processes.js';

const repoPath = (path: string) => fileURLToPath(new URL(`../../../${path}`, import.meta.url));
const GUIDE_TEXT = readFileSync(repoPath('docs/guides/templates.md'), 'utf8');
const REQUEST_INTERVAL_MS = 50;
/** Long enough for a few dozen requests through the proxy. */
const OBSERVE_MS = 2_000;
const SERVER_SCRIPT = `require('node:http').createServer((_, response) => response.end(process.env.PORT))
  .listen(process.env.PORT, '127.0.0.1', () => console.log('pid', process.pid));`;

interface Proxy {
  readonly name: 'nginx' | 'haproxy';
  readonly url: string;
  /** Path of the configuration file that is rendered from the template. */
  readonly file: string;
  readonly reload: string;
  start(): void;
}

function createTempDir(): string {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-render-'));
  // nginx's workers run as an unprivileged user, which needs access to the directory.
  chmodSync(dir, 0o755);
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
}

/** Returns the configuration block from the guide, with `port` in place of 8080. */
function configFromGuide(language: string, port: number): string {
  const [, block] = new RegExp(`\`\`\`${language}\n([\\s\\S]*?)\`\`\``).exec(GUIDE_TEXT)!;
  return block!.replace('8080', `${port}`);
}

function run(program: string, ...args: string[]): ChildProcess {
  const child = spawn(program, args, { stdio: 'ignore' });
  onTestFinished(async () => {
    if (child.exitCode === null && child.kill('SIGTERM')) await once(child, 'exit');
  });
  return child;
}

function nginx(dir: string, port: number): Proxy {
  const [main, file] = [join(dir, 'nginx.conf'), join(dir, 'web.conf')];
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${dir}/${name};`,
  );
  writeFileSync(
    main,
    `daemon off; pid ${dir}/nginx.pid; error_log ${dir}/error.log; events {}
     http { access_log off; ${paths.join(' ')} include ${file}; ${configFromGuide('nginx', port)} }`,
  );
  const args = ['-c', main, '-e', join(dir, 'error.log')];
  const reload = `nginx ${args.join(' ')} -s reload`;
  const url = `http://127.0.0.1:${port}`;
  return { name: 'nginx', url, file, reload, start: () => void run('nginx', ...args) };
}

function haproxy(dir: string, port: number): Proxy {
  const [main, file] = [join(dir, 'haproxy.cfg'), join(dir, 'web.cfg')];
  const pid = join(dir, 'haproxy.pid');
  // These settings match Debian's default haproxy.cfg.
  const settings = `global
  stats socket ${dir}/admin.sock mode 660 level admin expose-fd listeners
defaults
  mode http
  timeout connect 5s
  timeout client 50s
  timeout server 50s
`;
  writeFileSync(main, settings + configFromGuide('haproxy', port));
  const start = () => {
    const child = run('haproxy', '-W', '-db', '-f', main, '-f', file);
    writeFileSync(pid, `${child.pid}`);
  };
  const url = `http://127.0.0.1:${port}`;
  return { name: 'haproxy', url, file, reload: `kill -USR2 $(cat ${pid})`, start };
}

/**
 * Sends a GET request and returns the response body. Throws on a timeout, a connection error or a
 * status other than 200.
 */
async function fetchText(url: string): Promise<string> {
  const request = get(url, { agent: false, timeout: 10_000 });
  request.once('timeout', () => request.destroy(new Error('timed out after 10 s')));
  const [response] = await once(request, 'response');
  const body = await text(response);
  if (response.statusCode !== 200) throw new Error(`status ${response.statusCode}`);
  return body;
}

/** Open-loop load generator: sends requests at a steady rate without waiting for earlier ones. */
class Load {
  readonly failures: string[] = [];
  successCount = 0;
  phase = 'start';
  readonly #recentResponses: { readonly from: string; readonly atMs: number }[] = [];
  readonly #proxy: Proxy;

  constructor(proxy: Proxy) {
    this.#proxy = proxy;
    const timer = setInterval(() => void this.#sendRequest(), REQUEST_INTERVAL_MS);
    onTestFinished(() => clearInterval(timer));
  }

  /** The ports of the servers that responded in the last second. */
  get servers(): string {
    const sinceMs = performance.now() - 1_000;
    const from = this.#recentResponses
      .filter(({ atMs }) => atMs > sinceMs)
      .map((response) => response.from);
    return [...new Set(from)].sort().join();
  }

  async #sendRequest(): Promise<void> {
    const { phase } = this;
    const atMs = performance.now();
    try {
      this.#recentResponses.push({ from: await fetchText(this.#proxy.url), atMs });
      if (this.#recentResponses.length > 100) this.#recentResponses.shift();
      this.successCount++;
    } catch (error) {
      this.failures.push(`${phase}: ${(error as Error).message}`);
    }
  }
}

interface Server {
  readonly port: string;
  /** The `rollcall register` process that keeps the server registered while it runs. */
  readonly registrar: Process;
  readonly pid: number;
}

const PROXIES = { nginx, haproxy };

test.for(['nginx', 'haproxy'] as const)(
  'no request through %s fails while servers join, drain, stop and die, and members die',
  { timeout: 240_000 },
  async (name, context) => {
    skipIfMissing(context, spawnSync(name, ['-v']).error && `needs ${name}`);
    const cluster = await ProcessCluster.start();
    const processes = new Processes();
    processes.endpoints = cluster.endpoints;
    onTestFinished(() => processes.stopAll());
    const start = async (port: number): Promise<Server> => {
      const args = [
        '--id',
        `i${port}`,
        '--port',
        `${port}`,
        '--',
        process.execPath,
        '-e',
        SERVER_SCRIPT,
      ];
      const registrar = processes.start('register', 'web', ...args);
      const pid = await registrar.until(({ lines }) => /pid (\d+)/.exec(lines.join())?.[1]);
      return { port: `${port}`, registrar, pid: Number(pid) };
    };
    const [proxyPort, ...ports] = (await freePorts(5)) as [number, number, number, number, number];
    const [a, b, c] = await Promise.all([start(ports[0]), start(ports[1]), start(ports[2])]);
    const proxy = PROXIES[name](createTempDir(), proxyPort);
    const renderSpec = `${repoPath(`cluster/render/${name}.mustache`)}:${proxy.file}`;
    await until(async () => {
      const { code } = await processes.run('render', '--once', renderSpec);
      return code === 0 && ports.slice(0, 3).every((port) => fileListsPort(proxy.file, port));
    }, 'the servers are rendered into the file');
    proxy.start();
    await until(() => fetchText(proxy.url).catch(() => undefined), `${name} responds`);
    const rendering = processes.start('render', renderSpec, '--exec', proxy.reload);
    const load = new Load(proxy);
    const waitForBackends = async (phase: string, ...servers: readonly Server[]): Promise<void> => {
      const expectedPorts = servers
        .map(({ port }) => port)
        .sort()
        .join();
      await until(
        () => load.servers === expectedPorts,
        `${phase}: ${expectedPorts} respond`,
        30_000,
      );
    };

    await waitForBackends('start', a, b, c);
    load.phase = 'join';
    const d = await start(ports[3]);
    await waitForBackends('join', a, b, c, d);
    load.phase = 'drain';
    await processes.run('drain', `web/i${a.port}`, '--reason', 'test');
    await waitForBackends('drain', b, c, d);
    await processes.run('undrain', `web/i${a.port}`);
    await waitForBackends('undrain', a, b, c, d);
    load.phase = 'SIGTERM';
    b.registrar.kill('SIGTERM');
    await b.registrar.ended;
    await waitForBackends('SIGTERM', a, c, d);
    load.phase = 'death of a server';
    process.kill(c.pid, 'SIGKILL');
    await waitForBackends('death', a, d);
    // The proxy avoids a dead server on its own, even before its file is rendered again, so wait
    // for the render explicitly.
    await until(
      () => !fileListsPort(proxy.file, Number(c.port)),
      'the dead server is removed from the file',
    );

    load.phase = 'one member is left';
    const renderedAtMs = statSync(proxy.file).mtimeMs;
    for (const member of ['r1', 'r2']) await cluster.kill(member);
    await sleep(OBSERVE_MS);
    load.phase = 'no member is left';
    await cluster.kill('r3');
    await sleep(OBSERVE_MS);
    expect(load.servers).toBe([a.port, d.port].sort().join());
    expect(statSync(proxy.file).mtimeMs).toBe(renderedAtMs);
    load.phase = 'members are back';
    await cluster.startAll();
    const e = await start(ports[1]);
    await waitForBackends('back', a, d, e);

    recordMeasurement(`requests served behind ${name}`, load.successCount);
    expect(load.failures, rendering.err).toEqual([]);
    expect(load.successCount).toBeGreaterThan(100);
  },
);

function fileListsPort(file: string, port: number): boolean {
  return readFileSync(file, 'utf8').includes(`:${port} `);
}
