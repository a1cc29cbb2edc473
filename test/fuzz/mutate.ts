/**
 * Input mutators of the fuzzer: small changes to valid bytes, splicing of two inputs, and boundary
 * values.
 */
import type { Random } from '../../src/common/lib/environment.js';

/** Maximum input size. Larger inputs only slow the fuzzer down without finding more bugs. */
export const INPUT_BYTES_MAX = 4_096;
const MUTATIONS_MAX = 4;

type Mutation = (input: Uint8Array, random: Random, other: Uint8Array) => Uint8Array;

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

const MUTATIONS: readonly Mutation[] = [
  (input, random) => changeByte(input, random, (byte) => byte ^ (1 << random.below(8))),
  (input, random) => changeByte(input, random, () => random.below(256)),
  (input, random) => changeByte(input, random, (byte) => byte + 1 + random.below(4)),
  (input, random) => input.slice(0, random.below(input.length + 1)),
  (input, random) => deleteRange(input, random),
  (input, random) => duplicateRange(input, random),
  (input, random) => overwriteChunk(input, random, randomMagicValue(random)),
  (input, random) => insertChunk(input, random, randomMagicValue(random)),
  (input, random) => insertChunk(input, random, randomBytes(random)),
  (input, random, other) => spliceInputs(input, random, other),
  (input, random, other) => insertChunk(input, random, randomSlice(other, random)),
];

export function mutate(input: Uint8Array, random: Random, other: Uint8Array): Uint8Array {
  let bytes = input;
  for (let remaining = 1 + random.below(MUTATIONS_MAX); remaining > 0; remaining--)
    bytes = MUTATIONS[random.below(MUTATIONS.length)]!(bytes, random, other);
  return bytes.length > INPUT_BYTES_MAX ? bytes.slice(0, INPUT_BYTES_MAX) : bytes;
}

function changeByte(
  input: Uint8Array,
  random: Random,
  change: (byte: number) => number,
): Uint8Array {
  if (input.length === 0) return Uint8Array.of(random.below(256));
  const bytes = input.slice();
  const offset = random.below(bytes.length);
  bytes[offset] = change(bytes[offset]!);
  return bytes;
}

function deleteRange(input: Uint8Array, random: Random): Uint8Array {
  const from = random.below(input.length + 1);
  const to = Math.min(input.length, from + 1 + random.below(8));
  return concat(input.subarray(0, from), input.subarray(to));
}

function duplicateRange(input: Uint8Array, random: Random): Uint8Array {
  const chunk = randomSlice(input, random);
  return insertChunk(input, random, concat(chunk, chunk));
}

function overwriteChunk(input: Uint8Array, random: Random, chunk: Uint8Array): Uint8Array {
  const bytes = input.slice();
  const offset = random.below(bytes.length + 1);
  bytes.set(chunk.subarray(0, bytes.length - offset), offset);
  return bytes;
}

function insertChunk(input: Uint8Array, random: Random, chunk: Uint8Array): Uint8Array {
  const offset = random.below(input.length + 1);
  return concat(input.subarray(0, offset), chunk, input.subarray(offset));
}

function spliceInputs(input: Uint8Array, random: Random, other: Uint8Array): Uint8Array {
  const [from, to] = [random.below(input.length + 1), random.below(other.length + 1)];
  return concat(input.subarray(0, from), other.subarray(to));
}

function randomSlice(input: Uint8Array, random: Random): Uint8Array {
  const from = random.below(input.length + 1);
  return input.subarray(from, from + 1 + random.below(32));
}

function randomMagicValue(random: Random): Uint8Array {
  return Uint8Array.from(MAGIC[random.below(MAGIC.length)]!);
}

function randomBytes(random: Random): Uint8Array {
  return Uint8Array.from({ length: 1 + random.below(12) }, () => random.below(256));
}

function concat(...parts: readonly Uint8Array[]): Uint8Array {
  return Uint8Array.from(Buffer.concat(parts));
}
