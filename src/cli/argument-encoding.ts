/**
 * Detects arguments that are not UTF-8. Node.js replaces their bytes with U+FFFD, so the CLI would
 * store another value, or run a command with another file name, than it was given.
 */
import { isUtf8 } from 'node:buffer';
import { readFileSync } from 'node:fs';
import { UsageError } from './errors.js';

/** Only Linux has the original bytes, which tell a replaced character from an intended one. */
function readCommandLine(): Uint8Array {
  return process.platform === 'linux' ? readFileSync('/proc/self/cmdline') : new Uint8Array();
}

export function rejectInvalidUtf8(args: readonly string[], readBytes = readCommandLine): void {
  const changed = args.find((arg) => arg.includes('\uFFFD'));
  if (changed === undefined || isUtf8(readBytes())) return;
  throw new UsageError(
    `the argument "${changed}" is not valid UTF-8`,
    'pass a binary value on standard input, or put a command with such arguments into a script',
  );
}
