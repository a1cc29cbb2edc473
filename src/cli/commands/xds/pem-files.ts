/**
 * Checks the PEM files that a bootstrap file names. Envoy and gRPC read them themselves, and accept
 * less than Rollcall does. Without its CA file, Envoy drops every service that has a TLS instance.
 */
import { readFileSync } from 'node:fs';
import { UsageError } from '../../errors.js';
import { note } from '../../output.js';

const BEGIN_LINE = /^-----BEGIN [A-Z0-9 ]+-----\s*$/;

/** Throws if the client would reject the file. One that is missing may be on the client's host. */
export function checkPemFile(path: string): void {
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch {
    note(`note: cannot read ${path} here; the client needs it on its host`);
    return;
  }
  const beginLines = text.split('\n').filter((line) => line.includes('-----BEGIN'));
  if (beginLines.length > 0 && beginLines.every((line) => BEGIN_LINE.test(line))) return;
  throw new UsageError(
    `Envoy and gRPC cannot load ${path}: they need PEM whose -----BEGIN lines stand alone`,
    'save it as UTF-8 without a byte order mark, with LF or CRLF line ends, and without indentation',
  );
}
