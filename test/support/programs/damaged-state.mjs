/**
 * Runs `damaged-state-main.ts` in a separate process, because LevelDB may abort it:
 * `node damaged-state.mjs DIR FROM TO`.
 */
import { runnerImport } from 'vite';

const path = new URL('./damaged-state-main.ts', import.meta.url).pathname;
await runnerImport(path, { configFile: false, logLevel: 'silent' });
