/**
 * Parses Consul's filter expressions (the language of go-bexpr). `not` binds tighter than `and`,
 * and `and` tighter than `or`. Pure.
 *
 * ```
 * SELECTOR == VALUE        VALUE in SELECTOR            SELECTOR is empty
 * SELECTOR != VALUE        VALUE not in SELECTOR        SELECTOR is not empty
 * Meta.a, Meta["a-b"]      SELECTOR [not] contains VALUE
 * ```
 */
import { invalidArgument, type RollcallError } from '../../../common/model/errors.js';
import { CONSUL_FILTER_DEPTH_MAX, CONSUL_FILTER_LENGTH_MAX } from '../limits.js';

export interface Comparison {
  readonly type: 'equals' | 'contains' | 'empty';
  /** Unlike `not`, this applies to each element when the selector passes through a list. */
  readonly isNegated: boolean;
  readonly selector: readonly string[];
  readonly value: string;
}

export type Expression =
  Comparison | { readonly type: 'and' | 'or' | 'not'; readonly operands: readonly Expression[] };

const SPACE = /[ \t\r\n]*/y;
const IDENTIFIER = /[a-zA-Z]\w*/y;
const NUMBER = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?![\w.])/y;
const STRING = /"(?:[^"\\\n]|\\.)*"|`[^`]*`/y;
/** The escape sequences of Go's string literals. The last alternative matches invalid ones. */
const ESCAPE = /\\(?:x[\da-fA-F]{2}|[0-3][0-7]{2}|u[\da-fA-F]{4}|U000[\da-fA-F]{5}|.)/g;
const ESCAPED_LETTERS = 'abfnrtv\\"';
const ESCAPED_CHARACTERS = '\x07\b\f\n\r\t\v\\"';

export function createFilterError(reason: string): RollcallError {
  return invalidArgument(`invalid filter: ${reason}`);
}

/** Throws INVALID_ARGUMENT if the text is not a supported expression or exceeds a limit. */
export function parseExpression(text: string): Expression {
  if (text.length > CONSUL_FILTER_LENGTH_MAX)
    throw createFilterError(
      `it has ${text.length} characters: use at most ${CONSUL_FILTER_LENGTH_MAX}`,
    );
  return new Parser(text).parse();
}

class Parser {
  readonly #text: string;
  #position = 0;

  constructor(text: string) {
    this.#text = text;
  }

  parse(): Expression {
    const expression = this.#parseOr(0);
    this.#match(SPACE);
    if (this.#position < this.#text.length) throw this.#createError('"and", "or" or the end');
    return expression;
  }

  #parseOr(depth: number): Expression {
    return this.#parseChain('or', () => this.#parseChain('and', () => this.#parseOperand(depth)));
  }

  #parseChain(type: 'and' | 'or', parseOperand: () => Expression): Expression {
    const operands = [parseOperand()];
    while (this.#accept(type)) operands.push(parseOperand());
    return operands.length === 1 ? operands[0]! : { type, operands };
  }

  #parseOperand(depth: number): Expression {
    if (depth > CONSUL_FILTER_DEPTH_MAX)
      throw createFilterError(`nest at most ${CONSUL_FILTER_DEPTH_MAX} parentheses and "not"`);
    if (this.#accept('not')) return { type: 'not', operands: [this.#parseOperand(depth + 1)] };
    if (!this.#accept('(')) return this.#parseComparison();
    const expression = this.#parseOr(depth + 1);
    this.#expect(')');
    return expression;
  }

  #parseComparison(): Comparison {
    const start = this.#position;
    const value = this.#parseValue();
    const isNegated = this.#accept('not');
    if (this.#accept('in'))
      return { type: 'contains', isNegated, selector: this.#parseSelector(), value };
    this.#position = start;
    return this.#parseOperator(this.#parseSelector());
  }

  #parseOperator(selector: readonly string[]): Comparison {
    if (this.#accept('is')) {
      const isNegated = this.#accept('not');
      this.#expect('empty');
      return { type: 'empty', isNegated, selector, value: '' };
    }
    const isEqual = this.#accept('==');
    if (isEqual || this.#accept('!='))
      return { type: 'equals', isNegated: !isEqual, selector, value: this.#parseValue() };
    const isNegated = this.#accept('not');
    // Any reader could block the event loop with a regular expression: JavaScript's engine backtracks,
    // and a linear-time engine still takes the size of the pattern times that of the text.
    if (this.#accept('matches'))
      throw createFilterError('Rollcall does not support "matches": use "contains" or "=="');
    if (!this.#accept('contains')) throw this.#createError('"==", "!=", "in", "contains" or "is"');
    return { type: 'contains', isNegated, selector, value: this.#parseValue() };
  }

  #parseSelector(): readonly string[] {
    this.#match(SPACE);
    const selector = [this.#parseIdentifier()];
    for (;;) {
      const next = this.#text[this.#position];
      if (next !== '.' && next !== '[') return selector;
      this.#position++;
      if (next === '.') selector.push(this.#parseIdentifier());
      else {
        const key = this.#acceptString();
        if (key === undefined) throw this.#createError('a quoted key');
        selector.push(key);
        this.#expect(']');
      }
    }
  }

  #parseIdentifier(): string {
    const identifier = this.#match(IDENTIFIER);
    if (identifier === undefined) throw this.#createError('a name');
    return identifier;
  }

  /** An unquoted word is a string, even if it looks like a selector. */
  #parseValue(): string {
    return this.#acceptString() ?? this.#match(NUMBER) ?? this.#parseSelector().join('.');
  }

  #acceptString(): string | undefined {
    this.#match(SPACE);
    const literal = this.#match(STRING);
    if (literal === undefined) return undefined;
    const content = literal.slice(1, -1);
    return literal.startsWith('`') ? content : unescapeString(content);
  }

  /** Consumes a keyword or a symbol if it comes next. */
  #accept(token: string): boolean {
    this.#match(SPACE);
    const end = this.#position + token.length;
    if (!this.#text.startsWith(token, this.#position)) return false;
    if (/^\w\w$/.test(this.#text.slice(end - 1, end + 1))) return false;
    this.#position = end;
    return true;
  }

  #expect(token: string): void {
    if (!this.#accept(token)) throw this.#createError(`"${token}"`);
  }

  #match(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.#position;
    const text = pattern.exec(this.#text)?.[0];
    this.#position += text?.length ?? 0;
    return text;
  }

  #createError(expected: string): RollcallError {
    return createFilterError(`expected ${expected} at character ${this.#position + 1}`);
  }
}

/** Byte escapes may together form a UTF-8 character, so the string is built as bytes. */
function unescapeString(content: string): string {
  const toBytes = (text: string) => Buffer.from(text).toString('latin1');
  const bytes = toBytes(content).replace(ESCAPE, (sequence) => {
    const letter = sequence[1]!;
    if (sequence.length === 2) {
      const character = ESCAPED_CHARACTERS[ESCAPED_LETTERS.indexOf(letter)];
      if (character !== undefined) return character;
      throw createFilterError(`${sequence} is not an escape sequence: write \\\\ for a backslash`);
    }
    if (/\d/.test(letter)) return String.fromCharCode(Number.parseInt(sequence.slice(1), 8));
    const code = Number.parseInt(sequence.slice(2), 16);
    return letter === 'x' ? String.fromCharCode(code) : toBytes(String.fromCodePoint(code));
  });
  return Buffer.from(bytes, 'latin1').toString();
}
