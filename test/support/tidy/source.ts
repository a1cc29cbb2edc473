/**
 * A minimal source scanner for the repository checks. It strips comments and strings, finds
 * imports, and finds functions by their indentation, which the formatter guarantees.
 */

/** Matches the tokens after which a slash starts a regular expression rather than a division. */
const BEFORE_REGEX = /(^|[(,=:[!&|?{};+*%<>~^-]|\b(return|typeof|case|in|of|do|else))\s*$/;

/**
 * Replaces comments, strings and regular expressions with spaces, preserving line and column
 * positions.
 */
export function stripCommentsAndStrings(source: string): string {
  return maskText(source, ' ');
}

/** Returns, for each line, whether it holds a comment and nothing else. */
export function commentLinesOf(source: string): boolean[] {
  const lines = source.split('\n');
  return maskText(source, '"')
    .split('\n')
    .map((line, i) => /^\s*(\{\s+\})?\s*$/.test(line) && line !== lines[i]);
}

/** Replaces comments with blanks, and strings, templates and regular expressions with `filler`. */
function maskText(source: string, filler: string): string {
  let code = '';
  let i = 0;
  for (const { index } of source.matchAll(/['"`/]/g)) {
    if (index < i) continue;
    code += source.slice(i, index);
    i = index;
    const end = findNonCodeEnd(source, i, code);
    if (end === undefined) code += source[i++];
    else {
      const text = source.slice(i, end);
      const mask = /^\/[/*]/.test(text) ? ' ' : filler;
      code += text.replace(/[^\n]+/g, ({ length }) => mask.repeat(length));
      i = end;
    }
  }
  return code + source.slice(i);
}

/**
 * Returns the end of the comment, string, template or regular expression that starts at `i`, or
 * undefined if none does.
 */
function findNonCodeEnd(source: string, i: number, before: string): number | undefined {
  const nextTwoChars = source.slice(i, i + 2);
  if (nextTwoChars === '//') return indexAfter(source, '\n', i) - 1;
  if (nextTwoChars === '/*') return indexAfter(source, '*/', i + 2);
  const char = source[i]!;
  if (char === "'" || char === '"' || char === '`') return findQuotedEnd(source, i, char);
  if (char === '/' && !isJsxSlash(source, i) && BEFORE_REGEX.test(before.slice(-20)))
    return findRegexEnd(source, i);
  return undefined;
}

/** Returns true if the slash belongs to a JSX tag, as in `</b>` or `<b />`. */
function isJsxSlash(source: string, slash: number): boolean {
  return source[slash - 1] === '<' || source[slash + 1] === '>';
}

function indexAfter(source: string, delimiter: string, from: number): number {
  const index = source.indexOf(delimiter, from);
  return index === -1 ? source.length + 1 : index + delimiter.length;
}

/**
 * Returns the end of a string or template literal. A template includes its embedded expressions and
 * nested templates.
 */
function findQuotedEnd(source: string, start: number, quote: string): number {
  let i = start + 1;
  while (i < source.length && source[i] !== quote) {
    if (source[i] === '\\') i += 2;
    else if (quote === '`' && source.startsWith('${', i)) i = findExpressionEnd(source, i + 2);
    else i++;
  }
  return i + 1;
}

function findExpressionEnd(source: string, start: number): number {
  let depth = 1;
  let i = start;
  while (i < source.length && depth > 0) {
    const char = source[i]!;
    if (char === '`' || char === "'" || char === '"') i = findQuotedEnd(source, i, char);
    else {
      if (char === '{') depth++;
      if (char === '}') depth--;
      i++;
    }
  }
  return i;
}

function findRegexEnd(source: string, start: number): number | undefined {
  let inClass = false;
  for (let i = start + 1; i < source.length && source[i] !== '\n'; i++) {
    const char = source[i];
    if (char === '\\') i++;
    else if (char === '[') inClass = true;
    else if (char === ']') inClass = false;
    else if (char === '/' && !inClass) return i + 1;
  }
  return undefined;
}

export interface Import {
  readonly specifier: string;
  readonly typeOnly: boolean;
}

const IMPORT =
  /(?:^|\n)\s*(?:import|export)\s+(?:(type)\s)?(?:[\w$*{}\s,]+?\sfrom\s*)?['"]([^'"]+)['"]/g;
const DYNAMIC_IMPORT = /\bimport\(\s*['"]([^'"]+)['"]/g;

export function findImports(source: string): Import[] {
  const staticImports = [...source.matchAll(IMPORT)].map(([, type, specifier]) => ({
    specifier: specifier!,
    typeOnly: type === 'type',
  }));
  const dynamic = [...source.matchAll(DYNAMIC_IMPORT)].map(([, specifier]) => ({
    specifier: specifier!,
    typeOnly: false,
  }));
  return [...staticImports, ...dynamic];
}

export interface FunctionSpan {
  readonly line: number;
  readonly length: number;
  readonly text: string;
}

const FUNCTION_KEYWORD = /\bfunction\b.*[{(]$|=>\s*[{(]$/;
const METHOD =
  /^\s+(?:(?:static|async|get|set|override|private|protected|public|readonly)\s+)*\*?[#\w$]+(?:<.*>)?\(.*[{(]$/;
const NOT_A_FUNCTION = /^\s*(?:\}\s*)?(?:if|else|for|while|switch|catch|do|with|return|await)\b/;

/** Finds multi-line functions, each spanning from its first line to its closing brace. */
export function findFunctions(source: string): FunctionSpan[] {
  const lines = stripCommentsAndStrings(source).split('\n');
  const sourceLines = source.split('\n');
  return lines.flatMap((line, i) => {
    const text = line.trimEnd();
    if (NOT_A_FUNCTION.test(text) || !(FUNCTION_KEYWORD.test(text) || METHOD.test(text))) return [];
    const end = findClosingLine(lines, i);
    return [{ line: i + 1, length: end - i + 1, text: sourceLines[i]!.trim() }];
  });
}

/**
 * Returns the first later line that is indented no deeper than `start` and does not open another
 * block.
 */
function findClosingLine(lines: readonly string[], start: number): number {
  const depth = getIndentation(lines[start]!);
  for (let i = start + 1; i < lines.length; i++) {
    const line = lines[i]!;
    if (line.trim() === '' || getIndentation(line) > depth) continue;
    if (/[{(]\s*$/.test(line) && /^\s*[)}\]]/.test(line)) continue;
    return i;
  }
  return lines.length - 1;
}

function getIndentation(line: string): number {
  return line.length - line.trimStart().length;
}
