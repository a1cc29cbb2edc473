/**
 * Evaluates the `filter` parameter over response entries, as Consul does. Selectors and values are
 * checked when the request is parsed, so an invalid filter fails even on an empty list. Pure.
 */
import { invalidArgument } from '../../../common/model/errors.js';
import { type Comparison, createFilterError, type Expression, parseExpression } from './parser.js';
import type { FieldType, Scalar } from './selectors.js';

type Predicate = (value: unknown) => boolean;

export interface Filter {
  /** The same for filters that differ only in spacing and quoting. Empty if there is no filter. */
  readonly key: string;
  matches(entry: object): boolean;
  /** Returns whether a term selects this field, or one below it. */
  selects(field: string): boolean;
  /** Like `matches`, but skips the top-level `and` terms that select one of the given fields. */
  matchesIgnoring(entry: object, fields: readonly string[]): boolean;
}

const TRUE_TEXTS = ['1', 't', 'T', 'TRUE', 'true', 'True'];
const FALSE_TEXTS = ['0', 'f', 'F', 'FALSE', 'false', 'False'];
const ZERO_VALUES = { string: '', integer: 0, boolean: false };

/** Parses a boolean as Go does. Returns undefined if the text is not one. */
export function parseBoolean(text: string): boolean | undefined {
  if (TRUE_TEXTS.includes(text)) return true;
  return FALSE_TEXTS.includes(text) ? false : undefined;
}

/** Throws INVALID_ARGUMENT if the filter is invalid for entries with these selectors. */
export function parseFilter(query: URLSearchParams, selectors: FieldType): Filter {
  const texts = query.getAll('filter').filter((text) => text !== '');
  if (texts.length > 1) throw createFilterError('it is given twice: join the two with "and"');
  const expressions = texts.map(parseExpression).flatMap(splitConjunction);
  const terms = expressions.map((expression) => ({
    test: compile(expression, selectors),
    selected: listSelectors(expression),
  }));
  return {
    key: expressions.length === 0 ? '' : JSON.stringify(expressions),
    matches: (entry) => terms.every(({ test }) => test(entry)),
    selects: (field) => terms.some(({ selected }) => selected.some((it) => it.startsWith(field))),
    matchesIgnoring: (entry, fields) =>
      terms.every(
        ({ test, selected }) =>
          test(entry) || fields.some((field) => selected.some((name) => name.startsWith(field))),
      ),
  };
}

/** Rejects a filter on a route that has none, because the client relies on its effect. */
export function rejectFilter(query: URLSearchParams, names = ['filter', 'node-meta']): void {
  for (const name of names)
    if (query.getAll(name).some((text) => text !== ''))
      throw invalidArgument(`"${name}" is not supported on this endpoint: remove it`);
}

function splitConjunction(expression: Expression): readonly Expression[] {
  return expression.type === 'and' ? expression.operands.flatMap(splitConjunction) : [expression];
}

function listSelectors(expression: Expression): readonly string[] {
  return 'operands' in expression
    ? expression.operands.flatMap(listSelectors)
    : [expression.selector.join('.')];
}

function compile(expression: Expression, type: FieldType): Predicate {
  if (!('operands' in expression)) return compileSelector(expression, expression.selector, type);
  const tests = expression.operands.map((operand) => compile(operand, type));
  if (expression.type === 'or') return (entry) => tests.some((test) => test(entry));
  const isConjunction = expression.type === 'and';
  return (entry) => tests.every((test) => test(entry)) === isConjunction;
}

/** Compiles a comparison for a value of `type`, from which `path` is still to be followed. */
function compileSelector(
  comparison: Comparison,
  path: readonly string[],
  type: FieldType,
): Predicate {
  const [name, ...rest] = path;
  if (name === undefined) {
    const test = compileOperator(comparison, type);
    return (value) => test(value) !== comparison.isNegated;
  }
  if (typeof type === 'string') throw createSelectorError(comparison, 'does not exist');
  if (type.kind === 'struct') {
    const field = getOwn(type.fields, name) as FieldType | undefined;
    const hint = `use one of ${Object.keys(type.fields).join(', ')} in place of "${name}"`;
    if (field === undefined) throw createSelectorError(comparison, `is not supported: ${hint}`);
    const test = compileSelector(comparison, rest, field);
    return (value) => test(getOwn(value, name));
  }
  if (type.kind === 'list') {
    const test = compileSelector(comparison, path, type.element);
    return (value) => toList(value).some(test);
  }
  const test = compileSelector(comparison, rest, type.element);
  // A missing key is empty, but it equals and contains nothing, not even "".
  const resultIfMissing = (comparison.type === 'empty') !== comparison.isNegated;
  return (value) => {
    const element = getOwn(value, name);
    return element === undefined ? resultIfMissing : test(element);
  };
}

function compileOperator(comparison: Comparison, type: FieldType): Predicate {
  const { type: operator, value: operand } = comparison;
  if (typeof type === 'string') {
    const zero = ZERO_VALUES[type];
    if (operator === 'equals') {
      const expected = coerce(comparison, type);
      return (value) => (value ?? zero) === expected;
    }
    if (type === 'string' && operator === 'empty') return (value) => !value;
    if (type === 'string') return (value) => String(value ?? zero).includes(operand);
  } else if (type.kind !== 'struct') {
    if (operator === 'empty' && type.kind === 'list') return (value) => toList(value).length === 0;
    if (operator === 'empty') return (value) => Object.keys(value ?? {}).length === 0;
    if (operator === 'contains' && type.kind === 'map')
      return (value) => getOwn(value, operand) !== undefined;
    if (operator === 'contains' && type.element === 'string')
      return (value) => toList(value).includes(operand);
  }
  const operators = { equals: '"=="', contains: '"in" or "contains"', empty: '"is empty"' };
  const typeName = typeof type === 'string' ? type : type.kind;
  throw createSelectorError(comparison, `(${typeName}) does not support ${operators[operator]}`);
}

function coerce(comparison: Comparison, type: Scalar): string | number | boolean {
  const { value } = comparison;
  if (type === 'string') return value;
  const integer = /^[-+]?(?:0|[1-9]\d*)$/.test(value) ? Number(value) : undefined;
  const coerced = type === 'integer' ? integer : parseBoolean(value);
  if (coerced !== undefined) return coerced;
  throw createSelectorError(comparison, `(${type}) cannot be compared with "${value}"`);
}

function createSelectorError({ selector }: Comparison, reason: string) {
  return createFilterError(`the selector "${selector.join('.')}" ${reason}`);
}

function getOwn(value: unknown, name: string): unknown {
  return typeof value === 'object' && value !== null && Object.hasOwn(value, name)
    ? (value as Record<string, unknown>)[name]
    : undefined;
}

function toList(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}
