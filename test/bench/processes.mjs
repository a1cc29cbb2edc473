/**
 * Tracks every process and directory that a benchmark creates, so that all are cleaned up after an
 * error or Ctrl-C. Processes are killed by PID, never by name.
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, statfsSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const TMPFS_MAGIC = 0x01021994;
const STOP_MS_MAX = 15_000;
const ERROR_BYTES_MAX = 4096;

const running = new Set();
const tempDirs = new Set();

/**
 * Spawns a tracked child process. Its stdin is a pipe that closes when this process exits, which
 * lets the child exit too. `errorText` holds the end of its stderr, and `ended` resolves when it
 * has exited.
 *
 * @param {string} command
 * @param {string[]} args
 * @param {import('node:child_process').SpawnOptions} [options]
 */
export function start(command, args, options = {}) {
  const spawned = spawn(command, args, { stdio: ['pipe', 'ignore', 'pipe'], ...options });
  const child = Object.assign(spawned, { errorText: '' });
  running.add(child);
  child.stdin?.on('error', () => {});
  child.stderr?.setEncoding('utf8').on('data', (text) => {
    child.errorText = (child.errorText + text).slice(-ERROR_BYTES_MAX);
  });
  /** @type {Promise<{ code: number | null, signal: string | null }>} */
  const ended = new Promise((resolve) => {
    child.once('error', (error) => {
      child.errorText = error.message;
      resolve({ code: -1, signal: null });
    });
    child.once('exit', (code, signal) => resolve({ code, signal }));
  }).finally(() => running.delete(child));
  return Object.assign(child, { ended });
}

/** Signals a child and resolves when it has exited. Escalates to SIGKILL after `STOP_MS_MAX`. */
export async function end(child, signal = 'SIGKILL') {
  child.kill(signal);
  const killTimer = setTimeout(() => child.kill('SIGKILL'), STOP_MS_MAX);
  await child.ended;
  clearTimeout(killTimer);
}

/**
 * Creates a temporary directory on a real disk, because an in-memory file system would make every
 * fsync free.
 */
export function makeTempDir(base = findDiskTempDir()) {
  const dir = mkdtempSync(join(base, 'rollcall-bench-'));
  tempDirs.add(dir);
  return dir;
}

export function removeTempDir(dir) {
  rmSync(dir, { recursive: true, force: true, maxRetries: 3 });
  tempDirs.delete(dir);
}

function findDiskTempDir() {
  const result = [tmpdir(), '/var/tmp'].find((dir) => !isInMemory(dir));
  if (result === undefined)
    throw new Error('no temporary directory is on a real disk; specify one with --dir');
  return result;
}

function isInMemory(dir) {
  try {
    return statfsSync(dir).type === TMPFS_MAGIC;
  } catch {
    return true;
  }
}

/**
 * Returns the port of a listening TCP server.
 *
 * @param {import('node:net').Server} server
 */
export function getPort(server) {
  return /** @type {import('node:net').AddressInfo} */ (server.address()).port;
}

/** Returns `count` free ports. All are bound at the same time, so that they are distinct. */
export async function freePorts(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  const listening = (server) => new Promise((resolve) => server.once('listening', resolve));
  await Promise.all(servers.map(listening));
  const ports = servers.map(getPort);
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  return ports;
}

/**
 * Polls until the result is neither undefined nor false, and returns it. Throws after `timeoutMs`.
 */
export async function until(poll, description, timeoutMs = 30_000) {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const result = await poll();
    if (result !== undefined && result !== false) return result;
    if (performance.now() > deadline)
      throw new Error(`timed out after ${timeoutMs} ms waiting for: ${description}`);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}

export async function endEverything() {
  const children = [...running];
  for (const child of children) child.kill('SIGKILL');
  await Promise.all(children.map((child) => child.ended));
  for (const dir of [...tempDirs]) removeTempDir(dir);
}

export function endOnSignals() {
  for (const [signal, code] of Object.entries({ SIGINT: 130, SIGTERM: 143, SIGHUP: 129 })) {
    process.once(signal, () => void endEverything().finally(() => process.exit(code)));
  }
}
