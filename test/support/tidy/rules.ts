/** The checks of sizes, words, names and documents for which Biome has no rule or a weaker one. */
import { posix } from 'node:path';
import {
  type Ban,
  findCommentLines,
  findInCode,
  findInLines,
  findNodes,
  getLineNumber,
} from './source.js';

/** Each file should cover one subject, and a longer one probably covers two. */
const FILE_LINES_MAX = 800;
const FUNCTION_LINES_MAX = 70;

const countCodeLines = (isComment: readonly boolean[]) => isComment.filter((it) => !it).length;

/** Checks the length of a file, without comment lines. */
export function checkFileSize(path: string, source: string): string[] {
  if (source.split('\n').length <= FILE_LINES_MAX) return [];
  const lines = countCodeLines(findCommentLines(path, source).slice(0, -1));
  return lines > FILE_LINES_MAX ? [`${path}: ${lines} lines, ${FILE_LINES_MAX} allowed`] : [];
}

const FUNCTION_TYPES = ['FunctionDeclaration', 'FunctionExpression', 'ArrowFunctionExpression'];

/**
 * Checks the length of each function, without comment lines. Biome's size rules count line comments,
 * and miss a component whose body is one JSX expression.
 */
export function checkFunctionSizes(path: string, source: string): string[] {
  return findNodes(path, source, ...FUNCTION_TYPES).flatMap(({ start, end }) => {
    const { length } = source.slice(start, end).split('\n');
    if (length <= FUNCTION_LINES_MAX) return [];
    const line = getLineNumber(source, start);
    const lines = countCodeLines(findCommentLines(path, source).splice(line - 1, length));
    return lines > FUNCTION_LINES_MAX ? [`${path}:${line}: ${lines} lines in one function`] : [];
  });
}

/** Identifiers that are banned in code. Comments and strings are exempt. */
const BANNED_NAMES: readonly Ban[] = [
  [/\b[zZ]node\w*\b|\bzNode\w*\b/, 'use node'],
  [/\bmaybeApplied\b/, 'use outcome'],
  [/\b(master|slave)\b/i, 'use leader and follower'],
  [/\b(whitelist|blacklist)\b/i, 'use allowed and denied'],
];

