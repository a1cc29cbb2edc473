/**
 * Hashes that place keys and instances: MurmurHash3 of the UTF-8 text, so that any language finds the same
 * place, and mixing of hashes that are there already, so that no id is hashed for a pick. Not against
 * adversaries: who chooses keys can choose their place. Pure.
 */

/** Longer texts are encoded into an array of their own. */
const SCRATCH_BYTES = 1024;
const scratch = new Uint8Array(SCRATCH_BYTES);
const encoder = new TextEncoder();

/** MurmurHash3_x86_32, unsigned. */
export function hash32(text: string, seed = 0): number {
  if (text.length * 3 > SCRATCH_BYTES) {
    const bytes = encoder.encode(text);
    return hashBytes(bytes, bytes.length, seed);
  }
  return hashBytes(scratch, encodeInto(text), seed);
}

/** Of two hashes another, unsigned; each bit of either moves every bit of it. */
export function mix(a: number, b: number): number {
  return finish(finish(a) + b) >>> 0;
}

/** ASCII by hand: the encoder's call costs more than that. */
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
  const whole = length & ~3;
  for (let i = 0; i < whole; i += 4) {
    const low = bytes[i]! | (bytes[i + 1]! << 8);
    hash ^= scramble(low | (bytes[i + 2]! << 16) | (bytes[i + 3]! << 24));
    hash = (hash << 13) | (hash >>> 19);
    hash = (Math.imul(hash, 5) + 0xe6546b64) | 0;
  }
  let rest = 0;
  for (let i = length - 1; i >= whole; i--) rest = (rest << 8) | bytes[i]!;
  return finish(hash ^ scramble(rest) ^ length) >>> 0;
}

function scramble(block: number): number {
  const mixed = Math.imul(block, 0xcc9e2d51);
  return Math.imul((mixed << 15) | (mixed >>> 17), 0x1b873593);
}

/** Murmur's finalizer: a bijection. */
function finish(hash: number): number {
  let mixed = hash ^ (hash >>> 16);
  mixed = Math.imul(mixed, 0x85ebca6b);
  mixed ^= mixed >>> 13;
  mixed = Math.imul(mixed, 0xc2b2ae35);
  return mixed ^ (mixed >>> 16);
}
