/**
 * Random file corruptions, as caused by faulty hardware or operator error. Each takes a file's
 * bytes and returns changed bytes, or undefined to delete the file.
 */

import type { Random } from '../../../src/common/lib/environment.js';
import { SECTOR_BYTES } from '../../../src/server/storage/log/segment.js';

export interface Mutation {
  readonly name: string;
  /** The corrupted content, or undefined if the file is deleted. */
  readonly bytes: Uint8Array | undefined;
}

type Mutate = (bytes: Uint8Array, random: Random) => Uint8Array | undefined;

const MUTATIONS: readonly (readonly [string, Mutate])[] = [
  ['a flipped bit', flipBit],
  [
    'random bytes in a row',
    (bytes, random) => fillRandomRange(bytes, random, () => random.below(256)),
  ],
  ['zeros in a row', (bytes, random) => fillRandomRange(bytes, random, () => 0)],
  ['all bits set in a row', (bytes, random) => fillRandomRange(bytes, random, () => 255)],
  ['cut short', truncateRandomly],
  ['emptied', () => new Uint8Array(0)],
  ['garbage behind its end', (bytes, random) => Uint8Array.of(...bytes, ...randomBytes(random))],
  ['a part of it moved', copyRandomRange],
  ['gone', () => undefined],
];

export function mutate(bytes: Uint8Array, random: Random): Mutation {
  const [name, change] = MUTATIONS[random.below(MUTATIONS.length)]!;
  return { name, bytes: change(bytes.slice(), random) };
}

/**
 * Truncates at a random length, but never at a sector boundary, where truncation is
 * indistinguishable from the normal end of a log.
 */
function truncateRandomly(bytes: Uint8Array, random: Random): Uint8Array {
  const length = random.below(bytes.length);
  return bytes.slice(0, length % SECTOR_BYTES === 0 ? length + 1 : length);
}

/**
 * Returns a random offset in the written part of a file. Most of a file may be preallocated zeros.
 */
function randomUsedOffset(bytes: Uint8Array, random: Random): number {
  const usedLength = bytes.findLastIndex((byte) => byte !== 0) + 1;
  return random.below(Math.max(1, usedLength));
}

function flipBit(bytes: Uint8Array, random: Random): Uint8Array {
  if (bytes.length === 0) return bytes;
  bytes[randomUsedOffset(bytes, random)]! ^= 1 << random.below(8);
  return bytes;
}

function fillRandomRange(bytes: Uint8Array, random: Random, value: () => number): Uint8Array {
  const start = randomUsedOffset(bytes, random);
  const end = Math.min(bytes.length, start + 1 + random.below(700));
  for (let i = start; i < end; i++) bytes[i] = value();
  return bytes;
}

function copyRandomRange(bytes: Uint8Array, random: Random): Uint8Array {
  const [from, to] = [randomUsedOffset(bytes, random), randomUsedOffset(bytes, random)];
  bytes.copyWithin(to, from, from + 1 + random.below(600));
  return bytes;
}

function randomBytes(random: Random): number[] {
  return Array.from({ length: 1 + random.below(300) }, () => random.below(256));
}
