/**
 * Generators in C: compiled when first used, into a folder that goes with the run. Each says in a line of JSON that it
 * is connected, works, and says in another what it found.
 */
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { inOwnNetwork } from './own-network.mjs';
import { end, makeFolder, start } from './processes.mjs';

const SOURCES = fileURLToPath(new URL('./generators', import.meta.url));
const FLAGS = ['-std=gnu11', '-O2', '-Wall', '-Wextra', '-Werror'];

const compiled = new Map();
let folder;

/** What it found, over what it said at first; `metered` costs only what lies between. */
export async function runNative(name, args, metered = (work) => work()) {
  const native = await startNative(name, args);
  try {
    const found = await metered(() => native.found());
    await native.ended();
    return { ...native.opened, ...found };
  } finally {
    await native.end();
  }
}

/**
 * Resolves when it is connected. Some work until they are asked what they found, others until they are done; whoever
 * started one ends it.
 */
export async function startNative(name, args, { namespaces } = {}) {
  if (!compiled.has(name)) compiled.set(name, compile(name));
  const file = await compiled.get(name);
  const command = [file, args.map(String)];
  const options = { stdio: 'pipe', detached: true };
  const child = start(...(namespaces ? inOwnNetwork(...command) : command), options);
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const next = () => nextFrom(child, lines);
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

async function nextFrom(child, lines) {
  const { value } = await lines.next();
  if (value !== undefined) return JSON.parse(value);
  await end(child);
  throw new Error(`a generator ended: ${child.errorText.trim()}`);
}

async function compile(name) {
  folder ??= makeFolder();
  const file = join(folder, name);
  const compiler = start('gcc', [...FLAGS, '-o', file, join(SOURCES, `${name}.c`)]);
  const { code } = await compiler.ended;
  if (code === -1) throw new Error(`gcc cannot be run (Debian: gcc, libc6-dev)`);
  if (code !== 0) throw new Error(`${name}.c does not compile: ${compiler.errorText}`);
  return file;
}
