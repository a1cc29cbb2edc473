/** Reads the token of a mirror's source, which must not be that of the mirror's own cluster. */
import { createTokenSource, readTokenFile } from '../../../client/core/token.js';

/** Returns the token in the file `VARIABLE_FILE`, else in `VARIABLE`, else an empty string. */
export function readSourceToken(env: NodeJS.ProcessEnv, variable: string): string {
  const file = env[`${variable}_FILE`];
  const token = (file && readTokenFile(file)) || (env[variable] ?? '').trim();
  if (token === createTokenSource(undefined)?.()?.reveal())
    throw new Error(
      `${variable} or its file holds the token of the mirror's own cluster: use a token of the source`,
    );
  return token;
}
