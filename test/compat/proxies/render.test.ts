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
import { TestCluster } from '../../support/cluster.js';
import { recordMeasurement, until } from '../../support/drill.js';
import { skipIfMissing } from '../../support/needs.js';
import { freePorts } from '../../support/ports.js';
import { type Process, Processes } from '../../support/processes.js';

const at = (path: string) => fileURLToPath(new URL(`../../../${path}`, import.meta.url));
const PAGE = readFileSync(at('docs/guides/templates.md'), 'utf8');
const PACE_MS = 50;
/** Long enough for a few dozen requests through the proxy. */
const WHILE_MS = 2_000;
const SERVER = `require('node:http').createServer((_, response) => response.end(process.env.PORT))
  .listen(process.env.PORT, '127.0.0.1', () => console.log('pid', process.pid));`;

interface Proxy {
  readonly name: 'nginx' | 'haproxy';
  readonly url: string;
  /** Path of the configuration file that is rendered from the template. */
  readonly file: string;
  readonly reload: string;
  start(): void;
}

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-render-'));
  // nginx's workers run as an unprivileged user, which needs access to the directory.
  chmodSync(folder, 0o755);
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** Returns the configuration block from the guide, with `port` in place of 8080. */
function settingsOf(language: string, port: number): string {
  const [, block] = new RegExp(`\`\`\`${language}\n([\\s\\S]*?)\`\`\``).exec(PAGE)!;
  return block!.replace('8080', `${port}`);
}

function run(program: string, ...args: string[]): ChildProcess {
  const child = spawn(program, args, { stdio: 'ignore' });
  onTestFinished(async () => {
    if (child.exitCode === null && child.kill('SIGTERM')) await once(child, 'exit');
  });
  return child;
}

function nginx(folder: string, port: number): Proxy {
  const [main, file] = [join(folder, 'nginx.conf'), join(folder, 'web.conf')];
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${folder}/${name};`,
  );
  writeFileSync(
    main,
    `daemon off; pid ${folder}/nginx.pid; error_log ${folder}/error.log; events {}
     http { access_log off; ${paths.join(' ')} include ${file}; ${settingsOf('nginx', port)} }`,
  );
  const args = ['-c', main, '-e', join(folder, 'error.log')];
  const reload = `nginx ${args.join(' ')} -s reload`;
  const url = `http://127.0.0.1:${port}`;
  return { name: 'nginx', url, file, reload, start: () => void run('nginx', ...args) };
}

