/** Reads source files for the convention checks, with the parser that rolldown exports. */
import { type ESTree, parseSync, Visitor } from 'rolldown/utils';

function parse(path: string, source: string) {
  const result = parseSync(path, source, { preserveParens: false });
  if (result.errors.length > 0) throw new Error(`${path}: ${result.errors[0]!.message}`);
  return result;
}

/** Returns the nodes of the given types. This costs far more than reading comments or imports. */
export function findNodes(path: string, source: string, ...types: string[]) {
  const nodes = [];
  const visitor = Object.fromEntries(types.map((type) => [type, (node) => nodes.push(node)]));
  new Visitor(visitor).visit(parse(path, source).program);
  return nodes;
}

export function getLineNumber(source: string, offset: number): number {
  return source.slice(0, offset).split('\n').length;
}

/** Returns the lines of the source, with spaces in place of the spans. */
function blankSpans(source: string, spans: readonly ESTree.Span[]): string[] {
  const characters = source.split('');
  for (const { start, end } of spans)
    for (let i = start; i < end; i++) if (source[i] !== '\n') characters[i] = ' ';
  return characters.join('').split('\n');
}

/** Returns, for each line, whether it holds a comment and nothing else. */
export function findCommentLines(path: string, source: string): boolean[] {
  const lines = source.split('\n');
  return blankSpans(source, parse(path, source).comments).map(
    (line, i) => line !== lines[i] && /^\s*(\{\s+\})?\s*$/.test(line),
  );
}

export type Ban = readonly [pattern: RegExp, hint: string];

/** Reports each line that matches a ban. */
export function findInLines(path: string, lines: readonly string[], bans: readonly Ban[]) {
  return lines.flatMap((line, i) =>
    bans.flatMap(([pattern, hint]) => {
      const match = pattern.exec(line);
      return match ? [`${path}:${i + 1}: "${match[0].trim()}": ${hint}`] : [];
    }),
  );
}

/** Like `findInLines`, but ignores comments, strings and regular expressions. */
export function findInCode(path: string, source: string, bans: readonly Ban[]): string[] {
  if (findInLines(path, source.split('\n'), bans).length === 0) return [];
  const texts = findNodes(path, source, 'Literal', 'TemplateElement', 'JSXText').filter(
    ({ value }) => typeof value !== 'number',
  );
  return findInLines(path, blankSpans(source, [...texts, ...parse(path, source).comments]), bans);
}

export interface Import {
  readonly specifier: string;
  readonly isType: boolean;
}

/** Returns the imports and re-exports, including `import()` of a literal path. */
export function findImports(path: string, source: string): Import[] {
  const { staticImports, staticExports } = parse(path, source).module;
  const declarations = [...staticImports, ...staticExports].flatMap((declaration) => {
    const specifier = (declaration.moduleRequest ?? declaration.entries[0]?.moduleRequest)?.value;
    // The compiler keeps `import { type A }`, which therefore loads the module.
    const isType = /^\w+ type /.test(source.slice(declaration.start, declaration.end));
    return specifier === undefined ? [] : [{ specifier, isType }];
  });
  if (!source.includes('import(')) return declarations;
  const calls = findNodes(path, source, 'ImportExpression', 'TSImportType')
    .filter((node) => node.source.type === 'Literal')
    .map((node) => ({ specifier: node.source.value, isType: node.type === 'TSImportType' }));
  return [...declarations, ...calls];
}