/** Text that is banned in comments and strings too. */
const BANNED_TEXT: readonly Ban[] = [
  [/\b(TODO|FIXME|XXX|HACK)\b/, 'fix it, or describe the limit in docs'],
  [/(^|[\s'"`(])\/(work|home|Users)\//, 'use a path relative to the repository'],
  [/@ts-(ignore|nocheck)|eslint-disable/, 'use a correct type'],
];

export function checkBannedWords(path: string, source: string): string[] {
  return [
    ...findInCode(path, source, BANNED_NAMES),
    ...findInLines(path, source.split('\n'), BANNED_TEXT),
  ];
}

/**
 * Files that may compare an instance state with UP: the routing rule itself, and code that only
 * reports a state.
 */
const MAY_COMPARE_UP = [
  'common/model/instance.ts',
  'common/catalog/routing.ts',
  'common/model/instance-status.ts',
  'common/codec/instance.ts',
  'client/registration/desired-state.ts',
  'client/registration/registration-manager.ts',
  'common/health/local/check-monitor.ts',
  'client/registration/periodic-checks.ts',
  'cli/commands/mirror/kubernetes-slices.ts',
  'cli/instance-event-format.ts',
  'protocols/eureka/status.ts',
];

/**
 * Reports ad hoc comparisons with UP, which would overlook suspects, weights and traffic splits.
 */
export function checkStateComparisons(path: string, source: string): string[] {
  if (MAY_COMPARE_UP.includes(path.slice('src/'.length)) || !/[=!]== 'UP'/.test(source)) return [];
  return [`${path}: compares a state with UP; use isHealthy or catalog/routing.ts`];
}

const VAGUE_FILE = /(^|\/)(utils?|helpers?|common|misc|shared|manager)\.\w+$/;

/** Reports a vague file name. Biome checks that file names are in kebab case. */
export function checkFileName(path: string): string[] {
  return VAGUE_FILE.test(path)
    ? [`${path}: the file name is too vague; name it after its one responsibility`]
    : [];
}

/** Checks that a file starts with a header comment that states its responsibility. */
export function checkFileHeader(path: string, source: string): string[] {
  const text = source.replace(/^#!.*\n/, '').trimStart();
  return /^(\/\*\*|\/\/)/.test(text) ? [] : [`${path}: has no header comment`];
}

const FOCUSED = /\b(?:it|test|describe|suite)(?:\.\w+)*\.(only|skip|todo|fails|skipIf|runIf)\b/;

/**
 * Reports focused and statically skipped tests. A test that cannot run must skip at run time with a
 * reason: `context.skip('why')`. Biome's rules miss `todo`, `fails`, `skipIf`, `runIf` and
 * `skip.each`.
 */
export function checkFocusedTests(path: string, source: string): string[] {
  return findInCode(path, source, [[FOCUSED, 'every test must run']]);
}

/** Reports spreads of array and object literals, such as `...{ a, b }`, which only hide lines. */
export function checkLiteralSpreads(path: string, source: string): string[] {
  if (!/\.\.\.\(?[[{]/.test(source)) return [];
  return findNodes(path, source, 'SpreadElement')
    .map(({ argument }) => (argument.type === 'TSAsExpression' ? argument.expression : argument))
    .filter(({ type }) => type === 'ArrayExpression' || type === 'ObjectExpression')
    .map(({ start }) => `${path}:${getLineNumber(source, start)}: write the elements in place`);
}

/**
 * Reports source files that a document mentions by path, as in `catalog/instance-changes.ts`, but that do
 * not exist.
 */
export function checkFileReferences(
  path: string,
  text: string,
  exists: (path: string) => boolean,
): string[] {
  const referencedFiles = [...text.matchAll(/`([a-z][\w-]*(?:\/[\w-]+)*\.(?:ts|mjs))`/g)].map(
    ([, name]) => name!,
  );
  return referencedFiles
    .filter((name) => !exists(name))
    .map((name) => `${path}: names ${name}, which is not there`);
}

const LINK = /\]\((?!https?:|mailto:|#)([^)#\s]+)(?:#[^)]*)?\)/g;

/**
 * Checks that a document starts with a title and that its links within the repository are not
 * broken.
 */
export function checkDocument(
  path: string,
  text: string,
  exists: (path: string) => boolean,
): string[] {
  const title = /^# \S/.test(text) ? [] : [`${path}: begins without a title`];
  // A call of a generic function in Go looks like a link.
  const broken = [...text.replaceAll(/^```go\n.*?^```$/gms, '').matchAll(LINK)]
    .map(([, target]) => posix.join(posix.dirname(path), target!))
    .filter((target) => !exists(target))
    .map((target) => `${path}: links to ${target}, which is not there`);
  return [...title, ...broken];
}

/**
 * Matches a command line up to its first interpolated value, unless a tag of shell-quote.ts starts
 * it. A command opens a template or a pair of backticks, or follows a colon.
 */
const UNQUOTED_COMMAND = /(?:(?<!Command)`|: )(?:rollcall|chmod|chown) [\w /="-]*(?:\$\{|` \+$)/;
/** Matches the texts that begin with the program's name, but are not commands. */
const NOT_A_COMMAND = /`rollcall (?:render on |instance cache |\$\{side\})/;

/** Finds commands in messages whose values are not quoted for the shell. */
export function checkCommandQuoting(path: string, source: string): string[] {
  return source
    .split('\n')
    .flatMap((line, i) =>
      UNQUOTED_COMMAND.test(line) && !NOT_A_COMMAND.test(line)
        ? `${path}:${i + 1}: use inlineCommand or shellCommand`
        : [],
    );
}
