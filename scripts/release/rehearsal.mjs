/**
 * Generates the V8 code cache that speeds up every command of the single executable. The script
 * starts the bundled CLI as a member once, stops it, and saves the code that V8 has compiled by
 * then.
 *
 * Usage: `node rehearsal.mjs PROGRAM LEVEL COMPILED serve …`, where COMPILED is the output file.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import v8 from 'node:v8';
import { Script } from 'node:vm';

const [program, levelAddonPath, codeCachePath, ...args] = process.argv.slice(2);
const requireBuiltin = createRequire(import.meta.url);
const { buffer } = new Uint8Array(readFileSync(levelAddonPath));
const sea = { getRawAsset: () => buffer };

// Ignore V8 flag changes. V8 accepts a code cache only under the flags that it was created with,
// and the cache is loaded at process start, with default flags.
v8.setFlagsFromString = () => {};
// A member prints a single line to stdout when it is ready. Stop the member at that point.
const stop = () => process.kill(process.pid, 'SIGTERM');
process.stdout.write = stop;
// Except on Windows, the CLI replaces that stream, and writes to the descriptor.
const fs = requireBuiltin('node:fs');
const { writeSync } = fs;
fs.writeSync = (/** @type {number} */ fd, /** @type {unknown[]} */ ...args) => {
  if (fd === 1) stop();
  return writeSync(fd, ...args);
};
process.argv = [process.execPath, process.execPath, ...args];
const script = new Script(readFileSync(program, 'utf8'), { filename: program });
process.on('exit', () => writeFileSync(codeCachePath, script.createCachedData()));
script.runInThisContext()(
  (name) => (name === 'node:sea' ? sea : requireBuiltin(name)),
  process.execPath,
  '/',
);
