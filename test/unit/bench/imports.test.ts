/**
 * Tests that every name that a script imports from the built code exists. Unlike the type check of
 * the scripts, it loads the modules, and also covers docs/examples.
 */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { listFiles } from '../../../scripts/staleness.mjs';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const IMPORT = /import \{([^}]+)\} from '([^']*\/dist\/[^']+)'/g;

test('scripts import only what the built code exports', async () => {
  const files: string[] = ['scripts', 'docs/examples', 'test/bench', 'test/tools'].flatMap(
    listFiles,
  );
  const scripts = files.filter((path) => path.endsWith('.mjs'));
  const imports = scripts.flatMap((script) =>
    [...readFileSync(join(ROOT, script), 'utf8').matchAll(IMPORT)].map(([, names, path]) => {
      const importedNames = names!.split(',').map((name) => name.trim().split(' ')[0]!);
      return { script, file: join(ROOT, dirname(script), path!), importedNames };
    }),
  );
  expect(imports.length).toBeGreaterThan(10);
  const failures: string[] = [];
  for (const { script, file, importedNames } of imports) {
    const exported: object = await import(file).catch(() => ({}));
    const missing = importedNames.filter((name) => name !== '' && !(name in exported));
    if (missing.length > 0) failures.push(`${script}: ${missing.join(', ')}`);
  }
  expect(failures).toEqual([]);
});
