/** The files of the tokens that the agent uses instead of its own. */
import { createCachedFileReader } from '../client/core/token.js';
import { validateTokenCharacters } from '../common/codec/api-token.js';

/** Returns the content of a token file, or throws if it cannot be sent as a token. */
function checkToken(text: string): string {
  const error = text === '' ? 'the file is empty' : validateTokenCharacters(text);
  if (error !== undefined) throw new Error(error);
  return text;
}

/** Returns a function that reads the current token. Throws unless the file has one now. */
export function openTokenFile(flag: string, path: string): () => string {
  const read = createCachedFileReader(path);
  try {
    checkToken(read());
  } catch (cause) {
    const text = `cannot read ${flag} ${path}: ${(cause as Error).message}; write the output of \`rollcall access token create\` to it`;
    throw new Error(text, { cause });
  }
  return read;
}
