/**
 * Tests that the checks of `npm run api:check` reject a breaking change and accept an addition.
 * Each test changes a temporary copy of the .proto files or of the built declarations.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { lintProtobuf } from '../../../.ci/api/protobuf.mjs';
import { checkReports, updateReports } from '../../../.ci/api/sdk-reports.mjs';
import { installTools } from '../../../.ci/api/tools.mjs';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const TIMEOUT_MS = 180_000;
const ERRORS_PROTO = 'proto/rollcall/v1/errors.proto';
const LAST_FIELD = 'string reason = 7;';
const MAIN_ENTRY = 'dist/library/client/index.d.ts';
const IDS_EXPORT = "export { ids } from './recipes/id-generator.js';";

installTools();
// The module loads one of the tools.
const { checkRelease, recordRelease } = await import('../../../.ci/api/release.mjs');

/** Copies the inputs of the checks, and returns the root of the copy. */
function copyCheckout(): string {
  const copy = mkdtempSync(join(tmpdir(), 'rollcall-api-checks-'));
  onTestFinished(() => rmSync(copy, { recursive: true, force: true }));
  const api = ['buf.yaml', 'proto', 'dist/library', '.ci/api/baseline', '.ci/api/release'];
  for (const path of ['package.json', 'CHANGELOG.md', 'docs/reference', ...api])
    cpSync(join(ROOT, path), join(copy, path), { recursive: true });
  for (const path of ['node_modules', 'dist/protocols'])
    symlinkSync(join(ROOT, path), join(copy, path));
  return copy;
}

function edit(copy: string, path: string, before: string | RegExp, after: string): void {
  const text = readFileSync(join(copy, path), 'utf8');
  expect(text).toMatch(before);
  writeFileSync(join(copy, path), text.replace(before, after));
}

/** Adds a list item under `heading` in the changelog's section `section`. */
function addStep(copy: string, step: string, section = 'Unreleased', heading = 'Upgrade steps') {
  const changelog = readFileSync(join(copy, 'CHANGELOG.md'), 'utf8');
  const text = changelog.includes(`## ${section}\n\n### ${heading}\n`) ? `### ${heading}\n` : '';
  const title = text === '' ? `## ${section}\n` : `## ${section}\n\n${text}`;
  const added = `## ${section}\n\n### ${heading}\n\n- ${step}\n`;
  edit(copy, 'CHANGELOG.md', title, added);
}

const REPORT = '.ci/api/baseline/rollcall.api.md';
const CLI_PAGE = 'docs/reference/cli.md';

test.each([
  [
    'a renumbered field',
    ERRORS_PROTO,
    LAST_FIELD,
    'string reason = 99;',
    '`reason` of `ErrorDetail`',
  ],
  ['a removed method', REPORT, ' dropSuspects(', ' forgetSuspects(', '`Admin.dropSuspects`'],
  [
    'a new required argument',
    REPORT,
    'election(path: string',
    '$&, name: string',
    '`Client.election`',
  ],
  [
    'a new required option',
    REPORT,
    /interface SemaphoreOptions.*/,
    '$& readonly a: 1;',
    '`SemaphoreOptions`',
  ],
  [
    'a result that can be absent',
    REPORT,
    /(setVoters\(.*<string)>/,
    '$1 | undefined>',
    '`Admin.setVoters`',
  ],
  [
    'a new required field of an argument',
    REPORT,
    /interface CheckUpdate.*/,
    '$& readonly a: 1;',
    '`CheckUpdate`',
  ],
  [
    'a renamed metric of callers',
    'docs/reference/balancing.md',
    '| `rollcall_client_panic`',
    '| `rollcall_panic`',
    '`rollcall_client_panic`',
  ],
  ['a changed result', REPORT, /(setVoters\(.*)<string>/, '$1<void>', '`Admin.setVoters`'],
  ['a renamed command', CLI_PAGE, '## rollcall undrain', '## rollcall lift', '`rollcall undrain`'],
  [
    'a renamed option',
    CLI_PAGE,
    '| `--keep-old-data',
    '| `--keep',
    '`rollcall backup restore --keep-old-data`',
  ],
  [
    'a renamed metric',
    'docs/reference/metrics.md',
    '| `rollcall_raft_term`',
    '| `rollcall_term`',
    '`rollcall_raft_term`',
  ],
])('%s passes only with its upgrade step', async (_, path, before, after, name) => {
  const copy = copyCheckout();
  edit(copy, path, before, after);
  addStep(copy, `${name} has changed.`, '0.1.0');
  addStep(copy, 'Replace `rollcall` and `Other`.');
  expect(await checkRelease(copy)).toContain(name.split(' of ')[0]);
  addStep(copy, `${name} has changed.`);
  expect(await checkRelease(copy)).toBeUndefined();
});

test('a removed REST route fails', async () => {
  const copy = copyCheckout();
  edit(
    copy,
    '.ci/api/release/facts.tsv',
    'GET /services/{service}/explain',
    'GET /services/{service}/why',
  );
  expect(await checkRelease(copy)).toContain('GET /services/{service}/why: no longer a REST route');
});

test('additions pass, and may not change once they are released', async () => {
  const copy = copyCheckout();
  edit(copy, ERRORS_PROTO, LAST_FIELD, `${LAST_FIELD} string added = 98;`);
  edit(copy, REPORT, 'election(path: string', 'added(): void; $& | URL, name?: string');
  edit(copy, REPORT, /interface SemaphoreOptions.*/, '$& readonly a?: 1;');
  expect([lintProtobuf(copy), await checkRelease(copy)]).toEqual([undefined, undefined]);
  expect(await recordRelease(copy)).toBeUndefined();
  edit(copy, ERRORS_PROTO, 'added = 98', 'added = 99');
  edit(copy, REPORT, ' | URL, name', ', name');
  expect(await checkRelease(copy)).toMatch(/Client.election: .*URL.*field "98" with name "added"/s);
});

test('an enum with a meaningful zero fails the linter', () => {
  const copy = copyCheckout();
  edit(copy, ERRORS_PROTO, 'FAILURE_OUTCOME_UNSPECIFIED', 'FAILURE_OUTCOME_APPLIED');
  expect(lintProtobuf(copy)).toMatch(/"FAILURE_OUTCOME_APPLIED" should be suffixed/);
});

test(
  'a removed export fails, as do an undocumented export and a type that is used but not exported',
  () => {
    const copy = copyCheckout();
    const added = 'interface Hidden {}\nexport declare function added(): Hidden;';
    edit(copy, MAIN_ENTRY, IDS_EXPORT, `${added}\nexport {};`);
    const failure = checkReports(copy);
    expect(failure).toMatch(/^-export function ids\(/m);
    expect(failure).toContain('add a doc comment to `export function added(');
    expect(failure).toContain('The symbol "Hidden" needs to be exported');
  },
  TIMEOUT_MS,
);

test(
  'an added export passes once the reports are updated',
  () => {
    const copy = copyCheckout();
    edit(copy, MAIN_ENTRY, IDS_EXPORT, `${IDS_EXPORT}\n/** A new type. */\nexport type Added = 1;`);
    expect(updateReports(copy)).toBeUndefined();
    expect(readFileSync(join(copy, '.ci/api/baseline/rollcall.api.md'), 'utf8')).toContain('Added');
    expect(checkReports(copy)).toBeUndefined();
  },
  TIMEOUT_MS,
);
