/**
 * Enforces the repository's coding conventions. Each check is a function of source text; it runs on
 * the repository, and is itself tested on text that violates it.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { listFiles } from '../../../scripts/staleness.mjs';
import { findImportCycles } from '../../support/tidy/cycles.js';
import {
  checkClockUsage,
  checkImports,
  checkModuleState,
  checkPurity,
  checkStateComparisons,
  LAYERS,
} from '../../support/tidy/layers.js';
import {
  checkBannedWords,
  checkCommandQuoting,
  checkDocument,
  checkFileHeader,
  checkFileName,
  checkFileReferences,
  checkFocusedTests,
  checkSizes,
  findUnusedFiles,
  literalSpreadProblems,
} from '../../support/tidy/rules.js';
import { findFunctions, findImports, stripCommentsAndStrings } from '../../support/tidy/source.js';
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
const allSources = new Map([...src, ...tests, ...programs]);

type Check = (path: string, source: string) => string[];
const runCheck = (files: ReadonlyMap<string, string>, check: Check) =>
  [...files].flatMap(([path, source]) => check(path, source));
const relativeToSrc =
  (check: Check): Check =>
  (path, source) =>
    check(path.slice('src/'.length), source);

describe('the repository', () => {
  test('imports follow the layer order, in one direction only', () => {
    expect(runCheck(src, relativeToSrc(checkImports))).toEqual([]);
  });

  test('the sources have no import cycles, including type-only imports', () => {
    expect(findImportCycles(src)).toEqual([]);
  });

  test('pure layers use no timers, clocks, randomness or async code', () => {
    expect(runCheck(src, relativeToSrc(checkPurity))).toEqual([]);
  });

  test('only the shared routing code checks whether an instance is UP', () => {
    expect(runCheck(src, relativeToSrc(checkStateComparisons))).toEqual([]);
    expect(checkStateComparisons('protocols/dns/zone.ts', "state === 'UP'")).toHaveLength(1);
  });

  test('the state machine has no module-level mutable state', () => {
    expect(runCheck(src, relativeToSrc(checkModuleState))).toEqual([]);
    expect(checkModuleState('server/state/acl.ts', 'const cache = new WeakMap();')).toHaveLength(1);
  });

  test('protocol adapters do not use the system clock', () => {
    expect(runCheck(src, relativeToSrc(checkClockUsage))).toEqual([]);
  });

  test('files and functions stay within the size limits', () => {
    expect(runCheck(new Map([...src, ...programs]), checkSizes)).toEqual([]);
    const oversized = runCheck(tests, checkSizes).filter((violation) =>
      violation.includes('allowed'),
    );
    expect(oversized).toEqual([]);
  });

  test('the code contains no banned words', () => {
    const checkedSources = new Map(
      [...allSources].filter(([path]) => !path.startsWith('test/support/tidy/')),
    );
    checkedSources.delete('test/unit/repository/tidy.test.ts');
    expect(runCheck(checkedSources, checkBannedWords)).toEqual([]);
  });

  test('every command in a message quotes its values for the shell', () => {
    expect(runCheck(src, checkCommandQuoting)).toEqual([]);
    expect(checkCommandQuoting('a.ts', `\`rollcall why \${service}\``)).toHaveLength(1);
  });

  test('no file has a vague name', () => {
    expect([...allSources.keys()].flatMap(checkFileName)).toEqual([]);
  });

  test('every source file starts with a header comment', () => {
    expect(runCheck(new Map([...src, ...programs]), checkFileHeader)).toEqual([]);
  });

  test('no test is focused with .only or disabled with .skip', () => {
    expect(runCheck(tests, checkFocusedTests)).toEqual([]);
  });

  test('every test file is in a test tier directory, and the tiers that npm test runs use no real clocks or timers', () => {
    const checked = new Map(
      [...readSources('test')].filter(([path]) => path !== 'test/unit/repository/tidy.test.ts'),
    );
    expect(runCheck(checked, checkTierRules)).toEqual([]);
  });

  test('no source file applies spread syntax directly to an array or object literal', () => {
    expect(runCheck(allSources, literalSpreadProblems)).toEqual([]);
  });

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
  test('the source scanner blanks out comments, strings, templates and regular expressions', () => {
    const source = `a('Date'); // Date\n/* Date\n */ b(/[/]'Date/.test(\`\${\`Date\`} Date\`)); c`;
    const code = stripCommentsAndStrings(source);
    expect(code).not.toContain('Date');
    expect(code).toHaveLength(source.length);
    expect(code.split('\n')[2]).toMatch(/b\(.*\.test\(.*\)\); c$/);
    expect(stripCommentsAndStrings('const half = a / b; const c = d / e;')).toContain(
      'a / b; const c = d / e',
    );
  });

  test('the source scanner treats JSX elements, and the text after them, as code', () => {
    const source = `<A b={c} /> ; <b>{Date}</b> ; d('Date') ; <A b={c} />`;
    const code = stripCommentsAndStrings(source);
    expect(code).toContain('<b>{Date}</b> ; d(      ) ; <A');
  });

  test('the import scanner finds static, dynamic, type-only and re-export forms', () => {
    const source = [
      "import type { A } from './a.js';",
      "import './b.js';",
      "import {\n  c,\n} from './c.js';",
      "export * from './d.js';",
      "const e = await import('./e.js');",
      "export { f } from './f.js';",
    ].join('\n');
    const names = findImports(source).map(({ specifier }) => specifier);
    expect(names.sort().join()).toBe('./a.js,./b.js,./c.js,./d.js,./e.js,./f.js');
    expect(findImports(source)[0]!.typeOnly).toBe(true);
  });

  test.each([
    ['server/state/apply.ts', "import { z } from '../raft/node.js';"],
    ['common/model/id-types.ts', "import { z } from '../codec/instance.js';"],
    ['common/lib/backoff.ts', "import { z } from '../model/limits.js';"],
    ['common/lib/backoff.ts', "import { z } from './time/system-clock.js';"],
    ['common/lib/fs/directories.ts', "import { z } from '../../model/errors.js';"],
    ['server/state/apply.ts', "import { z } from '../../common/lib/fs/directories.js';"],
    ['server/raft/node.ts', "import { z } from '../../common/lib/time/timeout.js';"],
    ['common/model/id-types.ts', "import { z } from '../admission/fair-share.js';"],
    ['server/raft/node.ts', "import fs from 'node:fs';"],
    ['server/member/member.ts', "import { z } from '../../protocols/grpc/server.js';"],
    ['server/member/member.ts', "import { z } from '../../client/index.js';"],
    ['server/member/watches/watch-types.ts', "import type { z } from '../clients/connection.js';"],
    ['server/member/leader/leader-duties.ts', "import type { z } from '../replica/replica.js';"],
    ['protocols/dns/handler.ts', "import { z } from '../consul/json-entries.js';"],
    ['common/format/units.ts', "import type { z } from '../../client/index.js';"],
    ['protocols/http/server.ts', "import { z } from '../grpc/server.js';"],
    ['protocols/without-a-line/server.ts', "import { z } from '../grpc/server.js';"],
    ['protocols/http/server.ts', "import { z } from '../../server/member/metrics/metrics.js';"],
    ['protocols/http/server.ts', "import type { z } from '../../server/member/core.js';"],
    ['client/index.ts', "import type { z } from '../server/member/service.js';"],
    ['client/index.ts', "import { Level } from 'level';"],
    ['cli/commands/status/command.ts', "import { z } from '../../../server/member/main.js';"],
    ['client/balancers/p2c.ts', "import { z } from '../core/session.js';"],
    ['loose.ts', "import { z } from './common/model/ids.js';"],
  ])('the import layering check rejects this import in %s: %s', (path, source) => {
    expect(checkImports(path, source)).not.toEqual([]);
  });

  test.each([
    [
      'protocols/http/server.ts',
      "import type { z } from '../../server/member/metrics/metrics.js';",
    ],
    ['protocols/http/server.ts', "import { serve } from '@hono/node-server';"],
    ['server/raft/node.ts', "import { z } from '../../common/lib/collections/queue.js';"],
    ['server/storage/log.ts', "import { open } from 'node:fs/promises';"],
    ['client/balancers/p2c.ts', "import { z } from './balancer.js';"],
  ])('the import layering check allows this import in %s: %s', (path, source) => {
    expect(checkImports(path, source)).toEqual([]);
  });

  test('the cycle check finds indirect and type-only import cycles', () => {
    const files = new Map([
      ['src/a.ts', "import { b } from './b.js';"],
      ['src/b.ts', "import type { C } from './c/c.js';"],
      ['src/c/c.ts', "import type { A } from '../a.js';\nimport { d } from '../d.js';"],
      ['src/d.ts', "import { e } from './e.js';"],
      ['src/e.ts', ''],
    ]);
    expect(findImportCycles(files)).toEqual(['import each other: src/a.ts, src/b.ts, src/c/c.ts']);
    files.set('src/c/c.ts', "import { d } from '../d.js';");
    expect(findImportCycles(files)).toEqual([]);
  });

  test('src has eight directories', () => {
    const names = new Set(listFiles('src').map((path: string) => path.split('/')[1]));
    expect([...names].sort().join(' ')).toBe('agent cli client common protocols server testing ui');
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

  test('every layer in the layer table has a directory', () => {
    const paths: string[] = listFiles('src').map((path: string) => path.slice('src/'.length));
    const missing = Object.keys(LAYERS).filter(
      (name) => !paths.some((path) => path.startsWith(`${name}/`)),
    );
    expect(missing).toEqual([]);
  });

  test.each([
    'async function f() {}',
    'setTimeout(f)',
    'Date.now()',
    'Math.random()',
    'process.exit()',
  ])(
    'the purity check rejects %s in a source directory that must be free of I/O, clocks and randomness',
    (source) => {
      expect(checkPurity('server/state/apply.ts', source)).toHaveLength(1);
      expect(checkPurity('common/lib/collections/queue.ts', source)).toHaveLength(1);
      expect(checkPurity('common/lib/time/timeout.ts', source)).toEqual([]);
      expect(checkPurity('server/member/member.ts', source)).toEqual([]);
      expect(checkPurity('server/state/apply.ts', `// ${source}`)).toEqual([]);
    },
  );

  test.each([
    "import { systemTime } from '../lib/time/system-clock.js';",
    'Date.now()',
    'performance.now()',
  ])('the clock check rejects %s in a protocol adapter', (source) => {
    expect(checkClockUsage('protocols/environment.ts', source)).toHaveLength(1);
    expect(checkClockUsage('server/member/main.ts', source)).toEqual([]);
  });

  test('the size check measures function length by indentation', () => {
    const body = '    work();\n'.repeat(80);
    const method = `class A {\n  async run<T>(a: T): Promise<void> {\n${body}  }\n}\n`;
    expect(findFunctions(method).map(({ line, length }) => [line, length])).toEqual([[2, 82]]);
    expect(checkSizes('a.ts', method)).toHaveLength(1);
    const multilineSignature = `function f(\n  a: number,\n): void {\n${body}}\n`;
    expect(checkSizes('a.ts', multilineSignature)).toHaveLength(1);
    expect(checkSizes('a.ts', `const f = (a) => {\n${body}};\n`)).toHaveLength(1);
    expect(checkSizes('a.ts', `if (a) {\n${body}}\n`)).toEqual([]);
    expect(checkSizes('a.ts', 'a();\n'.repeat(801))).toHaveLength(1);
  });

  test('size limits ignore comment lines, and count blank lines and text in templates', () => {
    const wrap = (body: string) => `function f() {\n${body}}\n`;
    const comments = '  // a\n  /**\n   * b\n   */\n'.repeat(250);
    expect(checkSizes('a.ts', wrap(comments + '  a();\n'.repeat(68)))).toEqual([]);
    expect(checkSizes('a.ts', wrap(comments + '  a(); // b\n'.repeat(69)))).toHaveLength(1);
    expect(checkSizes('a.ts', comments + '\n'.repeat(800))).toEqual([]);
    expect(checkSizes('a.ts', '\n'.repeat(801))).toHaveLength(1);
    expect(checkSizes('a.ts', `a(\`\n${comments}\`);\n`)).toHaveLength(1);
  });

  test('the banned-word check suggests a replacement and ignores parts of other words', () => {
    expect(checkBannedWords('a.ts', 'const znodeId = 1;')[0]).toContain('use node');
    expect(checkBannedWords('a.ts', 'const mastery = 1; // a master')).toEqual([]);
    expect(checkBannedWords('a.ts', '// TODO: later')).toHaveLength(1);
    expect(checkBannedWords('a.ts', "open('/home/me/data')")).toHaveLength(1);
    expect(checkBannedWords('src/a.ts', 'console.log(1)')).toHaveLength(1);
  });

  test('a spread of a literal is rejected, and a spread of a computed value is allowed', () => {
    expect(literalSpreadProblems('a.ts', 'f({ ...{ a, b: [c] }, d });')).toHaveLength(1);
    expect(literalSpreadProblems('a.ts', "f(\n...['a', ']']\n);")[0]).toContain('a.ts:2');
    expect(literalSpreadProblems('a.ts', 'f(...([a, b] as const));')).toHaveLength(1);
    expect(literalSpreadProblems('a.ts', 'f(...[a, b].map(g), ...(c ? [d] : []));')).toEqual([]);
  });

  test('the checks detect vague file names and missing header comments', () => {
    expect(checkFileName('src/server/state/utils.ts')).toHaveLength(1);
    expect(checkFileName('src/server/state/apply.ts')).toEqual([]);
    expect(checkFileHeader('a.ts', "import 'b';")).toHaveLength(1);
    expect(checkFileHeader('a.ts', '#!/usr/bin/env node\n/** Owns a. */')).toEqual([]);
  });

  test.each([
    'await sleep(10);',
    'await new Promise((resolve) => setTimeout(resolve, 10));',
    'expect(performance.now() - startedMs).toBeLessThan(10);',
    'expect(Date.now() - startedMs).toBeLessThan(10);',
    'const seed = Math.random();',
    '}, 5_000);',
  ])(
    'the test tier check rejects %s in test/protocol and allows it in test/integration',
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

  test('the focus check flags .only and .skip, but allows a run-time skip with a reason', () => {
    expect(checkFocusedTests('a.test.ts', "test.only('a')")).toHaveLength(1);
    expect(checkFocusedTests('a.test.ts', "describe.concurrent.skip('a')")).toHaveLength(1);
    expect(checkFocusedTests('a.test.ts', "context.skip('no python here')")).toEqual([]);
  });

  test('the dead-file check finds unreachable files, even if they import each other', () => {
    const files = new Map([
      ['src/main.ts', "import { a } from './a.js';"],
      ['src/a.ts', ''],
      ['src/b.ts', "import { c } from './c.js';"],
      ['src/c.ts', "import { b } from './b.js';"],
    ]);
    expect(findUnusedFiles(files, ['src/main.ts'])).toEqual([
      'src/b.ts: unused',
      'src/c.ts: unused',
    ]);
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
