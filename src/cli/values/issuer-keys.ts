/** Reads the `--keys` option of a JWT issuer. */
import { isInlineKeySet } from '../../common/codec/jwt-issuer.js';
import { InvalidFileError } from '../../common/lib/file-text.js';
import { readTextFile } from '../../common/lib/fs/read-text-file.js';
import { JWKS_BYTES_MAX } from '../../common/model/limits.js';
import { UsageError } from '../errors.js';

const STDIN_FD = 0;

/** Returns the key set for "@FILE" or "-", and any other value as it is. */
export function resolveIssuerKeys(source: string | undefined): string | undefined {
  if (source === '-') return readKeySet(STDIN_FD, 'standard input');
  return source?.startsWith('@') ? readKeySet(source.slice(1), source.slice(1)) : source;
}

function readKeySet(file: string | number, name: string): string {
  try {
    const text = readTextFile(file, JWKS_BYTES_MAX);
    // The cluster would take other text for a URL, and an empty file for OpenID Connect discovery.
    if (!isInlineKeySet(text))
      throw new InvalidFileError('is not a JSON Web Key Set: {"keys": […]}');
    return text;
  } catch (error) {
    if (!(error instanceof InvalidFileError)) throw error;
    throw new UsageError(error.describe(name), 'nothing was changed');
  }
}
