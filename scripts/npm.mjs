/** Runs npm from build scripts. Uses the npm that started the current script, if there is one. */
import { spawnSync } from 'node:child_process';

/** Runs npm synchronously. Takes the options of `spawnSync` and returns its result. */
export function npm(args, options) {
  const npmPath = process.env.npm_execpath;
  const [command, ...prefix] = npmPath ? [process.execPath, npmPath] : ['npm'];
  return spawnSync(command, [...prefix, ...args], { encoding: 'utf8', ...options });
}
