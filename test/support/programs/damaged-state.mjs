/**
 * Runs `damaged-state-main.ts` in a separate process, because LevelDB may abort it:
 * `node damaged-state.mjs DIR FROM TO`.
 */

import { fileURLToPath } from 'node:url';
import { runnerImport } from 'vite';

const path = fileURLToPath(new URL('./damaged-state-main.ts', import.meta.url));
await runnerImport(path, { configFile: false, logLevel: 'silent' });
