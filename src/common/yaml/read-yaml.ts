/**
 * The reader of all YAML that users write. Every scalar is text, whether or not it has quotes, so
 * that `version: 1.10` is not 1.1, and `port: "80"` is a port. The schemas of `values.ts` convert it.
 *
 * Time and memory are linear in the input. This is why the reader resolves aliases and finds duplicate
 * keys itself: the library does both in quadratic time, and checks no size or depth.
 */
import {
  Composer,
  CST,
  type Document,
  isAlias,
  isScalar,
  isSeq,
  Lexer,
  LineCounter,
  type ParsedNode,
  Parser,
  type YAMLError,
  type YAMLMap,
} from 'yaml';
import { formatSizeLimit, InvalidFileError } from '../lib/file-text.js';
import { YAML_ALIASED_LENGTH_MAX, YAML_DEPTH_MAX, YAML_DOCUMENT_LENGTH_MAX } from './limits.js';

export interface YamlDocument {
  /** Text, arrays and plain objects. The uses of an anchor share one value. */
  readonly value: unknown;
  /** Returns the line of a key or list item, or else of the nearest one above it. */
  getLine(path?: readonly unknown[]): number;
}

type Token = CST.Token | 'document-start';

const COMPOSER_OPTIONS = {
  schema: 'failsafe',
  resolveKnownTags: false,
  merge: false,
  uniqueKeys: false,
} as const;
const NULL_PATTERN = /^(~|null|Null|NULL)$/;

/** Yields the documents that are not empty. Throws an InvalidFileError at the first error. */
export function* readYamlDocuments(source: string): Generator<YamlDocument> {
  // YAML counts a lone carriage return as a line break, but the library does not.
  const text = source.replace(/\r\n?/g, '\n');
  const lines = new LineCounter();
  const composer = new Composer(COMPOSER_OPTIONS);
  const builder = new ValueBuilder(lines);
  const throwFirstError = (result: { errors: YAMLError[]; warnings: YAMLError[] }) => {
    const error = result.errors[0] ?? result.warnings[0];
    if (error === undefined) return;
    const { line } = lines.linePos(error.pos[0]);
    const lineText = text.slice(lines.lineStarts[line - 1], lines.lineStarts[line]);
    throw new InvalidFileError(describeSyntaxError(error, lineText), line);
  };
  for (const document of compose(composer, parseWithinLimits(text, lines))) {
    throwFirstError(document);
    const root = document.contents;
    if (root === null || isNull(root) || (isScalar(root) && root.value === '')) continue;
    yield builder.buildDocument(root);
  }
  throwFirstError(composer.streamInfo());
}

/** Reads a file that may have only one document. Returns undefined if it is empty. */
export function readYamlDocument(source: string): YamlDocument | undefined {
  const [first, second] = readYamlDocuments(source);
  if (second === undefined) return first;
  throw new InvalidFileError('a second document begins: remove the "---"', second.getLine());
}

function errorAt(lines: LineCounter, offset: number, message: string): InvalidFileError {
  return new InvalidFileError(message, lines.linePos(offset).line);
}

/**
 * Does the work of `Parser.parse`, but stops at a limit before the memory is used, and also reports
 * where each document begins.
 */
function* parseWithinLimits(text: string, lines: LineCounter): Generator<Token> {
  const parser = new Parser(lines.addNewLine);
  lines.addNewLine(0);
  let documentOffset = 0;
  for (const lexeme of new Lexer().lex(text)) {
    const { offset, stack } = parser;
    const [previousRoot] = stack;
    for (const token of parser.next(lexeme)) {
      if (token.type === 'document') documentOffset = offset;
      yield token;
      if (token.type === 'error') return;
    }
    if (stack[0] !== previousRoot && stack[0]?.type === 'document') yield 'document-start';
    if (parser.offset - documentOffset > YAML_DOCUMENT_LENGTH_MAX) {
      const limit = formatSizeLimit(YAML_DOCUMENT_LENGTH_MAX);
      throw errorAt(lines, documentOffset, `the document is larger than the limit of ${limit}`);
    }
    if (stack.length > YAML_DEPTH_MAX && stack.filter(CST.isCollection).length > YAML_DEPTH_MAX)
      throw errorAt(lines, offset, `lists and maps are nested more than ${YAML_DEPTH_MAX} deep`);
  }
  yield* parser.end();
}

/**
 * Does the work of `Composer.compose`, but without stack traces. The library creates an Error for
 * every mistake in a document, and the traces of 256 KiB of mistakes would exhaust the heap. So would
 * two dense documents, so each is released before the next is parsed.
 */
