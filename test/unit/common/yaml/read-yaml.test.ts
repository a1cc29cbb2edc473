/** Tests the YAML reader: that it agrees with the library, and its limits. */
import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Composer, parse, parseAllDocuments, stringify } from 'yaml';
import { InvalidFileError } from '../../../../src/common/lib/file-text.js';
import {
  YAML_ALIASED_LENGTH_MAX,
  YAML_DEPTH_MAX,
  YAML_DOCUMENT_LENGTH_MAX,
} from '../../../../src/common/yaml/limits.js';
import { readYamlDocument, readYamlDocuments } from '../../../../src/common/yaml/read-yaml.js';

const read = (text: string) => Array.from(readYamlDocuments(text), ({ value }) => value);
const errorAt = (line: number, text: string) =>
  expect.objectContaining({ line, message: expect.stringContaining(text) });

test('any tree of text is read back as it was written, with any line ends', async () => {
  const text = fc.oneof(
    fc.string({ unit: 'grapheme' }),
    fc.constantFrom('null', '~', '1.10', 'true', 'a\nb\n', 'a\rb', '\0', '<<'),
  );
  const { tree } = fc.letrec((tie) => ({
    tree: fc.oneof(
      { maxDepth: 3 },
      text,
      fc.array(tie('tree'), { maxLength: 3 }),
      fc.dictionary(text, tie('tree'), { maxKeys: 3 }),
    ),
  }));
  await fc.assert(
    fc.property(tree, fc.constantFrom('\n', '\r\n', '\r'), (value, lineEnd) => {
      // The second use of a list or map becomes an alias.
      const source = stringify([value, value]);
      expect(read(source.replaceAll('\n', lineEnd))).toEqual([parse(source)]);
    }),
  );
});

test('any sequence of tokens is valid YAML, or gives an InvalidFileError with a line', async () => {
  const tokens =
    'a|: |:|- |? |[|]|{|}|,|&x |*x|!!str |!x |\n|  |\t|"|#|---\n|...\n|%YAML 1.1\n|>|~';
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...tokens.split('|'))), (parts) => {
      const text = parts.join('');
      try {
        read(text);
        const documents = parseAllDocuments(text, { schema: 'failsafe', uniqueKeys: false });
        expect(documents.flatMap(({ errors }) => errors)).toEqual([]);
      } catch (error) {
        if (!(error instanceof InvalidFileError)) throw error;
        expect(error.line).toBeGreaterThan(0);
      }
    }),
    { numRuns: 2_000 },
  );
});

test('empty documents are skipped, and a key without a value has empty text', () => {
  expect(read('---\n# a\n---\nnull\n---\n{ a:, b: , c: "null" }\n---\n')).toEqual([
    { a: '', b: '', c: 'null' },
  ]);
});

test('a directive for YAML 1.1 converts nothing', () => {
  expect(read('%YAML 1.1\n---\n[no, 010, 1:30]')).toEqual([['no', '010', '1:30']]);
});

test('a key or an item has its own line, and a missing one that of its parent', () => {
  const { getLine } = readYamlDocument('# a\ra:\r  - b\r  - c: d\r    e: f\r');
  const paths = [[], ['a', 0], ['a', 1, 'e'], ['a', 1, 'x']];
  expect(paths.map((path) => getLine(path))).toEqual([2, 3, 5, 4]);
});

test.each<[string, (depth: number) => string]>([
  ['flow lists', (depth) => `${'['.repeat(depth)}a${']'.repeat(depth)}`],
  ['flow maps', (depth) => `${'{a: '.repeat(depth)}a${'}'.repeat(depth)}`],
  ['block lists', (depth) => `${'- '.repeat(depth)}a`],
])('%s may be nested up to the limit', (_, nest) => {
  expect(read(nest(YAML_DEPTH_MAX))).toHaveLength(1);
  for (const depth of [YAML_DEPTH_MAX + 1, 2_000, 1_000_000])
    expect(() => read(nest(depth))).toThrow(errorAt(1, 'nested more than 32 deep'));
});

test('the limit of size applies to each document', () => {
  const document = (length: number) => `---\n${'a'.repeat(length - 5)}\n`;
  const largest = document(YAML_DOCUMENT_LENGTH_MAX);
  expect(read(largest.repeat(3))).toHaveLength(3);
  expect(() => read(largest + document(YAML_DOCUMENT_LENGTH_MAX + 1))).toThrow(
    errorAt(3, 'the limit of 256 KiB'),
  );
});

test('an anchor may be used until the aliases of all documents reach the limit', () => {
  const document = (uses: number) => `- &a ${'x'.repeat(1024)}\n${'- *a\n'.repeat(uses)}---\n`;
  const half = YAML_ALIASED_LENGTH_MAX / 1024 / 2;
  expect(read(document(half).repeat(2)).flat()).toHaveLength(2 * half + 2);
  expect(() => read(document(half) + document(half + 1))).toThrow('the limit of 1 MiB');
});

test('aliases of aliases count with all that they stand for', () => {
  const levels = Array.from({ length: 60 }, (_, i) => `- &a${i + 1} [*a${i}, *a${i}]\n`);
  expect(() => read(`- &a0 x\n${levels.join('')}`)).toThrow('the limit of 1 MiB');
});

test.each(['&a [*a]', '&a x\n---\n*a', '[*a, &a x]'])('the alias in %j is unknown', (text) => {
  expect(() => read(text)).toThrow('unknown alias *a');
});

test('reading ends at a stray token, so later text has no cost', () => {
  expect(() => read(']'.repeat(2 * YAML_DOCUMENT_LENGTH_MAX))).toThrow(errorAt(1, 'Unexpected'));
});

test('the mistakes of a document take no stack traces, and later errors have theirs', () => {
  const { stackTraceLimit } = Error;
  const limits = new Set();
  const next = Composer.prototype.next;
  const spy = vi.spyOn(Composer.prototype, 'next').mockImplementation(function (token) {
    limits.add(Error.stackTraceLimit);
    return next.call(this, token);
  });
  onTestFinished(() => spy.mockRestore());
  expect(() => read('[,,,]')).toThrow(errorAt(1, 'Unexpected'));
  expect([[...limits], Error.stackTraceLimit]).toEqual([[0], stackTraceLimit]);
});

test('a document is yielded before the next one is parsed', () => {
  const documents = readYamlDocuments(`a\n...\n---\nb\n---\n${'['.repeat(100)}`);
  expect([documents.next().value.value, documents.next().value.value]).toEqual(['a', 'b']);
  expect(() => documents.next()).toThrow(errorAt(6, 'nested'));
});
