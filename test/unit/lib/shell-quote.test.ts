import { expect, test } from 'vitest';
import { quoted } from '../../../src/lib/shell-quote.js';

test('quoted keeps text with quotes and shell operators a single argument', () => {
  expect(quoted("/it's;$(id)")).toBe("'/it'\\''s;$(id)'");
});
