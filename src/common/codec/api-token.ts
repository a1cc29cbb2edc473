/**
 * The text format of API tokens as clients present them: "rct_NAME.SECRET". The cluster stores only
 * the hash of the secret. The prefix lets secret scanners recognize leaked tokens.
 */
const PREFIX = 'rct_';
const TOKEN_PATTERN = /^rct_(.+)\.([A-Za-z0-9_-]{43})$/;
/**
 * Matches any character outside printable ASCII. Tokens are sent in headers, which allow no other
 * characters.
 */
const NON_PRINTABLE_ASCII = /[^ -~]/u;

export function formatToken(name: string, secret: string): string {
  return `${PREFIX}${name}.${secret}`;
}

export function parseToken(
  text: string,
): { readonly name: string; readonly secret: string } | undefined {
  const [, name, secret] = TOKEN_PATTERN.exec(text) ?? [];
  return name === undefined || secret === undefined ? undefined : { name, secret };
}

/**
 * Returns an error message if the token contains a character that is invalid in a header. The
 * message never includes the token.
 */
export function validateTokenCharacters(text: string): string | undefined {
  const index = text.search(NON_PRINTABLE_ASCII);
  if (index < 0) return undefined;
  const code = text.codePointAt(index)!.toString(16).toUpperCase().padStart(4, '0');
  return `character ${index + 1} is U+${code}, which is not allowed in a token`;
}

/** Matches the start of an API token or a JWT. These name an owner, so they are always verified. */
const OWN_CREDENTIAL = /^bearer +(?:rct_|[\w-]+\.[\w-]+\.)/i;

/** Returns whether an Authorization header has a credential of another product, such as Consul. */
export function isForeignCredential(authorization: string): boolean {
  return !OWN_CREDENTIAL.test(authorization);
}
