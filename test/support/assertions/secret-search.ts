/**
 * Searches program output for leaked secrets: verbatim, in base64 at any byte alignment, and in
 * hexadecimal.
 */

/**
 * Number of base64 characters to drop at each end, because they depend on the bytes around the
 * secret.
 */
const BASE64_EDGE_CHARS = 4;

export function getEncodings(secret: string | Uint8Array): readonly string[] {
  const bytes = Buffer.from(secret as string);
  const encoded = [0, 1, 2].flatMap((shift) => {
    const shifted = Buffer.concat([Buffer.alloc(shift), bytes]);
    return (['base64', 'base64url'] as const).map((form) =>
      shifted.toString(form).replace(/=+$/, '').slice(BASE64_EDGE_CHARS, -BASE64_EDGE_CHARS),
    );
  });
  const hex = bytes.toString('hex');
  return [...new Set([bytes.toString('latin1'), hex, hex.toUpperCase(), ...encoded])];
}

/** Returns the names of the outputs that contain the secret in any encoding. */
export function findLeaks(
  secret: string | Uint8Array,
  outputs: ReadonlyMap<string, string | Uint8Array>,
): string[] {
  const forms = getEncodings(secret);
  return [...outputs]
    .filter(([, text]) => {
      const content = Buffer.from(text as string).toString('latin1');
      return forms.some((form) => content.includes(form));
    })
    .map(([name]) => name);
}
