/**
 * Detects a process manager that will stop COMMAND before its drain has ended. A wrapper cannot
 * prevent that. systemd signals the whole control group. COMMAND could hide from PM2 outside the
 * process tree, but it would then still hold its port when PM2 starts its successor.
 */

import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { promisify } from 'node:util';

const QUERY_TIMEOUT_MS = 5_000;

/** Returns a warning with the settings to add, if they are known to be missing. Never rejects. */
export async function findManagerWarning(signal: AbortSignal): Promise<string | undefined> {
  if (process.env.pm_id !== undefined) return findPm2Warning(process.env);
  if (process.env.INVOCATION_ID === undefined) return undefined;
  return findSystemdWarning(signal).catch(() => undefined);
}

/** PM2 passes an application's settings in its environment. */
function findPm2Warning(env: NodeJS.ProcessEnv): string | undefined {
  const flags: string[] = [];
  if (env.treekill === 'true') flags.push('--no-treekill');
  if ((env.kill_timeout ?? env.PM2_KILL_TIMEOUT) === undefined) flags.push('--kill-timeout 150000');
  if (flags.length === 0) return undefined;
  return `PM2 will stop the server before it is drained, so calls will fail: run \`pm2 start\` with ${flags.join(' ')}`;
}

async function findSystemdWarning(signal: AbortSignal): Promise<string | undefined> {
  const groups = await readFile('/proc/self/cgroup', 'utf8');
  const [, parents, unit] = /^\d+:(?:name=systemd)?:(.*)\/([^/\n]+\.service)$/m.exec(groups) ?? [];
  if (unit === undefined) return undefined;
  const manager = parents!.includes('/user@') ? '--user' : '--system';
  const args = [manager, 'show', '--property=KillMode,MainPID', '--', unit];
  const options = { signal, timeout: QUERY_TIMEOUT_MS };
  const lines = (await promisify(execFile)('systemctl', args, options)).stdout.split('\n');
  if (!lines.includes('KillMode=control-group')) return undefined;
  const warning = `systemd will stop the server before it is drained, so calls will fail: add KillMode=mixed to the [Service] section of ${unit}`;
  if (lines.includes(`MainPID=${process.pid}`)) return warning;
  // A more distant descendant is not the unit's server, but runs in a terminal or in a job of CI.
  if (!lines.includes(`MainPID=${process.ppid}`)) return undefined;
  return `${warning}, and make rollcall its main process, for example with \`exec\``;
}
