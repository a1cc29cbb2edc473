/** Tests that the editor's three-way merge drops no change of either side. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { hasConflictMarkers, mergeLines } from '../../../src/ui/pages/tree/line-merge.js';

const merge = (base: string, mine: string, theirs: string) =>
  mergeLines({ base, mine, theirs, theirLabel: 'version 1' });
const conflict = (mine: string, theirs: string) =>
  `<<<<<<< your draft\n${mine}=======\n${theirs}>>>>>>> version 1`;

test.each([
  ['distant lines', 'a\nb\nc', 'A\nb\nc', 'a\nb\nC', 'A\nb\nC'],
  ['adjacent lines', 'a\nb', 'A\nb', 'a\nB', 'A\nB'],
  ['the same change', 'a\nb', 'A\nb', 'A\nb', 'A\nb'],
  ['a deletion and an insertion', 'a\nb\nc', 'b\nc', 'a\nb\nc\nd', 'b\nc\nd'],
  ['a final line break', 'a\nb', 'A\nb', 'a\nb\n', 'A\nb\n'],
  ['one line', 'a\nb\nc', 'a\nx\nc', 'a\ny\nc', `a\n${conflict('x\n', 'y\n')}\nc`],
  ['an edit of a deleted line', 'a\nb', 'a\nx', 'a', `a\n${conflict('x\n', '')}`],
  ['insertions at one place', 'a\n', 'a\nx\n', 'a\ny\n', `a\n${conflict('x\n', 'y\n')}\n`],
  ['two new values', '', 'x', 'y', conflict('x\n', 'y\n')],
])('merging %s keeps both changes', (_, base, mine, theirs, expected) => {
  const merged = merge(base, mine, theirs);
  expect(merged).toBe(expected);
  expect(hasConflictMarkers(merged)).toBe(expected.includes('======='));
});

const textOf = (...lines: string[]) =>
  fc.array(fc.constantFrom('a', 'b', '', ...lines)).map((list) => list.join('\n'));

test('a merge with an unchanged text returns the other text', async () => {
  await fc.assert(
    fc.property(textOf(), textOf('x'), (base, changed) => {
      expect(merge(base, base, changed)).toBe(changed);
      expect(merge(base, changed, base)).toBe(changed);
    }),
  );
});

test('a merge has every line that either side has added', async () => {
  const countAdded = (text: string) =>
    text.split('\n').filter((line) => /^[xy]$/.test(line)).length;
  await fc.assert(
    fc.property(textOf(), textOf('x'), textOf('y'), (base, mine, theirs) => {
      expect(countAdded(merge(base, mine, theirs))).toBe(countAdded(mine) + countAdded(theirs));
    }),
  );
});