function* compose(composer: Composer, tokens: Iterable<Token>): Generator<Document.Parsed> {
  for (const token of tokens) {
    const { stackTraceLimit } = Error;
    let documents: Document.Parsed[];
    Error.stackTraceLimit = 0;
    try {
      documents = [...(token === 'document-start' ? composer.end() : composer.next(token))];
    } finally {
      Error.stackTraceLimit = stackTraceLimit;
    }
    yield* documents;
  }
  yield* composer.end();
}

/** Drops the library's advice for programmers, and names the causes that an editor does not show. */
function describeSyntaxError({ code, message }: YAMLError, lineText: string): string {
  if (/^ *\t/.test(lineText)) return 'Tabs are not allowed as indentation: use spaces';
  const summary = message.split(/[\n;]/)[0]!;
  if (lineText.includes('\u00A0')) return `${summary}: replace the no-break space with a space`;
  return code === 'BAD_DQ_ESCAPE' ? `${summary}: put a Windows path in single quotes` : summary;
}

function isNull(node: ParsedNode): boolean {
  return isScalar(node) && node.type === 'PLAIN' && NULL_PATTERN.test(node.source);
}

/** Converts the documents of one file into plain values. */
class ValueBuilder {
  readonly #lines: LineCounter;
  /** The length of an anchor's text includes that of the aliases in it. */
  #anchors = new Map<string, { readonly value: unknown; readonly length: number }>();
  /** For each list and map of the document, the offsets of its items or keys. */
  #offsets = new Map<unknown, readonly number[] | ReadonlyMap<unknown, number>>();
  #aliasedLength = 0;

  constructor(lines: LineCounter) {
    this.#lines = lines;
  }

  buildDocument(root: ParsedNode): YamlDocument {
    this.#anchors = new Map();
    this.#offsets = new Map();
    const offsets = this.#offsets;
    const value = this.#build(root);
    const [rootOffset] = root.range;
    const getLine = (path: readonly unknown[] = []) => {
      let parent = value;
      let offset = rootOffset;
      for (const key of path) {
        const children = offsets.get(parent);
        const keyOffset =
          children && ('get' in children ? children.get(key) : children[Number(key)]);
        if (keyOffset === undefined) break;
        offset = keyOffset;
        parent = Reflect.get(parent as object, key as string);
      }
      return this.#lines.linePos(offset).line;
    };
    return { value, getLine };
  }

  #build(node: ParsedNode): unknown {
    if (isAlias(node)) return this.#resolveAlias(node, node.source);
    const aliasedBefore = this.#aliasedLength;
    const value = isScalar(node)
      ? node.source
      : isSeq(node)
        ? this.#buildList(node.items)
        : this.#buildMap(node);
    if (node.anchor !== undefined) {
      const length = node.range[1] - node.range[0] + this.#aliasedLength - aliasedBefore;
      this.#anchors.set(node.anchor, { value, length });
    }
    return value;
  }

  /** A template that lacks a value may write null, which must not become the name of something. */
  #buildValue(node: ParsedNode): unknown {
    if (isNull(node))
      throw this.#errorAt(node, `${node} is not a value: remove it, or put it in quotes`);
    return this.#build(node);
  }

  #buildList(items: readonly ParsedNode[]): unknown[] {
    const list = items.map((item) => this.#buildValue(item));
    this.#offsets.set(
      list,
      items.map((item) => item.range[0]),
    );
    return list;
  }

  #buildMap({ items }: YAMLMap.Parsed): object {
    const offsets = new Map<string, number>();
    const entries = items.map(({ key, value }) => {
      const name = this.#build(key);
      if (typeof name !== 'string')
        throw this.#errorAt(key, 'a key must be text, not a list or a map');
      if (offsets.has(name)) throw this.#errorAt(key, `the key "${name}" appears twice`);
      // YAML reads `{ a:b }` as the key "a:b".
      if (value === null)
        throw this.#errorAt(key, 'a key has no value: write a colon and a space after it');
      offsets.set(name, key.range[0]);
      return [name, this.#buildValue(value)];
    });
    // Unlike an assignment, this makes "__proto__" an ordinary key.
    const map = Object.fromEntries(entries);
    this.#offsets.set(map, offsets);
    return map;
  }

  #resolveAlias(node: ParsedNode, name: string): unknown {
    const anchor = this.#anchors.get(name);
    if (anchor === undefined)
      throw this.#errorAt(node, `unknown alias *${name}: put the text in quotes`);
    this.#aliasedLength += anchor.length;
    if (this.#aliasedLength <= YAML_ALIASED_LENGTH_MAX) return anchor.value;
    const limit = formatSizeLimit(YAML_ALIASED_LENGTH_MAX);
    throw this.#errorAt(node, `aliases stand for more than the limit of ${limit}: split the file`);
  }

  #errorAt(node: ParsedNode, message: string): InvalidFileError {
    return errorAt(this.#lines, node.range[0], message);
  }
}
