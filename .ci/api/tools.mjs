/** Installs and runs the tools in this directory's package.json. */
import { spawnSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { installPackages } from '../../scripts/setup-steps.mjs';
import { packagesAreCurrent } from '../../scripts/staleness.mjs';

const TOOL_DIR = fileURLToPath(new URL('.', import.meta.url));

/** Loads a tool as a library. A static import would fail before the tools are installed. */
export const requireTool = createRequire(import.meta.url);

/** Installs the tools unless they are current. Throws if that fails. */
export function installTools() {
  if (!packagesAreCurrent(TOOL_DIR)) installPackages(TOOL_DIR, '--include=dev');
}

/**
 * Runs a tool's command.
 *
 * @returns {string | undefined} Its output if it failed.
 */
export function runTool(name, args, cwd) {
  const command = join(TOOL_DIR, 'node_modules', '.bin', name);
  const { status, stdout, stderr, error } = spawnSync(command, args, { cwd, encoding: 'utf8' });
  return status === 0 ? undefined : `${name} failed\n${error ?? stdout + stderr}`;
}
