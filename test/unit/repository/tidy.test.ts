/**
 * Enforces the repository's coding conventions. Each check is a function of source text; it runs on
 * the repository, and is itself tested on text that violates it.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { listFiles } from '../../../scripts/staleness.mjs';
import {
  checkImports,
  DIRECTORY_RULES,
  findImportCycles,
  findUnusedFiles,
} from '../../support/tidy/layers.js';
import { checkPurity } from '../../support/tidy/purity.js';
import {
  checkBannedWords,
  checkCommandQuoting,
  checkDocument,
  checkFileHeader,
  checkFileName,
  checkFileReferences,
  checkFileSize,
  checkFocusedTests,
  checkFunctionSizes,
  checkLiteralSpreads,
  checkStateComparisons,
} from '../../support/tidy/rules.js';
import { checkTierRules } from '../../support/tidy/tiers.js';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const CODE_FILE_PATTERN = /\.(tsx?|mjs|js)$/;
const ENTRY_POINTS = [
  'src/cli/main.ts',
  'src/cli/launcher/main.ts',
  'src/client/index.ts',
  'src/testing/index.ts',
  'src/client/integrations/nestjs/index.ts',
  'src/client/integrations/nestjs/nest.d.ts',
  'src/client/integrations/grpc/index.ts',
  'src/client/integrations/http/index.ts',
  'src/client/integrations/metrics/index.ts',
  'src/client/integrations/opentelemetry/index.ts',
  'src/cli/demo/web-server.ts',
  'src/ui/main.tsx',
];
/** The directories of a tier that test the repository and its tools instead of the product. */
const TOOLING_TEST_DIRS = ['repository', 'sim', 'bench', 'support'];
/** The directories of src that group subsystems, whose tests mirror the second level too. */
const GROUP_DIRS = ['common', 'server', 'protocols'];
const TOP_DOCUMENTS = [
  'README.md',
  'ARCHITECTURE.md',
  'CONTRIBUTING.md',
  'CHANGELOG.md',
  'cluster/README.md',
  'cluster/docker/README.md',
  'sdk/go/README.md',
  'sdk/python/README.md',
];

function readSources(dir: string): Map<string, string> {
  const paths: string[] = existsSync(join(ROOT, dir)) ? listFiles(dir) : [];
  const code = paths.filter((path) => CODE_FILE_PATTERN.test(path));
  return new Map(code.map((path) => [path, readFileSync(join(ROOT, path), 'utf8')]));
}

const src = new Map(
  [...readSources('src')].filter(([path]) => !path.startsWith('src/common/gen/')),
);
/**
 * Directories of standalone programs (scripts, examples, benchmarks). Their files follow the same
 * size and header rules as `src`.
 */
const PROGRAM_DIRS = [
  '.ci',
  'scripts',
  'docs/examples',
  'cluster/grafana',
  'test/bench',
  'test/tools',
];
const programs = new Map(PROGRAM_DIRS.flatMap((dir) => [...readSources(dir)]));
const tests = new Map([...readSources('test')].filter(([path]) => !programs.has(path)));
const srcAndPrograms = new Map([...src, ...programs]);
const allSources = new Map([...src, ...tests, ...programs]);

type Check = (path: string, source: string) => string[];
const runCheck = (files: ReadonlyMap<string, string>, check: Check) =>
  [...files].flatMap(([path, source]) => check(path, source));
const withoutChecker = (files: ReadonlyMap<string, string>) =>
  new Map([...files].filter(([path]) => !/^test\/(support|unit\/repository)\/tidy\b/.test(path)));

