/** Real Redis servers on free ports, in memory alone. None outlives the process that started it. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from './resp.mjs';

const START_MS_MAX = 5_000;
const POLL_MS = 5;
const TRIES_MAX = 5;
const AGAIN_MS = 200;

/** What is not installed; undefined when nothing is missing. */
export function missingForRedis() {
  const tools = { 'redis-server': 'redis-server', setpriv: 'util-linux' };
  const missing = Object.keys(tools).filter((tool) => spawnSync(tool, ['--version']).error);
  if (missing.length === 0) return undefined;
  return missing.map((tool) => `no ${tool}: apt install ${tools[tool]}`).join(', ');
}

async function freePort() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address();
  server.close();
  await once(server, 'close');
  return port;
}

export class RedisServer {
  port;
  #options;
  #child;
  #ended;

  constructor(port, options) {
    this.port = port;
    this.#options = options;
  }

  /** On another port when the one that was free is not any more. */
  static async start(options = []) {
    for (let tries = 1; tries <= TRIES_MAX; tries++) {
      const server = new RedisServer(await freePort(), options);
      if (await server.#startOnce()) return server;
    }
    throw new Error(`no Redis on any of ${TRIES_MAX} ports`);
  }

  /** On the same port as before, with nothing in it; resolves when it answers. */
  async start() {
    for (let tries = 1; tries <= TRIES_MAX; tries++) {
      if (await this.#startOnce()) return;
      await sleep(AGAIN_MS);
    }
    throw new Error(`no Redis on port ${this.port}`);
  }

  /** As by SIGSTOP or SIGCONT, or another that it survives. */
  signal(name) {
    this.#child.kill(name);
  }

  async kill() {
    this.#child.kill('SIGKILL');
    await this.#ended;
  }

  /** Whether it is this one that answers: who finds its port taken ends. */
  async #startOnce() {
    const memoryOnly = ['--save', '', '--appendonly', 'no', '--bind', '127.0.0.1'];
    // A replica writes down what its primary sends it, wherever it stands.
    const folder = mkdtempSync(join(tmpdir(), 'rollcall-redis-'));
    const own = ['--port', `${this.port}`, '--dir', folder, ...memoryOnly, ...this.#options];
    const args = ['--pdeathsig', 'KILL', 'redis-server', ...own];
    const child = spawn('setpriv', args, { stdio: 'ignore' });
    this.#child = child;
    this.#ended = once(child, 'exit').finally(() =>
      rmSync(folder, { recursive: true, force: true }),
    );
    const hasEnded = () => child.exitCode !== null || child.signalCode !== null;
    const deadlineMs = performance.now() + START_MS_MAX;
    while (!hasEnded() && performance.now() < deadlineMs) {
      await sleep(POLL_MS);
      if ((await this.#processId()) === child.pid) return true;
    }
    await this.kill();
    return false;
  }

  /** Of whoever answers on its port. */
  async #processId() {
    try {
      const redis = await Redis.connect(this.port);
      const info = await redis.call(['INFO', 'server']);
      redis.close();
      return Number(/^process_id:(\d+)/m.exec(info)[1]);
    } catch {
      return undefined;
    }
  }
}
