/** Checks that every property is awaited, because a test would pass without its result. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';

const TEST_DIR = join(import.meta.dirname, '..', '..');
const UNAWAITED = /(?<!await |return )fc\.assert\(/;

test('every test awaits its properties', () => {
  const files = globSync('**/*.ts', { cwd: TEST_DIR });
  expect(files).not.toEqual([]);
  expect(
    files.filter((file) => UNAWAITED.test(readFileSync(join(TEST_DIR, file), 'utf8'))),
  ).toEqual([]);
});
