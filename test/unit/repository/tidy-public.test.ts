/**
 * Checks that every export of the package's entry points has a doc comment for editors and typedoc
 * to display.
 */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { listPublicNames } from '../../support/tidy/public-exports.js';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const ENTRIES = [
  'src/client/index.ts',
  'src/testing/index.ts',
  'src/client/integrations/grpc/index.ts',
  'src/client/integrations/http/index.ts',
  'src/client/integrations/nestjs/index.ts',
];
const SMALL_ENTRIES = [
  'src/client/integrations/http/agent/index.ts',
  'src/client/integrations/metrics/index.ts',
  'src/client/integrations/opentelemetry/index.ts',
];
const read = (path: string): string => readFileSync(`${ROOT}${path}`, 'utf8');

const CASES = [
  ...ENTRIES.map((entry) => [entry, 5] as const),
  ...SMALL_ENTRIES.map((entry) => [entry, 2] as const),
];

test.each(CASES)('every export of %s is documented', (entry, minExports) => {
  const names = listPublicNames(entry, read);
  expect(names.length).toBeGreaterThanOrEqual(minExports);
  const undocumented = names.filter(({ isDocumented }) => !isDocumented);
  expect(undocumented.map(({ name, path }) => `${path}: ${name}`)).toEqual([]);
});

test('the export scanner follows re-exports, and does not count a file header as the doc comment of the first export', () => {
  const files: Readonly<Record<string, string>> = {
    'a/index.ts':
      "/** Entry. */\nexport { b, type C } from './b.js';\nexport type * from './d.js';\n",
    'a/b.ts': '/** File. */\nexport function b() {}\n\n/** Known. */\nexport interface C {}\n',
    'a/d.ts':
      '/** File. */\n\n/** One. */\n\nexport type D = 1;\n/**\n * Two.\n */\nexport const e = 1;\n',
  };
  const found = listPublicNames('a/index.ts', (path) => files[path]!);
  expect(found.map(({ name, isDocumented }) => [name, isDocumented])).toEqual([
    ['b', false],
    ['C', true],
    ['D', false],
    ['e', true],
  ]);
});
