/** A fuzz target: a parser of untrusted bytes, with the properties to check. */

export interface Target {
  readonly name: string;
  /** Describes what the target parses and where the bytes come from. */
  readonly description: string;
  /** Valid starting inputs. Their mutations reach deeper code than random bytes do. */
  readonly seeds: readonly Uint8Array[];
  /**
   * Throws if the parser misbehaves: it throws, loops, or accepts a value that it cannot encode
   * again.
   */
  readonly run: (input: Uint8Array) => void | Promise<void>;
}

/**
 * Builds a round-trip check for one of Rollcall's own formats: decoding never throws, and an
 * accepted value encodes and decodes to the same value.
 */
export function roundTrip<T>(
  decode: (bytes: Uint8Array) => T | undefined,
  encode: (value: T) => Uint8Array,
): (input: Uint8Array) => void {
  return (input) => {
    const value = decode(input);
    if (value === undefined) return;
    const bytes = encode(value);
    const decodedAgain = decode(bytes);
    if (decodedAgain === undefined)
      throw new Error('the decoder rejects the output of the encoder');
    if (!isEqual(bytes, encode(decodedAgain)))
      throw new Error('the value changed in an encode/decode round trip');
  };
}

function isEqual(a: Uint8Array, b: Uint8Array): boolean {
  return Buffer.compare(a, b) === 0;
}
