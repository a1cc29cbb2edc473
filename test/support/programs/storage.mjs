/**
 * Runs `storage-main.ts` in a separate process, isolated from the test:
 * `node storage.mjs MODE DIRECTORY`.
 */

import { fileURLToPath } from 'node:url';
import { runnerImport } from 'vite';

const path = fileURLToPath(new URL('./storage-main.ts', import.meta.url));
await runnerImport(path, { configFile: false, logLevel: 'silent' });
