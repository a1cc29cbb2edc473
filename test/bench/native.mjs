/**
 * Runs load generators written in C, compiled on first use into a temporary directory. Each prints
 * one JSON line when it is connected, runs its load, and prints a second line with its results.
 */
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { inOwnNetwork } from './own-network.mjs';
import { end, makeTempDir, start } from './processes.mjs';

const SOURCES = fileURLToPath(new URL('./generators', import.meta.url));
const FLAGS = ['-std=gnu11', '-O2', '-Wall', '-Wextra', '-Werror'];

const compiled = new Map();
let buildDir;

/**
 * Runs a native generator and returns its two JSON lines merged. `metered` wraps only the time
 * between them.
 */
export async function runNative(name, args, metered = (work) => work()) {
  const native = await startNative(name, args);
  try {
    const result = await metered(() => native.found());
    await native.ended();
    return { ...native.opened, ...result };
  } finally {
    await native.end();
  }
}

/**
 * Starts a native generator, and resolves when it is connected. Some generators run until their
 * results are requested, others until they finish. The caller must end it.
 */
export async function startNative(name, args, { namespaces = false } = {}) {
  if (!compiled.has(name)) compiled.set(name, compile(name));
  const file = await compiled.get(name);
  /** @type {[string, string[]]} */
  const command = [file, args.map(String)];
  const child = start(...(namespaces ? inOwnNetwork(...command) : command), {
    stdio: 'pipe',
    detached: true,
  });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const next = () => readJsonLine(child, lines);
  return {
    opened: await next(),
    found: () => {
      child.stdin.end();
      return next();
    },
    ended: async () => {
      const { code } = await child.ended;
      if (code !== 0) throw new Error(`${name}: ${child.errorText.trim()}`);
    },
    end: () => end(child),
  };
}

async function readJsonLine(child, lines) {
  const { value } = await lines.next();
  if (value !== undefined) return JSON.parse(value);
  await end(child);
  throw new Error(`a load generator exited: ${child.errorText.trim()}`);
}

async function compile(name) {
  buildDir ??= makeTempDir();
  const file = join(buildDir, name);
  const compiler = start('gcc', [...FLAGS, '-o', file, join(SOURCES, `${name}.c`)]);
  const { code } = await compiler.ended;
  if (code === -1) throw new Error(`gcc cannot be run (Debian: gcc, libc6-dev)`);
  if (code !== 0) throw new Error(`${name}.c does not compile: ${compiler.errorText}`);
  return file;
}
