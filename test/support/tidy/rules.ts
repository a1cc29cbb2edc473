/**
 * Repository checks that linters do not cover: file and function sizes, banned words, unused files
 * and broken links in documents.
 */
import { posix } from 'node:path';
import { commentLinesOf, findFunctions, findImports, stripCommentsAndStrings } from './source.js';

/**
 * Maximum lines per file. Each file should cover one subject, and a longer one probably covers two.
 */
export const FILE_LINES_MAX = 800;
export const FUNCTION_LINES_MAX = 70;

/**
 * Checks the length of a file and of its functions. Comment lines do not count. Biome's rules
 * cannot replace this check: they count the lines of block comments, and ignore signatures, the
 * text of templates, and arrow functions whose body is an expression.
 */
export function checkSizes(path: string, source: string): string[] {
  const isComment = commentLinesOf(source);
  const countLines = (start: number, end: number) =>
    isComment.slice(start, end).filter((comment) => !comment).length;
  const lines = countLines(0, -1);
  const tooLong =
    lines > FILE_LINES_MAX ? [`${path}: ${lines} lines, ${FILE_LINES_MAX} allowed`] : [];
  const functions = findFunctions(source)
    .map((span) => ({ ...span, length: countLines(span.line - 1, span.line - 1 + span.length) }))
    .filter(({ length }) => length > FUNCTION_LINES_MAX)
    .map(({ line, length, text }) => `${path}:${line}: ${length} lines in one function: ${text}`);
  return [...tooLong, ...functions];
}

interface Ban {
  readonly pattern: RegExp;
  readonly alternative: string;
}

/** Identifiers that are banned in code. Comments and strings are exempt. */
const BANNED_NAMES: readonly Ban[] = [
  { pattern: /\b[zZ]node\w*\b|\bzNode\w*\b/, alternative: 'node' },
  { pattern: /\bmaybeApplied\b/, alternative: 'outcome' },
  { pattern: /\b(master|slave)\b/i, alternative: 'leader and follower' },
  { pattern: /\b(whitelist|blacklist)\b/i, alternative: 'allowed and denied' },
];

/**
 * Text that is banned everywhere, including comments: task markers, machine-specific paths and
 * suppressed checks.
 */
const BANNED_TEXT: readonly Ban[] = [
  { pattern: /\b(TODO|FIXME|XXX|HACK)\b/, alternative: 'a real fix, or a note in docs' },
  {
    pattern: /(^|[\s'"`(])\/(work|home|Users)\//,
    alternative: 'a path relative to the repository',
  },
  { pattern: /@ts-(ignore|nocheck)|eslint-disable/, alternative: 'a correct type' },
];

const BANNED_IN_SRC: readonly Ban[] = [
  {
    pattern: /\bdebugger\b|\bconsole\.\w+/,
    alternative: 'the logger, or the output of the command',
  },
];

export function checkBannedWords(path: string, source: string): string[] {
  const names = path.startsWith('src/') ? [...BANNED_NAMES, ...BANNED_IN_SRC] : BANNED_NAMES;
  return [
    ...findBannedUses(path, stripCommentsAndStrings(source), names),
    ...findBannedUses(path, source, BANNED_TEXT),
  ];
}

function findBannedUses(path: string, text: string, bans: readonly Ban[]): string[] {
  return text.split('\n').flatMap((line, i) =>
    bans.flatMap(({ pattern, alternative }) => {
      const match = pattern.exec(line);
      return match ? [`${path}:${i + 1}: "${match[0].trim()}": use ${alternative}`] : [];
    }),
  );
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
  return stripCommentsAndStrings(source)
    .split('\n')
    .flatMap((line, i) => {
      const match = FOCUSED.exec(line);
      return match ? [`${path}:${i + 1}: ${match[0]}`] : [];
    });
}

const END_OF_SPREAD = /^( as const\))?\s*[,)\]}]/;

/** Finds spreads of array and object literals, such as `...{ a, b }`, which only hide lines. */
export function literalSpreadProblems(path: string, source: string): string[] {
  const code = stripCommentsAndStrings(source);
  return [...code.matchAll(/\.\.\.\(?(?=[[{])/g)]
    .filter((match) => END_OF_SPREAD.test(code.slice(endOfLiteral(code, match.index))))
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

/** Reports files that no entry point imports, directly or indirectly. */
export function findUnusedFiles(
  files: ReadonlyMap<string, string>,
  entries: readonly string[],
): string[] {
  const reached = new Set<string>();
  const pending = entries.filter((path) => files.has(path));
  for (let path = pending.pop(); path !== undefined; path = pending.pop()) {
    if (reached.has(path)) continue;
    reached.add(path);
    for (const { specifier } of findImports(files.get(path)!)) {
      const target = resolveImport(files, path, specifier);
      if (target !== undefined) pending.push(target);
    }
  }
  return [...files.keys()].filter((path) => !reached.has(path)).map((path) => `${path}: unused`);
}

export function resolveImport(files: ReadonlyMap<string, string>, from: string, specifier: string) {
  if (!specifier.startsWith('.')) return undefined;
  const target = posix.join(posix.dirname(from), specifier);
  const sources = ['.ts', '.tsx', '.js'].map((extension) => target.replace(/\.js$/, extension));
  return [...sources, target].find((path) => files.has(path));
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
  const broken = [...text.matchAll(LINK)]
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
