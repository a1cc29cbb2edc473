/**
 * A target for testing the fuzzer itself. It fails only on a four-byte magic value, which is found
 * with coverage guidance but not by random inputs.
 */
import type { Target } from './target.js';

export const LOCKED: Target = {
  name: 'locked',
  description: 'four locks',
  seeds: [new Uint8Array(4)],
  run: (input) => {
    if (input[0] !== 0x72) return;
    if (input[1] !== 0x6f) return;
    if (input[2] !== 0x6c) return;
    if (input[3] === 0x21) throw new Error('opened');
  },
};
