/**
 * The built command with single lines changed, as a copy of its own: members with other limits, so that what takes
 * production minutes takes a test moments, or members of a newer build. Loader hooks could do it without a copy, but
 * on a busy machine a member then starts for many seconds: they answer for each module from another thread.
 */
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { KNOWN_VERSION } from '../../src/model/cluster-version.js';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

export interface SourceChange {
  /** Below dist/. */
  readonly file: string;
  /** Must stand there. */
  readonly line: RegExp;
  readonly by: string;
}

/** Other values of limits than those of production. */
export function otherLimits(limits: Readonly<Record<string, number>>): SourceChange[] {
  return Object.entries(limits).map(([name, value]) => ({
    file: 'model/limits.js',
    line: new RegExp(`export const ${name} = [^;]+;`),
    by: `export const ${name} = ${value};`,
  }));
}

/** The build of tomorrow: it knows one cluster version more, and quotas came with that. */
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

/** One that lacks what members ask each other's machines. */
export function olderBuild(): SourceChange[] {
  return [
    { file: 'gen/version.js', line: /VERSION = '[^']+'/, by: "VERSION = '0.0.9'" },
    { file: 'api/member.js', line: /^ +Diagnose: {$/m, by: 'NotYet: {' },
  ];
}

/** Of the command as single modules: bundled, they hold no line of their sources. */
function isModule(path: string): boolean {
  return !path.endsWith('.map') && path !== join(ROOT, 'dist', 'command');
}

/** Makes the copy in that folder, unless it stands there; answers its main module. */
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
    if (!line.test(source)) throw new Error(`no ${line} in ${file}`);
    writeFileSync(join(dist, file), source.replace(line, by));
  }
  return main;
}
