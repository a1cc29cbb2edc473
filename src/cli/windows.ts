/**
 * What the CLI refuses on Windows, because it could not keep its guarantee there.
 * docs/reference/platforms.md lists all differences.
 */
import { UsageError } from './errors.js';

export const IS_WINDOWS = process.platform === 'win32';

const REFUSALS = {
  lockCommand: [
    '`lock` is not supported on Windows: the children of COMMAND could keep running after the lock is lost',
    'run it in WSL, or acquire the lock in the program with the SDK',
  ],
  ephemeralCommand: [
    '`tree create -- COMMAND` is not supported on Windows: the children of COMMAND could keep running after the node is lost',
    'run it in WSL, or omit COMMAND',
  ],
  agentControl: [
    '`agent reload` and `agent leave` are not supported on Windows: the control socket cannot be restricted to one user',
    'restart the agent to apply its service files; its instances expire --session-timeout after it stops',
  ],
  shellVariable: [
    '%ROLLCALL_…% is not supported in a command on Windows: cmd.exe would run characters of the value as commands',
    'run a program, not a batch file, that reads the variable from its environment',
  ],
} as const;

/** Throws a `UsageError` on Windows, and does nothing elsewhere. */
export function refuseOnWindows(feature: keyof typeof REFUSALS): void {
  const [message, hint] = REFUSALS[feature];
  if (IS_WINDOWS) throw new UsageError(message, hint);
}

/** Parses a shell command that receives values from the catalog in ROLLCALL_* variables. */
export function parseShellCommand(text: string): string {
  if (/%ROLLCALL_/i.test(text)) refuseOnWindows('shellVariable');
  return text;
}

/**
 * Rejects an argument such as `/health` that Git Bash has converted to a path in its own directory,
 * because a request or a registration would silently use the wrong one.
 */
export function rejectConvertedPaths(args: readonly string[]): void {
  const { MSYSTEM, EXEPATH } = process.env;
  if (!IS_WINDOWS || !MSYSTEM || !EXEPATH) return;
  const root = EXEPATH.replaceAll('\\', '/').replace(/\/bin$/, '');
  const ownArgs = args.includes('--') ? args.slice(0, args.indexOf('--')) : args;
  const converted = ownArgs.find((arg) => arg.includes(`${root}/`));
  if (converted === undefined) return;
  throw new UsageError(
    `Git Bash has converted ${converted.replace(root, '')} to ${converted}`,
    'run `export MSYS_NO_PATHCONV=1` first',
  );
}
