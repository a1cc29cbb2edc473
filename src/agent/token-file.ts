/** The files of the tokens that the agent uses instead of its own. */
import { createCachedFileReader } from '../client/core/token.js';

/** Returns a function that reads the current token. Throws unless the file has one now. */
export function openTokenFile(flag: string, path: string): () => string {
  const read = createCachedFileReader(path);
  try {
    if (read() === '') throw new Error('the file is empty');
  } catch (cause) {
    const text = `cannot read ${flag} ${path}: ${(cause as Error).message}; write the output of \`rollcall access token create\` to it`;
    throw new Error(text, { cause });
  }
  return read;
}
