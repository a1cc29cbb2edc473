/**
 * Checks that the patches used for mutation testing ("planted bugs") still apply to the current
 * code. `node test/tools/planted-bugs.mjs` separately verifies that the tests detect each mutation.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseSync } from 'rolldown/utils';
import { beforeAll, describe, expect, it } from 'vitest';
import { plantedBugs } from '../../../support/fault-injection/planted-bugs.js';
import { WORLDS } from '../../../support/raft/worlds/published.js';
import { compile } from '../../../tools/builds.mjs';

describe('each planted bug', () => {
  let build = '';

  beforeAll(() => {
    build = compile('test/sim/tsconfig.json', 'rollcall-sim');
  });

  it.each(plantedBugs)(
    'each patch of mutation test $name matches exactly one place in the code and changes it',
    ({ edits }) => {
      for (const { file, find, replace } of edits) {
        expect(readFileSync(join(build, file), 'utf8').split(find)).toHaveLength(2);
        expect(replace).not.toBe(find);
      }
    },
  );

  it('no mutation-testing patch causes a syntax error, which would be mistaken for a detected bug', () => {
    const syntaxErrors = plantedBugs.flatMap(({ name, edits }) =>
      [...new Set(edits.map(({ file }) => file))].flatMap((file) => {
        const edited = edits
          .filter((edit) => edit.file === file)
          .reduce(
            (text, { find, replace }) => text.replace(find, () => replace),
            readFileSync(join(build, file), 'utf8'),
          );
        const { errors } = parseSync(file, edited, { showSemanticErrors: true });
        return errors.map(({ message }) => `${name}: ${message}`);
      }),
    );
    expect(syntaxErrors).toEqual([]);
  });

  it('every mutation-testing patch has a unique name, the rule that it breaks, and a seed limit or model-checker scenario that detects it', () => {
    expect(new Set(plantedBugs.map(({ name }) => name)).size).toBe(plantedBugs.length);
    expect(plantedBugs.length).toBeGreaterThanOrEqual(30);
    for (const { rule, bug, seedsMax, world } of plantedBugs) {
      expect(rule && bug).not.toBe('');
      if (world === undefined) expect(seedsMax).toBeGreaterThan(0);
      else expect(WORLDS.map(({ name }) => name)).toContain(world);
    }
  });
});
