/** Reads `--initial-admin-token-file`. Error messages never include the content of the file. */
import { createHash } from 'node:crypto';
import { readTokenFile } from '../../../client/core/token.js';
import { parseToken } from '../../../common/codec/api-token.js';
import { Failure } from '../../errors.js';

const HINT = 'generate one with `echo rct_admin.$(openssl rand -hex 22 | cut -c -43)`';

/** Returns the SHA-256 of the token's secret, or undefined without a file. */
export function readInitialAdminHash(file: string | undefined): string | undefined {
  if (file === undefined) return undefined;
  let text: string;
  try {
    text = readTokenFile(file);
  } catch (error) {
    throw new Failure(`cannot read the initial admin token: ${(error as Error).message}`, HINT);
  }
  const token = parseToken(text);
  if (token?.name !== 'admin')
    throw new Failure(`${file} does not contain a token named admin`, HINT);
  return createHash('sha256').update(token.secret).digest('hex');
}
