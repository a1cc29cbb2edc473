/**
 * Hash functions for consistent hashing of keys and instances. Text is hashed with MurmurHash3 over
 * its UTF-8 bytes, so that implementations in any language compute the same position. Existing
 * hashes are combined with `mix`, so that a pick does not have to hash instance ids again. Not
 * cryptographic: an attacker who chooses the keys can choose their positions. Pure.
 */

/**
 * Size of the reusable UTF-8 encoding buffer. Longer strings are encoded into a newly allocated
 * array.
 */
const SCRATCH_BYTES = 1024;
const scratch = new Uint8Array(SCRATCH_BYTES);
const encoder = new TextEncoder();

/** Returns the MurmurHash3_x86_32 hash of the UTF-8 text as an unsigned integer. */
export function hash32(text: string, seed = 0): number {
  if (text.length * 3 > SCRATCH_BYTES) {
    const bytes = encoder.encode(text);
    return hashBytes(bytes, bytes.length, seed);
  }
  return hashBytes(scratch, encodeInto(text), seed);
}

/**
 * Combines two hashes into one unsigned hash. Every bit of either input affects every bit of the
 * result.
 */
export function mix(a: number, b: number): number {
  return finalizeHash(finalizeHash(a) + b) >>> 0;
}

/**
 * Encodes the text as UTF-8 into the scratch buffer and returns the byte count. ASCII is copied in
 * a loop, which is faster than calling `TextEncoder`.
 */
function encodeInto(text: string): number {
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code >= 0x80) return encoder.encodeInto(text, scratch).written;
    scratch[i] = code;
  }
  return text.length;
}

function hashBytes(bytes: Uint8Array, length: number, seed: number): number {
  let hash = seed | 0;
  const alignedLength = length & ~3;
  for (let i = 0; i < alignedLength; i += 4) {
    const low = bytes[i]! | (bytes[i + 1]! << 8);
    hash ^= scramble(low | (bytes[i + 2]! << 16) | (bytes[i + 3]! << 24));
    hash = (hash << 13) | (hash >>> 19);
    hash = (Math.imul(hash, 5) + 0xe6546b64) | 0;
  }
  let tail = 0;
  for (let i = length - 1; i >= alignedLength; i--) tail = (tail << 8) | bytes[i]!;
  return finalizeHash(hash ^ scramble(tail) ^ length) >>> 0;
}

function scramble(block: number): number {
  const mixed = Math.imul(block, 0xcc9e2d51);
  return Math.imul((mixed << 15) | (mixed >>> 17), 0x1b873593);
}

/** The MurmurHash3 finalizer (fmix32). It is a bijection on 32-bit integers. */
function finalizeHash(hash: number): number {
  let mixed = hash ^ (hash >>> 16);
  mixed = Math.imul(mixed, 0x85ebca6b);
  mixed ^= mixed >>> 13;
  mixed = Math.imul(mixed, 0xc2b2ae35);
  return mixed ^ (mixed >>> 16);
}