describe('the repository', () => {
  test.each([
    ['imports follow the rules for directories, adapters and pure code', checkImports, src],
    ['pure code and adapters use only the clocks and state that they are given', checkPurity, src],
    ['only the shared routing code checks whether an instance is UP', checkStateComparisons, src],
    ['every command in a message quotes its values for the shell', checkCommandQuoting, src],
    ['every source file starts with a header comment', checkFileHeader, srcAndPrograms],
    ['no function is too long', checkFunctionSizes, srcAndPrograms],
    ['no file is too long', checkFileSize, allSources],
    ['no file has a vague name', checkFileName, allSources],
    ['no array or object literal is spread', checkLiteralSpreads, allSources],
    ['the code contains no banned words', checkBannedWords, withoutChecker(allSources)],
    ['no test is focused or disabled', checkFocusedTests, tests],
    ['every test follows the rules of a tier', checkTierRules, withoutChecker(readSources('test'))],
  ])('%s', (_, check, files) => {
    expect(runCheck(files, check)).toEqual([]);
  });

  test('the sources have no import cycles, including type-only imports', () => {
    expect(findImportCycles(src)).toEqual([]);
  });

  test('src has nine directories', () => {
    const names = new Set(listFiles('src').map((path: string) => path.split('/')[1]));
    expect([...names].sort()).toEqual(Object.keys(DIRECTORY_RULES).sort());
    expect(names.size).toBe(9);
  });

  test.each(['unit', 'protocol', 'integration'])(
    'test/%s mirrors the directories of src',
    (tier) => {
      const mirrored = listFiles(`test/${tier}`)
        .map((path: string) => path.split('/').slice(2, -1))
        .filter(([top]: string[]) => top !== undefined && !TOOLING_TEST_DIRS.includes(top))
        .map((names: string[]) => names.slice(0, GROUP_DIRS.includes(names[0]!) ? 2 : 1).join('/'))
        .filter((directory: string) => !directory.endsWith('__snapshots__'));
      const unknown = [...new Set(mirrored)].filter(
        (name) => !existsSync(join(ROOT, `src/${name}`)),
      );
      expect(unknown).toEqual([]);
    },
  );

  test('every file is reachable from an entry point or a test', () => {
    expect(findUnusedFiles(src, ENTRY_POINTS)).toEqual([]);
    const testFiles = [...tests.keys()].filter((path) => path.endsWith('.test.ts'));
    const spawnedPrograms = [...tests.keys()].filter(
      (path) =>
        path.startsWith('test/support/programs/') || path === 'test/support/runner/tier-setup.ts',
    );
    expect(findUnusedFiles(tests, [...testFiles, ...spawnedPrograms])).toEqual([]);
  });

  test('every script started through import.meta.url is in the same directory as its caller, so that the path also works in the bundle', () => {
    const references = [...src].flatMap(([path, text]) =>
      [...text.matchAll(/new URL\('([^']+\.js)', import\.meta\.url\)/g)].map(
        ([, name]) => `${path} starts ${name}`,
      ),
    );
    expect(references.length).toBeGreaterThan(0);
    expect(references.filter((reference) => !/ starts \.\/[\w-]+\.js$/.test(reference))).toEqual(
      [],
    );
  });

  test('every document has a title and no broken links', () => {
    const documents = [...TOP_DOCUMENTS, ...listFiles('docs')].filter((p) => p.endsWith('.md'));
    const violations = documents.flatMap((path) =>
      checkDocument(path, readFileSync(join(ROOT, path), 'utf8'), (target) =>
        existsSync(join(ROOT, target)),
      ),
    );
    expect(violations).toEqual([]);
  });
});

test('every file named in ARCHITECTURE.md or in a comment exists', () => {
  const paths = [...allSources.keys(), ...listFiles('src/common/gen')].map((path) => `/${path}`);
  const exists = (name: string): boolean => paths.some((path) => path.endsWith(`/${name}`));
  const architectureDoc = readFileSync(join(ROOT, 'ARCHITECTURE.md'), 'utf8');
  const texts = new Map([...src, ...programs, ['ARCHITECTURE.md', architectureDoc]]);
  expect(runCheck(texts, (path, text) => checkFileReferences(path, text, exists))).toEqual([]);
});

