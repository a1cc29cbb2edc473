/** Runs npm from build scripts. Uses the npm that started the current script, if there is one. */
import { spawnSync } from 'node:child_process';
import { dirname, join } from 'node:path';

/** The npm that Node.js for Windows includes. `npm` itself is a batch file, which needs a shell. */
const WINDOWS_NPM = join(dirname(process.execPath), 'node_modules', 'npm', 'bin', 'npm-cli.js');

/** Runs npm synchronously. Takes the options of `spawnSync` and returns its result. */
export function npm(args, options) {
  const npmPath = process.env.npm_execpath ?? (process.platform === 'win32' && WINDOWS_NPM);
  const [command, ...prefix] = npmPath ? [process.execPath, npmPath] : ['npm'];
  return spawnSync(command, [...prefix, ...args], { encoding: 'utf8', ...options });
}
