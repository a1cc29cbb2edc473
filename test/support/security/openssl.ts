/**
 * The reason to skip tests that need the `openssl` command, which most private CAs use. Undefined
 * if it is installed.
 */
import { spawnSync } from 'node:child_process';

export const opensslMissing =
  spawnSync('openssl', ['version']).status === 0 ? undefined : 'openssl is not installed';
