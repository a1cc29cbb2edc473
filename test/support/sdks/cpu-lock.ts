/**
 * Keeps the test files that occupy every core away from the scenarios in which nothing may be lost.
 * A starved member is a fault of its own, after which an SDK rightly gives its leases up.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll } from 'vitest';
import { COMPILE_TIMEOUT_MS } from '../system/languages.js';
import { BUILD_DIR } from './languages.js';

/** Holds the lock during the enclosing suite. A suite that starves others takes it shared. */
export function useCpuLock(mode: 'shared' | 'exclusive'): void {
  beforeAll(async () => {
    mkdirSync(BUILD_DIR, { recursive: true });
    const args = [`--${mode}`, join(BUILD_DIR, 'cpu.lock'), 'sh', '-c', 'echo; exec cat'];
    const holder = spawn('flock', args);
    await once(holder.stdout, 'data');
    return () => void holder.stdin.end();
  }, COMPILE_TIMEOUT_MS);
}
