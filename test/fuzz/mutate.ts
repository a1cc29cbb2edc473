/**
 * Input mutators of the fuzzer: small changes to valid bytes, splicing of two inputs, and boundary
 * values.
 */
import type { Random } from '../../src/lib/environment.js';

/** Maximum input size. Larger inputs only slow the fuzzer down without finding more bugs. */
export const INPUT_BYTES_MAX = 4_096;
const HURTS_MAX = 4;

type Hurt = (input: Uint8Array, random: Random, other: Uint8Array) => Uint8Array;

/**
 * Byte sequences that tend to break parsers: boundary values, negative lengths, long varints and
 * invalid UTF-8.
 */
const MAGIC: readonly (readonly number[])[] = [
  [0],
  [0x7f],
  [0x80],
  [0xff],
  [0xff, 0xff],
  [0xff, 0xff, 0xff, 0x7f],
  [0xff, 0xff, 0xff, 0xff],
  [0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x01],
  [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x0f],
  [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff],
  [0xed, 0xa0, 0x80],
  [0xc0, 0xaf],
  [0xef, 0xbf, 0xbd],
  [...new TextEncoder().encode('__proto__')],
  [...new TextEncoder().encode('/../')],
  [...new TextEncoder().encode('-1')],
  [...new TextEncoder().encode('9007199254740993')],
  [...new TextEncoder().encode('1e999')],
];

const HURTS: readonly Hurt[] = [
  (input, random) => changed(input, random, (byte) => byte ^ (1 << random.below(8))),
  (input, random) => changed(input, random, () => random.below(256)),
  (input, random) => changed(input, random, (byte) => byte + 1 + random.below(4)),
  (input, random) => input.slice(0, random.below(input.length + 1)),
  (input, random) => without(input, random),
  (input, random) => repeated(input, random),
  (input, random) => overwritten(input, random, magic(random)),
  (input, random) => inserted(input, random, magic(random)),
  (input, random) => inserted(input, random, noise(random)),
  (input, random, other) => spliced(input, random, other),
  (input, random, other) => inserted(input, random, part(other, random)),
];

export function mutate(input: Uint8Array, random: Random, other: Uint8Array): Uint8Array {
  let bytes = input;
  for (let hurts = 1 + random.below(HURTS_MAX); hurts > 0; hurts--)
    bytes = HURTS[random.below(HURTS.length)]!(bytes, random, other);
  return bytes.length > INPUT_BYTES_MAX ? bytes.slice(0, INPUT_BYTES_MAX) : bytes;
}

function changed(input: Uint8Array, random: Random, change: (byte: number) => number): Uint8Array {
  if (input.length === 0) return Uint8Array.of(random.below(256));
  const bytes = input.slice();
  const at = random.below(bytes.length);
  bytes[at] = change(bytes[at]!);
  return bytes;
}

function without(input: Uint8Array, random: Random): Uint8Array {
  const from = random.below(input.length + 1);
  const to = Math.min(input.length, from + 1 + random.below(8));
  return joined(input.subarray(0, from), input.subarray(to));
}

function repeated(input: Uint8Array, random: Random): Uint8Array {
  const piece = part(input, random);
  return inserted(input, random, joined(piece, piece));
}

function overwritten(input: Uint8Array, random: Random, piece: Uint8Array): Uint8Array {
  const bytes = input.slice();
  const at = random.below(bytes.length + 1);
  bytes.set(piece.subarray(0, bytes.length - at), at);
  return bytes;
}

function inserted(input: Uint8Array, random: Random, piece: Uint8Array): Uint8Array {
  const at = random.below(input.length + 1);
  return joined(input.subarray(0, at), piece, input.subarray(at));
}

function spliced(input: Uint8Array, random: Random, other: Uint8Array): Uint8Array {
  const [from, to] = [random.below(input.length + 1), random.below(other.length + 1)];
  return joined(input.subarray(0, from), other.subarray(to));
}

function part(input: Uint8Array, random: Random): Uint8Array {
  const from = random.below(input.length + 1);
  return input.subarray(from, from + 1 + random.below(32));
}

function magic(random: Random): Uint8Array {
  return Uint8Array.from(MAGIC[random.below(MAGIC.length)]!);
}

function noise(random: Random): Uint8Array {
  return Uint8Array.from({ length: 1 + random.below(12) }, () => random.below(256));
}

function joined(...parts: readonly Uint8Array[]): Uint8Array {
  return Uint8Array.from(Buffer.concat(parts));
}
