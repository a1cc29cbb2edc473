/** Checks that reference documents list exactly the items that the code defines. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { readIndex } from '../../../scripts/docs-index.mjs';
import { listFiles, listUiDocuments } from '../../../scripts/staleness.mjs';
import { ERROR_CODES, isRetryable } from '../../../src/common/model/errors.js';
import { readRows } from '../../tools/test-tables.mjs';

const read = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');
const parseTableRows = (text: string) => [...text.matchAll(/^\| (\w+) \|(.*)\|$/gm)];

test('docs/reference/errors.md lists every code, with whether it is retryable', () => {
  const documentedRows = parseTableRows(read('docs/reference/errors.md')).filter(
    ([, code]) => code !== 'Code',
  );
  expect(documentedRows.map(([, code]) => code).sort()).toEqual([...ERROR_CODES].sort());
  for (const [, code, rest] of documentedRows) {
    const errorCode = ERROR_CODES.find((name) => name === code)!;
    expect([code, rest!.includes('| yes ')]).toEqual([code, isRetryable(errorCode)]);
  }
});

test('docs/internals/build-rules.md has the 28 rules, in order', () => {
  const [section] = read('docs/internals/build-rules.md').split('\n## ');
  const rules = parseTableRows(section!).map(([, code]) => code);
  const expectedRules = Array.from({ length: 28 }, (_, i) => `R${i + 1}`);
  expect(rules.filter((code) => code !== 'Rule')).toEqual(expectedRules);
});

test.each(['guarantees.md', 'faults.md'])(
  'the tool that runs docs/internals/%s finds every code once, with its tests',
  (name) => {
    const rows = readRows(name);
    const codes = read(`docs/internals/${name}`).match(/(?<=^- \*\*)[A-Z]+\d+/gm);
    expect(rows.map(({ code }) => code)).toEqual([...new Set(codes)]);
    expect(rows.filter(({ files }) => files.length === 0)).toEqual([]);
  },
);

test('docs/README.md lists every page on the design and the internals', () => {
  const files = readIndex().flatMap(({ pages }) => pages.map(({ file }) => file));
  expect(files).toEqual(
    expect.arrayContaining([...listFiles('docs/design'), ...listFiles('docs/internals')]),
  );
});

test('every .mjs file that a package.json script runs exists', () => {
  const { scripts } = JSON.parse(read('package.json')) as { scripts: Record<string, string> };
  const files = Object.values(scripts).flatMap((line) => line.match(/[\w./-]+\.mjs/g) ?? []);
  const missing = files.filter((file) => !existsSync(new URL(`../../../${file}`, import.meta.url)));
  expect(missing).toEqual([]);
});

test('docs/README.md, from which the site and the web UI take their navigation, lists each page once', () => {
  const files = readIndex().flatMap(({ pages }) => pages.map(({ file }) => file));
  expect(listUiDocuments().filter((file: string) => !files.includes(file))).toEqual([]);
  expect(files).toEqual([...new Set(files)]);
});

test('no page has a calendar date', () => {
  const files = [
    ...readdirSync(new URL('../../../', import.meta.url)),
    ...['cluster', 'docs', 'scripts'].flatMap((dir) => listFiles(dir)),
  ];
  const pages = files.filter((file) => file.endsWith('.md') && !file.includes('node_modules/'));
  expect(pages.filter((page) => /\b20\d\d-\d\d-\d\d\b/.test(read(page)))).toEqual([]);
});

test('the Python SDK has the version of package.json', () => {
  const { version } = JSON.parse(read('package.json'));
  expect(read('sdk/python/pyproject.toml')).toContain(`\nversion = "${version}"\n`);
});

test('package.json denies the install script of every dependency that has one', () => {
  const { packages } = JSON.parse(read('package-lock.json'));
  const names = Object.keys(packages)
    .filter((path) => packages[path].hasInstallScript && path !== '')
    .map((path) => path.split('node_modules/').at(-1)!);
  const { allowScripts } = JSON.parse(read('package.json'));
  expect(names.filter((name) => allowScripts[name] !== false)).toEqual([]);
});
