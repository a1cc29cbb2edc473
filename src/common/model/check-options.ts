/** Validates options. A misspelled or misplaced one would otherwise be silently ignored. Pure. */

import { findSimilarNames, formatDidYouMean } from '../lib/did-you-mean.js';
import { invalidArgument } from './errors.js';

/**
 * The allowed option names. `true` marks an option whose value is validated elsewhere; a nested
 * schema lists the allowed names of a nested object.
 */
export interface OptionSchema {
  readonly [name: string]: true | OptionSchema;
}

/**
 * An option schema that must list every property of `T`. The compiler enforces that it is complete.
 */
export type OptionSchemaFor<T> = { readonly [K in keyof T]-?: true | OptionSchema };

/**
 * Throws INVALID_ARGUMENT for the first option that is not in the schema. `methodName` is the
 * public method that was called, such as "discover".
 */
export function validateOptionNames(
  methodName: string,
  options: unknown,
  schema: OptionSchema,
): void {
  if (options === undefined) return;
  if (typeof options !== 'object' || options === null) {
    throw invalidArgument(
      `${methodName}: options must be an object, got ${options === null ? 'null' : typeof options}`,
    );
  }
  const unknownOption = findUnknownOption(options as OptionValues, schema, '');
  if (unknownOption !== undefined) {
    throw invalidArgument(
      `${methodName} has no option ${unknownOption}${formatOptionSuggestions(unknownOption, schema)}`,
    );
  }
}

type OptionValues = Readonly<Record<string, unknown>>;

function findUnknownOption(
  options: OptionValues,
  schema: OptionSchema,
  prefix: string,
): string | undefined {
  for (const name in options) {
    const value = options[name];
    if (value === undefined) continue;
    const entry = Object.hasOwn(schema, name) ? schema[name] : undefined;
    if (entry === true) continue;
    // Ignore inherited properties, which the caller did not set. For example, an AbortController
    // may be passed as the options for its `signal`.
    if (entry === undefined && !Object.hasOwn(options, name)) continue;
    if (entry === undefined) return prefix + name;
    if (typeof value !== 'object' || value === null) continue;
    const nestedName = findUnknownOption(value as OptionValues, entry, `${prefix}${name}.`);
    if (nestedName !== undefined) return nestedName;
  }
  return undefined;
}

/**
 * Builds the hint for an unknown option: the same name at its correct nesting level, otherwise
 * similar names, otherwise all valid names.
 */
function formatOptionSuggestions(unknownOption: string, schema: OptionSchema): string {
  const optionPaths = listOptionPaths(schema, '');
  const leafName = lastSegment(unknownOption);
  const sameNamePaths = optionPaths.filter(
    (name) => lastSegment(name).toLowerCase() === leafName.toLowerCase(),
  );
  if (sameNamePaths.length > 0) return formatDidYouMean(sameNamePaths.slice(0, 3));
  const similarNames = findSimilarNames(leafName, new Set(optionPaths.map(lastSegment)));
  const suggestions = similarNames.map(
    (name) => optionPaths.find((path) => lastSegment(path) === name)!,
  );
  return suggestions.length > 0
    ? formatDidYouMean(suggestions)
    : `; valid options are ${Object.keys(schema).join(', ')}`;
}

function listOptionPaths(schema: OptionSchema, prefix: string): string[] {
  return Object.entries(schema).flatMap(([name, entry]) => {
    const path = prefix + name;
    return entry === true ? [path] : [path, ...listOptionPaths(entry, `${path}.`)];
  });
}

function lastSegment(name: string): string {
  return name.slice(name.lastIndexOf('.') + 1);
}

export function check(option: string, isValid: boolean, expected: string): asserts isValid {
  if (!isValid) throw invalidArgument(`option ${option} must be ${expected}`);
}

/** Throws INVALID_ARGUMENT unless the value is undefined or an integer from 0 to 2^31 - 1. */
export function checkInteger(option: string, value?: number): void {
  const max = 2 ** 31 - 1;
  const isValid = value === undefined || (Number.isInteger(value) && value >= 0 && value <= max);
  check(option, isValid, `an integer from 0 to ${max}`);
}

type ListeningServer = { address(): { address: string; port: number } | string | null };

/** Returns a listening server's address. Throws INVALID_ARGUMENT unless it has a TCP port. */
export function getListenAddress(server: ListeningServer) {
  const hostPort = server.address();
  if (hostPort === null || typeof hostPort === 'string') {
    const text = 'the server is not listening on a TCP port; a Unix socket cannot be registered';
    throw invalidArgument(text);
  }
  return { address: hostPort.address, port: hostPort.port };
}
