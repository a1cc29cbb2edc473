/**
 * Repository checks that linters do not cover: file and function sizes, banned words, unused files
 * and broken links in documents.
 */
import { posix } from 'node:path';
import { codeOnly, commentLinesOf, functionsOf, importsOf } from './source.js';

/**
 * Maximum lines per file. Each file should cover one subject, and a longer one probably covers two.
 */
export const FILE_LINES_MAX = 800;
export const FUNCTION_LINES_MAX = 70;

/** Checks the length of a file and of its functions. Comment lines do not count. */
export function sizeProblems(path: string, source: string): string[] {
  const isComment = commentLinesOf(source);
  const countLines = (start: number, end: number) =>
    isComment.slice(start, end).filter((comment) => !comment).length;
  const lines = countLines(0, -1);
  const tooLong =
    lines > FILE_LINES_MAX ? [`${path}: ${lines} lines, ${FILE_LINES_MAX} allowed`] : [];
  const functions = functionsOf(source)
    .map((span) => ({ ...span, length: countLines(span.line - 1, span.line - 1 + span.length) }))
    .filter(({ length }) => length > FUNCTION_LINES_MAX)
    .map(({ line, length, text }) => `${path}:${line}: ${length} lines in one function: ${text}`);
  return [...tooLong, ...functions];
}

interface Ban {
  readonly pattern: RegExp;
  readonly instead: string;
}

/** Identifiers that are banned in code. Comments and strings are exempt. */
const BANNED_NAMES: readonly Ban[] = [
  { pattern: /\b[zZ]node\w*\b|\bzNode\w*\b/, instead: 'node' },
  { pattern: /\bmaybeApplied\b/, instead: 'outcome' },
  { pattern: /\b(master|slave)\b/i, instead: 'leader and follower' },
  { pattern: /\b(whitelist|blacklist)\b/i, instead: 'allowed and denied' },
];

/**
 * Text that is banned everywhere, including comments: task markers, machine-specific paths and
 * suppressed checks.
 */
const BANNED_TEXT: readonly Ban[] = [
  { pattern: /\b(TODO|FIXME|XXX|HACK)\b/, instead: 'a real fix, or a note in docs' },
  { pattern: /(^|[\s'"`(])\/(work|home|Users)\//, instead: 'a path relative to the repository' },
  { pattern: /@ts-(ignore|nocheck)|eslint-disable/, instead: 'a correct type' },
];

const BANNED_IN_SRC: readonly Ban[] = [
  { pattern: /\bdebugger\b|\bconsole\.\w+/, instead: 'the logger, or the output of the command' },
];

export function wordProblems(path: string, source: string): string[] {
  const names = path.startsWith('src/') ? [...BANNED_NAMES, ...BANNED_IN_SRC] : BANNED_NAMES;
  return [...bansIn(path, codeOnly(source), names), ...bansIn(path, source, BANNED_TEXT)];
}

function bansIn(path: string, text: string, bans: readonly Ban[]): string[] {
  return text.split('\n').flatMap((line, i) =>
    bans.flatMap(({ pattern, instead }) => {
      const found = pattern.exec(line);
      return found ? [`${path}:${i + 1}: "${found[0].trim()}": use ${instead}`] : [];
    }),
  );
}

const VAGUE_FILE = /(^|\/)(utils?|helpers?|common|misc|shared|manager)\.\w+$/;

export function fileNameProblems(path: string): string[] {
  const name = posix.basename(path);
  if (VAGUE_FILE.test(path)) return [`${path}: the file name is too vague; name it after its one responsibility`];
  return name === name.toLowerCase() ? [] : [`${path}: file names are lower case`];
}

/** Checks that a file starts with a header comment that states its responsibility. */
export function headerProblems(path: string, source: string): string[] {
  const text = source.replace(/^#!.*\n/, '').trimStart();
  return /^(\/\*\*|\/\/)/.test(text) ? [] : [`${path}: has no header comment`];
}

const FOCUSED = /\b(?:it|test|describe|suite)(?:\.\w+)*\.(only|skip|todo|fails|skipIf|runIf)\b/;

/**
 * Reports focused and statically skipped tests. A test that cannot run must skip at run time with a
 * reason: `context.skip('why')`.
 */
export function focusProblems(path: string, source: string): string[] {
  return codeOnly(source)
    .split('\n')
    .flatMap((line, i) => {
      const found = FOCUSED.exec(line);
      return found ? [`${path}:${i + 1}: ${found[0]}`] : [];
    });
}

const END_OF_SPREAD = /^( as const\))?\s*[,)\]}]/;

