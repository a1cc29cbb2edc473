import { expect, test } from 'vitest';
import { shellQuote } from '../../../src/lib/shell-quote.js';

test('quoted keeps text with quotes and shell operators a single argument', () => {
  expect(shellQuote("/it's;$(id)")).toBe("'/it'\\''s;$(id)'");
});
