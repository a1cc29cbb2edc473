/**
 * Runs HAProxy in front of the lab's servers with a typical configuration: round-robin, health
 * checks and retries on another server. It keeps its port across restarts. Attempts per server are
 * read from its statistics socket.
 */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { end, makeTempDir, removeTempDir, start, until } from '../processes.mjs';
import { nowMs } from './arrivals.mjs';
import { freePorts } from './ports.mjs';

const POLL_MS = 50;
/** Columns of `show stat`: the server's name and its total number of requests. */
const [NAME, REQUEST_TOTAL] = [1, 30];

export const isInstalled = () => spawnSync('haproxy', ['-v']).status === 0;

export class Haproxy {
  #dir;
  #child;
  #attempts = [];
  #requestTotals = new Map();
  #timer;

  constructor(dir, port) {
    this.#dir = dir;
    this.port = port;
  }

  static async start(slots) {
    const [dir, [port]] = [makeTempDir(), await freePorts(1)];
    const hop = new Haproxy(dir, port);
    writeFileSync(hop.#file('cfg'), renderConfig({ port, slots, socket: hop.#file('sock') }));
    await hop.begin();
    return hop;
  }

  async begin() {
    this.#requestTotals.clear();
    this.#child = start('haproxy', ['-db', '-f', this.#file('cfg')]);
    const child = this.#child;
    await until(async () => {
      if (child.exitCode !== null) throw new Error(`haproxy exited: ${child.errorText}`);
      return (await this.#poll()) || undefined;
    }, 'haproxy serves');
    this.#timer = setInterval(() => void this.#poll(), POLL_MS);
  }

  async kill() {
    clearInterval(this.#timer);
    await end(this.#child);
  }

  async close() {
    await this.kill();
    removeTempDir(this.#dir);
  }

  /** Returns the attempts since `startMs`, in the format that a load process reports. */
  attemptsSince(startMs) {
    const attempts = this.#attempts.filter(({ atMs }) => atMs >= startMs);
    const atMs = Float64Array.from(attempts, ({ atMs }) => atMs - startMs);
    return { atMs, slot: Int8Array.from(attempts, ({ slot }) => slot) };
  }

  #file(extension) {
    return join(this.#dir, `haproxy.${extension}`);
  }

  /** Reads HAProxy's statistics. Returns true if it responded. */
  async #poll() {
    const socket = connect(this.#file('sock'), () => socket.end('show stat\n'));
    const lines = await text(socket).catch(() => '');
    for (const line of lines.split('\n')) {
      const cells = line.split(',');
      if (/^s\d+$/.test(cells[NAME] ?? '')) this.#count(cells[NAME], Number(cells[REQUEST_TOTAL]));
    }
    return lines !== '';
  }

  #count(name, total) {
    const previousTotal = this.#requestTotals.get(name) ?? 0;
    const attempt = { atMs: nowMs(), slot: Number(name.slice(1)) };
    for (let i = previousTotal; i < total; i++) this.#attempts.push(attempt);
    this.#requestTotals.set(name, total);
  }
}

function renderConfig({ port, slots, socket }) {
  const servers = slots.map(({ slot, port }) => `  server s${slot} 127.0.0.1:${port} check`);
  return `global
  stats socket ${socket} level user
defaults
  mode http
  timeout connect 500ms
  timeout client 60s
  timeout server 500ms
  timeout http-keep-alive 60s
  retries 2
  option redispatch 1
  retry-on all-retryable-errors
  default-server inter 1s fall 2 rise 2
frontend lab
  bind 127.0.0.1:${port}
  default_backend lab
backend lab
  balance roundrobin
  option httpchk GET /
${servers.join('\n')}
`;
}
