/** Tests that the value editor's formatter and diff neither change nor hide any of a value. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { computeDiffRows } from '../../../src/ui/pages/tree/line-diff.js';
import { formatJson, looksLikeJson } from '../../../src/ui/pages/tree/value-text.js';

const listTokens = (json: string) => json.match(/"(?:[^"\\]|\\.)*"|[^\s"]/gs);

test('formatting JSON keeps every token', async () => {
  const literal = fc.oneof(
    fc.json({ maxDepth: 2 }),
    fc.bigInt().map(String),
    fc.constantFrom('1.0', '-0', '1e999', '1E+2', '"\\u0041\\/"', '{"2":0,"1":0,"1":1}'),
  );
  await fc.assert(
    fc.property(fc.array(literal), (items) => {
      const json = `[${items.join(',')}]`;
      expect(listTokens(formatJson(json))).toEqual(listTokens(json));
    }),
  );
});

test.each([
  ['[server]\nport = 80', false],
  ['[[servers]]\nport = 80', false],
  ['{{ .Values }}', false],
  ['[true]', true],
  ['[1, 2,]', true],
  ['{rps: 1}', true],
])('whether %j is checked as JSON is %s', (text, isJson) => {
  expect(looksLikeJson(text)).toBe(isJson);
});

test('the changed rows of a diff turn the old text into the new one', async () => {
  const text = fc.string({ unit: fc.constantFrom('a', 'b', '\n', '\r\n'), maxLength: 60 });
  await fc.assert(
    fc.property(text, text, (before, after) => {
      const oldLines = before.split(/(?<=\n)/);
      const rebuilt = computeDiffRows(before, after)!.flatMap((row) => {
        if (typeof row === 'number') return oldLines.splice(0, row);
        if (row.old !== undefined) expect(row.old.text + row.old.ending).toBe(oldLines.shift());
        return row.new === undefined ? [] : row.new.text + row.new.ending;
      });
      expect(rebuilt.join('')).toBe(after);
    }),
  );
});