/** Finds spreads of array and object literals, such as `...{ a, b }`, which only hide lines. */
export function literalSpreadProblems(path: string, source: string): string[] {
  const code = codeOnly(source);
  return [...code.matchAll(/\.\.\.\(?(?=[[{])/g)]
    .filter((found) => END_OF_SPREAD.test(code.slice(endOfLiteral(code, found.index))))
    .map(({ index }) => code.slice(0, index).split('\n').length)
    .map((line) => `${path}:${line}: spreads a literal; write its elements in place`);
}

/** Returns the position after the bracket that closes the first one from `start` on. */
function endOfLiteral(code: string, start: number): number {
  let depth = 0;
  for (let i = start; i < code.length; i++) {
    if ('[{'.includes(code[i]!)) depth++;
    else if (']}'.includes(code[i]!) && --depth === 0) return i + 1;
  }
  return code.length;
}

export function defaultExportProblems(path: string, source: string): string[] {
  return /\bexport\s+default\b|\bas\s+default\b/.test(codeOnly(source))
    ? [`${path}: exports by default; give it a name`]
    : [];
}

/** Reports files that no entry point imports, directly or indirectly. */
export function deadFiles(
  files: ReadonlyMap<string, string>,
  entries: readonly string[],
): string[] {
  const reached = new Set<string>();
  const waiting = entries.filter((path) => files.has(path));
  for (let path = waiting.pop(); path !== undefined; path = waiting.pop()) {
    if (reached.has(path)) continue;
    reached.add(path);
    for (const { specifier } of importsOf(files.get(path)!)) {
      const target = resolveImport(files, path, specifier);
      if (target !== undefined) waiting.push(target);
    }
  }
  return [...files.keys()].filter((path) => !reached.has(path)).map((path) => `${path}: unused`);
}

export function resolveImport(files: ReadonlyMap<string, string>, from: string, specifier: string) {
  if (!specifier.startsWith('.')) return undefined;
  const target = posix.join(posix.dirname(from), specifier);
  const sources = ['.ts', '.tsx', '.js'].map((ending) => target.replace(/\.js$/, ending));
  return [...sources, target].find((path) => files.has(path));
}

/**
 * Reports source files that a document mentions by path, as in `catalog/changes.ts`, but that do
 * not exist.
 */
export function namedFileProblems(
  path: string,
  text: string,
  exists: (path: string) => boolean,
): string[] {
  const named = [...text.matchAll(/`([a-z][\w-]*(?:\/[\w-]+)*\.(?:ts|mjs))`/g)].map(
    ([, name]) => name!,
  );
  return named
    .filter((name) => !exists(name))
    .map((name) => `${path}: names ${name}, which is not there`);
}

const LINK = /\]\((?!https?:|mailto:|#)([^)#\s]+)(?:#[^)]*)?\)/g;

/**
 * Checks that a document starts with a title and that its links within the repository are not
 * broken.
 */
export function documentProblems(
  path: string,
  text: string,
  exists: (path: string) => boolean,
): string[] {
  const title = /^# \S/.test(text) ? [] : [`${path}: begins without a title`];
  const broken = [...text.matchAll(LINK)]
    .map(([, target]) => posix.join(posix.dirname(path), target!))
    .filter((target) => !exists(target))
    .map((target) => `${path}: links to ${target}, which is not there`);
  return [...title, ...broken];
}
