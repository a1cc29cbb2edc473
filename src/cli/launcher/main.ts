#!/usr/bin/env node
/**
 * Entry point of the packaged CLI. It runs the bundled CommonJS chunks in its own directory with a
 * V8 code cache. Unlike that of Node.js, it includes the functions that a run has compiled. The
 * single executable embeds its cache instead.
 */
import { writeSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { VERSION } from '../../common/gen/version.js';
import { ChunkLoader } from './chunk-loader.js';
import { CodeCache } from './code-cache.js';

function runCli(): void {
  const chunkDir = dirname(fileURLToPath(import.meta.url));
  const loader = new ChunkLoader(chunkDir, CodeCache.open(chunkDir, process.env));
  // Only a command that succeeded has compiled all the functions that it usually needs.
  process.once('exit', (code) => code === 0 && loader.updateCache());
  loader.require('./cli.js');
}

function printVersion(): void {
  try {
    writeSync(1, `${VERSION}\n`);
  } catch {
    // The CLI waits for a full pipe, and reports any other error.
    runCli();
  }
}

// Loading the CLI would take as long again as starting Node.js.
if (process.argv.length === 3 && process.argv[2] === '--version') printVersion();
else runCli();
