/**
 * Starts real Redis servers on free ports, without persistence. Each server is killed when its
 * parent process exits.
 */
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
const RETRY_DELAY_MS = 200;

/**
 * Returns a message that lists the required tools that are not installed, or undefined if none is
 * missing.
 */
export function describeMissingTools() {
  const tools = { 'redis-server': 'redis-server', setpriv: 'util-linux' };
  const missing = Object.keys(tools).filter((tool) => spawnSync(tool, ['--version']).error);
  if (missing.length === 0) return undefined;
  return missing.map((tool) => `${tool} is missing: apt install ${tools[tool]}`).join(', ');
}

async function findFreePort() {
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
  #exited;

  constructor(port, options) {
    this.port = port;
    this.#options = options;
  }

  /**
   * Starts a server on a free port. Retries on another port if the chosen one is taken in the
   * meantime.
   */
  static async start(options = []) {
    for (let tries = 1; tries <= TRIES_MAX; tries++) {
      const server = new RedisServer(await findFreePort(), options);
      if (await server.#startOnce()) return server;
    }
    throw new Error(`could not start Redis on any of ${TRIES_MAX} ports`);
  }

  /** Restarts the server, empty, on the same port. Resolves when it responds. */
  async start() {
    for (let tries = 1; tries <= TRIES_MAX; tries++) {
      if (await this.#startOnce()) return;
      await sleep(RETRY_DELAY_MS);
    }
    throw new Error(`could not start Redis on port ${this.port}`);
  }

  /** Sends the server a signal that does not terminate it, such as SIGSTOP or SIGCONT. */
  signal(name) {
    this.#child.kill(name);
  }

  async kill() {
    this.#child.kill('SIGKILL');
    await this.#exited;
  }

  /**
   * Spawns the server and returns whether that process is the one that responds on the port. Redis
   * exits if its port is taken.
   */
  async #startOnce() {
    const memoryOnly = ['--save', '', '--appendonly', 'no', '--bind', '127.0.0.1'];
    // Use a temporary working directory, because a replica writes the snapshot from its primary
    // there even without persistence.
    const dir = mkdtempSync(join(tmpdir(), 'rollcall-redis-'));
    const redisArgs = ['--port', `${this.port}`, '--dir', dir, ...memoryOnly, ...this.#options];
    const args = ['--pdeathsig', 'KILL', 'redis-server', ...redisArgs];
    const child = spawn('setpriv', args, { stdio: 'ignore' });
    this.#child = child;
    this.#exited = once(child, 'exit').finally(() => rmSync(dir, { recursive: true, force: true }));
    const hasExited = () => child.exitCode !== null || child.signalCode !== null;
    const deadlineMs = performance.now() + START_MS_MAX;
    while (!hasExited() && performance.now() < deadlineMs) {
      await sleep(POLL_MS);
      if ((await this.#queryProcessId()) === child.pid) return true;
    }
    await this.kill();
    return false;
  }

  /** Returns the PID of the Redis server that responds on this port, or undefined if none does. */
  async #queryProcessId() {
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
