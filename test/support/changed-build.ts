/**
 * Creates a copy of the built CLI with individual lines patched. Tests use it to run members with
 * different limits, so that what takes minutes in production takes moments, or to simulate a newer
 * build. Loader hooks would avoid the copy, but they resolve each module on another thread, which
 * delays member startup by many seconds on a busy machine.
 */
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { KNOWN_VERSION } from '../../src/model/cluster-version.js';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

export interface SourceChange {
  /** Path of the file to patch, relative to dist/. */
  readonly file: string;
  /** Pattern of the text to replace. It must match. */
  readonly line: RegExp;
  readonly by: string;
}

/** Returns patches that replace production limits with the given values. */
export function otherLimits(limits: Readonly<Record<string, number>>): SourceChange[] {
  return Object.entries(limits).map(([name, value]) => ({
    file: 'model/limits.js',
    line: new RegExp(`export const ${name} = [^;]+;`),
    by: `export const ${name} = ${value};`,
  }));
}

/**
 * Returns patches that simulate a future build, which supports one more cluster version and
 * introduces quotas in that version.
 */
export function nextBuild(): SourceChange[] {
  const file = 'model/cluster-version.js';
  return [
    {
      file,
      line: /export const KNOWN_VERSION = [^;]+;/,
      by: `export const KNOWN_VERSION = ${KNOWN_VERSION + 1};`,
    },
    { file, line: /const SINCE = \{/, by: `const SINCE = { setQuota: ${KNOWN_VERSION + 1},` },
  ];
}

/** Returns patches that simulate an older build, which lacks the Diagnose RPC. */
export function olderBuild(): SourceChange[] {
  return [
    { file: 'gen/version.js', line: /VERSION = '[^']+'/, by: "VERSION = '0.0.9'" },
    { file: 'api/member.js', line: /^ +Diagnose: {$/m, by: 'NotYet: {' },
  ];
}

/**
 * Selects the unbundled modules for the copy. The bundled CLI cannot be patched, because its code
 * no longer matches the source lines.
 */
function isModule(path: string): boolean {
  return !path.endsWith('.map') && path !== join(ROOT, 'dist', 'command');
}

/**
 * Creates the patched copy in `dir`, unless it already exists, and returns the path of its main
 * module.
 */
export function changedBuild(folder: string, changes: readonly SourceChange[]): string {
  const dist = join(folder, 'dist');
  const main = join(dist, 'cli', 'main.js');
  if (existsSync(folder)) return main;
  mkdirSync(folder);
  cpSync(join(ROOT, 'dist'), dist, { recursive: true, filter: isModule });
  cpSync(join(ROOT, 'package.json'), join(folder, 'package.json'));
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  for (const { file, line, by } of changes) {
    const source = readFileSync(join(dist, file), 'utf8');
    if (!line.test(source)) throw new Error(`patch pattern ${line} does not match in ${file}`);
    writeFileSync(join(dist, file), source.replace(line, by));
  }
  return main;
}
