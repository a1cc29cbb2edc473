/**
 * The API Extractor reports of the built declarations, one for each entry point in package.json.
 * Each exported function takes the root of a checkout, and returns a description of what failed, or
 * undefined.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createTwoFilesPatch } from 'diff';
import { PROTOS } from '../../dist/common/gen/protos.js';
import { requireTool } from './tools.mjs';

export const BASELINE_DIR = '.ci/api/baseline';
const REPORT_SUFFIX = '.api.md';

export function checkReports(root) {
  const { reports, errors } = extractReports(root);
  const committed = readReports(join(root, BASELINE_DIR));
  for (const name of new Set([...committed.keys(), ...reports.keys()])) {
    const [before, after] = [committed.get(name) ?? '', reports.get(name) ?? ''];
    if (before === after) continue;
    const patch = createTwoFilesPatch(`${BASELINE_DIR}/${name}`, 'this build', before, after);
    errors.push(
      `${patch}The SDK's types have changed. If that is intended, run \`npm run api:update\`.`,
    );
  }
  return errors.join('\n') || undefined;
}

export function updateReports(root) {
  const { reports, errors } = extractReports(root);
  if (errors.length > 0) return errors.join('\n');
  const dir = join(root, BASELINE_DIR);
  for (const name of readReports(dir).keys()) rmSync(join(dir, name));
  for (const [name, text] of reports) writeFileSync(join(dir, name), text);
  return undefined;
}

/** Returns the text of each report in a directory, by file name. */
export function readReports(dir) {
  const names = readdirSync(dir).filter((name) => name.endsWith(REPORT_SUFFIX));
  return new Map(names.map((name) => [name, readFileSync(join(dir, name), 'utf8')]));
}

function extractReports(root) {
  const { CompilerState, Extractor, ExtractorConfig } = requireTool('@microsoft/api-extractor');
  const { name, exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const entries = Object.entries(exports)
    .filter(([, { types }]) => types !== undefined)
    .map(([path, { types }]) => ({
      name: `${name}${path.slice(1).replaceAll('/', '-')}`,
      file: join(root, types),
      isMain: path === '.',
    }));
  const outDir = mkdtempSync(join(tmpdir(), 'rollcall-api-'));
  try {
    const messages = [];
    let compilerState;
    for (const entry of entries) {
      const config = ExtractorConfig.prepare({
        configObject: toExtractorConfig(entry, { root, outDir, entries }),
        packageJsonFullPath: join(root, 'package.json'),
      });
      // All entry points share one program, because compiling takes most of the time.
      compilerState ??= CompilerState.create(config);
      const messageCallback = (message) => {
        message.handled = true;
        if (message.logLevel === 'error') messages.push(message);
      };
      Extractor.invoke(config, { compilerState, localBuild: true, messageCallback });
    }
    const reports = readReports(outDir);
    const mainExports = listExports(reports.get(`${name}${REPORT_SUFFIX}`));
    const errors = messages
      .filter((message) => !isAllowedOmission(message, mainExports))
      .map((message) => message.formatMessageWithLocation(root));
    return { reports, errors: [...errors, ...listUndocumented(reports)] };
  } finally {
    rmSync(outDir, { recursive: true, force: true });
  }
}

function toExtractorConfig({ name, file, isMain }, { root, outDir, entries }) {
  const compilerOptions = { module: 'nodenext', types: ['node'], strict: true };
  const [error, none] = [{ logLevel: 'error' }, { logLevel: 'none' }];
  return {
    projectFolder: root,
    mainEntryPointFilePath: file,
    newlineKind: 'lf',
    compiler: { overrideTsconfig: { compilerOptions, files: entries.map(({ file }) => file) } },
    apiReport: {
      enabled: true,
      reportFileName: name,
      reportFolder: outDir,
      reportTempFolder: join(outDir, 'temp'),
      // In the other reports, this would repeat most of the main one.
      includeForgottenExports: isMain,
    },
    messages: {
      compilerMessageReporting: { default: error },
      extractorMessageReporting: {
        default: error,
        'ae-missing-release-tag': none,
        'ae-undocumented': none,
      },
      tsdocMessageReporting: { default: none },
    },
  };
}

function listExports(report) {
  const declarations = report.matchAll(/^export (?:\w+|\{ \w+ as) (\w+)/gm);
  return new Set([...declarations].map(([, name]) => name));
}

/** The helpers with which `Revision` and `SessionId` are defined. */
const BRAND_TYPES = ['Brand', 'Index'];

/**
 * Returns true for a name that public types may use although their entry point does not export it:
 * an export of the main entry point, a protobuf message from which a type is derived, or a constant
 * that lists the members of a union. The main report has the declarations of all of them.
 */
function isAllowedOmission({ messageId, text }, mainExports) {
  if (messageId !== 'ae-forgotten-export') return false;
  // API Extractor appends a number to a name that occurs twice.
  const [, name] = /"(\w+?)(?:_\d+)?"/.exec(text);
  const isMessage = name in PROTOS['rollcall.v1'];
  return mainExports.has(name) || isMessage || /^[A-Z_]+$/.test(name) || BRAND_TYPES.includes(name);
}

function listUndocumented(reports) {
  return [...reports].flatMap(([name, text]) =>
    [...text.matchAll(/^\/\/ @public \(undocumented\)\n(export .*)/gm)].map(
      ([, declaration]) => `${name}: add a doc comment to \`${declaration}\``,
    ),
  );
}