function haproxy(folder: string, port: number): Proxy {
  const [main, file] = [join(folder, 'haproxy.cfg'), join(folder, 'web.cfg')];
  const pid = join(folder, 'haproxy.pid');
  // These settings match Debian's default haproxy.cfg.
  const settings = `global
  stats socket ${folder}/admin.sock mode 660 level admin expose-fd listeners
defaults
  mode http
  timeout connect 5s
  timeout client 50s
  timeout server 50s
`;
  writeFileSync(main, settings + settingsOf('haproxy', port));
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
async function ask(url: string): Promise<string> {
  const request = get(url, { agent: false, timeout: 10_000 });
  request.once('timeout', () => request.destroy(new Error('timed out after 10 s')));
  const [response] = await once(request, 'response');
  const said = await text(response);
  if (response.statusCode !== 200) throw new Error(`status ${response.statusCode}`);
  return said;
}

/** Open-loop load generator: sends requests at a steady rate without waiting for earlier ones. */
class Load {
  readonly failures: string[] = [];
  answered = 0;
  phase = 'start';
  readonly #lately: { readonly from: string; readonly atMs: number }[] = [];
  readonly #proxy: Proxy;

  constructor(proxy: Proxy) {
    this.#proxy = proxy;
    const timer = setInterval(() => void this.#ask(), PACE_MS);
    onTestFinished(() => clearInterval(timer));
  }

  /** The ports of the servers that responded in the last second. */
  get servers(): string {
    const sinceMs = performance.now() - 1_000;
    const from = this.#lately.filter(({ atMs }) => atMs > sinceMs).map((each) => each.from);
    return [...new Set(from)].sort().join();
  }

  async #ask(): Promise<void> {
    const { phase } = this;
    const atMs = performance.now();
    try {
      this.#lately.push({ from: await ask(this.#proxy.url), atMs });
      if (this.#lately.length > 100) this.#lately.shift();
      this.answered++;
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
    const cluster = await TestCluster.start();
    const processes = new Processes();
    processes.endpoints = cluster.endpoints;
    onTestFinished(() => processes.stopAll());
    const start = async (port: number): Promise<Server> => {
      const words = ['--id', `i${port}`, '--port', `${port}`, '--', process.execPath, '-e', SERVER];
      const registrar = processes.start('register', 'web', ...words);
      const pid = await registrar.until(({ lines }) => /pid (\d+)/.exec(lines.join())?.[1]);
      return { port: `${port}`, registrar, pid: Number(pid) };
    };
    const [front, ...ports] = (await freePorts(5)) as [number, number, number, number, number];
    const [a, b, c] = await Promise.all([start(ports[0]), start(ports[1]), start(ports[2])]);
    const proxy = PROXIES[name](temporaryFolder(), front);
    const place = `${at(`cluster/render/${name}.mustache`)}:${proxy.file}`;
    await until(async () => {
      const { code } = await processes.run('render', '--once', place);
      return code === 0 && ports.slice(0, 3).every((port) => isIn(proxy.file, port));
    }, 'the servers are rendered into the file');
    proxy.start();
    await until(() => ask(proxy.url).catch(() => undefined), `${name} answers`);
    const rendering = processes.start('render', place, '--exec', proxy.reload);
    const load = new Load(proxy);
    const uses = async (phase: string, ...servers: readonly Server[]): Promise<void> => {
      const wanted = servers
        .map(({ port }) => port)
        .sort()
        .join();
      await until(() => load.servers === wanted, `${phase}: ${wanted} answer`, 30_000);
    };

    await uses('start', a, b, c);
    load.phase = 'join';
    const d = await start(ports[3]);
    await uses('join', a, b, c, d);
    load.phase = 'drain';
    await processes.run('drain', `web/i${a.port}`, '--reason', 'test');
    await uses('drain', b, c, d);
    await processes.run('undrain', `web/i${a.port}`);
    await uses('undrain', a, b, c, d);
    load.phase = 'SIGTERM';
    b.registrar.kill('SIGTERM');
    await b.registrar.ended;
    await uses('SIGTERM', a, c, d);
    load.phase = 'death of a server';
    process.kill(c.pid, 'SIGKILL');
    await uses('death', a, d);
    // The proxy avoids a dead server on its own, even before its file is rendered again, so wait
    // for the render explicitly.
    await until(() => !isIn(proxy.file, Number(c.port)), 'the dead server is removed from the file');

    load.phase = 'one member is left';
    const written = statSync(proxy.file).mtimeMs;
    for (const member of ['r1', 'r2']) await cluster.kill(member);
    await sleep(WHILE_MS);
    load.phase = 'no member is left';
    await cluster.kill('r3');
    await sleep(WHILE_MS);
    expect(load.servers).toBe([a.port, d.port].sort().join());
    expect(statSync(proxy.file).mtimeMs).toBe(written);
    load.phase = 'members are back';
    await cluster.startAll();
    const e = await start(ports[1]);
    await uses('back', a, d, e);

    recordMeasurement(`requests answered behind ${name}`, load.answered);
    expect(load.failures, rendering.err).toEqual([]);
    expect(load.answered).toBeGreaterThan(100);
  },
);

function isIn(file: string, port: number): boolean {
  return readFileSync(file, 'utf8').includes(`:${port} `);
}