describe('the convention checks', () => {
  test.each([
    ['common/format/a.ts', "import type { z } from '../../client/index.js';"],
    ['common/rpc/a.ts', "import { z } from 'level';"],
    ['client/a.ts', "type Z = import('../server/member/member.js').Z;"],
    ['client/a.ts', "import 'level';"],
    ['ui/a.ts', "export { z } from '../client/index.js';"],
    ['ui/a.ts', "import { z } from 'node:fs';"],
    ['server/member/a.ts', "await import('../../protocols/grpc/server.js');"],
    ['agent/a.ts', "export * from '../server/raft/node.js';"],
    ['testing/a.ts', "import { z } from '../agent/agent.js';"],
    ['cli/a.ts', "import { z } from '../ui/main.js';"],
    ['protocols/http/a.ts', "import { type Z } from '../../server/member/member-api.js';"],
    ['protocols/http/a.ts', "import type { Z } from '../../server/member/member.js';"],
    ['protocols/http/a.ts', "import type { Z } from '../grpc/server.js';"],
    ['protocols/new/routes/a.ts', "import { z } from '../../consul/server.js';"],
    ['protocols/http-common/a.ts', "import { z } from '../http/server.js';"],
    ['server/raft/a.ts', "import { z } from 'node:fs';"],
    ['server/state/a.ts', "import { z } from '../storage/wal.js';"],
    ['common/lib/a.ts', "import { z } from './time/system-clock.js';"],
  ])('the import check rejects this import in %s: %s', (path, source) => {
    expect(checkImports(`src/${path}`, source)).toHaveLength(1);
  });

  test.each([
    ['protocols/http/a.ts', "import type { Z } from '../../server/member/member-api.js';"],
    ['protocols/http/a.ts', "import { z } from '../http-common/limits.js';"],
    ['protocols/a.ts', "import { z } from './grpc/server.js';"],
    ['server/raft/a.ts', "import { z } from '../../common/lib/collections/queue.js';"],
    ['client/a.ts', "import { z } from 'node:fs/promises';"],
    ['client/balancers/a.ts', "import type { Z } from '../api/catalog.js';"],
  ])('the import check allows this import in %s: %s', (path, source) => {
    expect(checkImports(`src/${path}`, source)).toEqual([]);
  });

  test('the cycle check finds indirect and type-only import cycles', () => {
    const files = new Map([
      ['a.ts', "import './b.js';\nimport './d.js';"],
      ['b.ts', "import type { C } from './c/c.js';"],
      ['c/c.ts', "import '../d.js';\ntype A = import('../a.js').A;"],
      ['d.ts', ''],
    ]);
    expect(findImportCycles(files)).toEqual(['a.ts > b.ts > c/c.ts > a.ts']);
    files.set('c/c.ts', "import '../d.js';");
    expect(findImportCycles(files)).toEqual([]);
  });

  test.each([
    'async function f() {}',
    'setTimeout(f)',
    'Date.now()',
    'Math.random()',
    'process.exit()',
    'a.localeCompare(b)',
    `\`\${Date()}\``,
  ])('the purity check rejects %s in pure code only', (source) => {
    expect(checkPurity('src/server/state/a.ts', source)).toHaveLength(1);
    expect(checkPurity('src/common/lib/a.ts', source)).toHaveLength(1);
    expect(checkPurity('src/common/lib/time/a.ts', source)).toEqual([]);
    expect(checkPurity('src/server/member/a.ts', source)).toEqual([]);
  });

  const lines = (count: number, line = 'a();') => `${line}\n`.repeat(count);
  const comments = lines(250, '// a\n/**\n * b\n */');

  test.each([
    [checkPurity, 'src/server/state/a.ts', 'const cache = new WeakMap();'],
    [checkPurity, 'src/protocols/a.ts', "import { systemTime } from './system-clock.js';"],
    [checkPurity, 'src/protocols/a.ts', 'Date.now()'],
    [checkPurity, 'src/protocols/a.ts', 'performance.now()'],
    [checkStateComparisons, 'src/protocols/a.ts', "state === 'UP'"],
    [checkCommandQuoting, 'a.ts', `\`rollcall why \${service}\``],
    [checkFileSize, 'a.ts', lines(801, '')],
    [checkFileSize, 'a.ts', `a(\`\n${comments}\`);\n`],
    [checkFunctionSizes, 'a.ts', `function f(\na,\n) {\n${lines(67, 'a(); // b')}}`],
    [checkFunctionSizes, 'a.ts', `class A { async run<T>() {\n${lines(69)}} }`],
    [checkFunctionSizes, 'a.tsx', `const f = () => <p>\n${lines(69)}</p>;`],
    [checkBannedWords, 'a.ts', 'const znodeId = 1;'],
    [checkBannedWords, 'a.ts', '// TODO: later'],
    [checkBannedWords, 'a.ts', "open('/home/me/data')"],
    [checkLiteralSpreads, 'a.ts', 'f({ ...{ a, b: [c] }, d });'],
    [checkLiteralSpreads, 'a.ts', "f(...['a', ']']);"],
    [checkLiteralSpreads, 'a.ts', 'f(...([a, b] as const));'],
    [checkFileName, 'src/utils.ts', ''],
    [checkFileHeader, 'a.ts', "import 'b';"],
    [checkFocusedTests, 'a.test.ts', "test.only('a')"],
    [checkFocusedTests, 'a.test.ts', "describe.concurrent.skip('a')"],
    [checkTierRules, 'test/e2e/a.test.ts', 'context.skip()'],
  ])('%o rejects violation %$ in %s', (check, path, source) => {
    expect(check(path, source)).toHaveLength(1);
  });

  test.each([
    [checkPurity, 'src/server/raft/a.ts', "a('…😀', 'Date', /Date/, `Date`); // Date"],
    [checkFileSize, 'a.ts', comments + lines(800)],
    [checkFunctionSizes, 'a.ts', `function f() {\n${comments}${lines(68)}}`],
    [checkFunctionSizes, 'a.ts', `if (a) {\n${lines(80)}}`],
    [checkBannedWords, 'a.ts', 'const mastery = 1; // a master'],
    [checkLiteralSpreads, 'a.ts', 'f(...[a, b].map(g), ...(c ? [d] : []));'],
    [checkFileHeader, 'a.ts', '#!/usr/bin/env node\n/** Owns a. */'],
    [checkFocusedTests, 'a.test.ts', "context.skip('no python here')"],
  ])('%o accepts example %$ in %s', (check, path, source) => {
    expect(check(path, source)).toEqual([]);
  });

  test.each([
    'await sleep(10);',
    'await new Promise((resolve) => setTimeout(resolve, 10));',
    'expect(performance.now() - startedMs).toBeLessThan(10);',
    'expect(Date.now() - startedMs).toBeLessThan(10);',
    'const seed = Math.random();',
    'test(f, { timeout: 5_000 });',
    'test(() => {\n}, 5_000);',
  ])(
    'the test tier check rejects %j in test/protocol and allows it in test/integration',
    (source) => {
      expect(checkTierRules('test/protocol/a.test.ts', source)).toHaveLength(1);
      expect(checkTierRules('test/integration/a.test.ts', source)).toEqual([]);
    },
  );

  test.each([
    "import { connect } from '../../../src/client/index.js';",
    "import { type TestCluster, startTestCluster } from '../../../src/testing/index.js';",
  ])('the tier check rejects the production deadline of %s', (source) => {
    for (const path of ['test/protocol/a.test.ts', 'test/e2e/a.test.ts', 'test/support/a.ts'])
      expect(checkTierRules(path, source)).toHaveLength(1);
  });

  test('the tier check rejects a test file outside the tiers, but not a helper file', () => {
    expect(checkTierRules('test/support/a.test.ts', '')).toHaveLength(1);
    expect(checkTierRules('test/a.test.ts', '')).toHaveLength(1);
    expect(checkTierRules('test/support/a.ts', 'await sleep(10);')).toEqual([]);
  });

  test('the dead-file check finds unreachable files, even if they import each other', () => {
    const files = new Map([
      ['src/main.ts', "import { a } from './a.js';"],
      ['src/a.ts', ''],
      ['src/b.ts', "import { c } from './c.js';"],
      ['src/c.ts', "import { b } from './b.js';"],
    ]);
    expect(findUnusedFiles(files, ['src/main.ts'])).toEqual(['src/b.ts', 'src/c.ts']);
  });

  test('the file reference check reports a file that a document names but that does not exist', () => {
    const exists = (name: string) => 'src/common/catalog/service-view.ts'.endsWith(name);
    expect(
      checkFileReferences('a.md', '`catalog/service-view.ts` `view.ts` `gone.ts`', exists),
    ).toEqual(['a.md: names gone.ts, which is not there']);
  });

  test('the document check reports a missing title and a broken link', () => {
    const exists = (path: string) => path === 'docs/b.md';
    expect(checkDocument('docs/a.md', 'text', exists)).toHaveLength(1);
    expect(checkDocument('docs/a.md', '# A\n[b](b.md#part) [c](https://c)', exists)).toEqual([]);
    expect(checkDocument('docs/a.md', '# A\n[d](../d.md)', exists)).toHaveLength(1);
  });
});
