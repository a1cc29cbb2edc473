/**
 * Validates option names. Without this check, a misspelled or misplaced option would be silently
 * ignored, and the program would continue as if it had taken effect. Pure.
 */

import { describeNear, nearNames } from '../lib/did-you-mean.js';
import { invalid } from './errors.js';

/**
 * The allowed option names. `true` marks an option whose value is validated elsewhere; a nested
 * schema lists the allowed names of a nested object.
 */
export interface NameTable {
  readonly [name: string]: true | NameTable;
}

/**
 * An option schema that must list every property of `T`. The compiler enforces that it is complete.
 */
export type NamesOf<T> = { readonly [K in keyof T]-?: true | NameTable };

/**
 * Throws INVALID_ARGUMENT for the first option that is not in the schema. `methodName` is the
 * public method that was called, such as "discover".
 */
export function checkNames(call: string, given: unknown, known: NameTable): void {
  if (given === undefined) return;
  if (typeof given !== 'object' || given === null) {
    throw invalid(
      `${call}: options must be an object, got ${given === null ? 'null' : typeof given}`,
    );
  }
  const unknown = unknownName(given as Given, known, '');
  if (unknown !== undefined) {
    throw invalid(`${call} has no option ${unknown}${describeKnown(unknown, known)}`);
  }
}

type Given = Readonly<Record<string, unknown>>;

function unknownName(given: Given, known: NameTable, prefix: string): string | undefined {
  for (const name in given) {
    const value = given[name];
    if (value === undefined) continue;
    const entry = Object.hasOwn(known, name) ? known[name] : undefined;
    if (entry === true) continue;
    // Ignore inherited properties, which the caller did not set. For example, an AbortController
    // may be passed as the options for its `signal`.
    if (entry === undefined && !Object.hasOwn(given, name)) continue;
    if (entry === undefined) return prefix + name;
    if (typeof value !== 'object' || value === null) continue;
    const below = unknownName(value as Given, entry, `${prefix}${name}.`);
    if (below !== undefined) return below;
  }
  return undefined;
}

/**
 * Builds the hint for an unknown option: the same name at its correct nesting level, otherwise
 * similar names, otherwise all valid names.
 */
function describeKnown(unknown: string, known: NameTable): string {
  const all = allNames(known, '');
  const last = lastOf(unknown);
  const moved = all.filter((name) => lastOf(name).toLowerCase() === last.toLowerCase());
  if (moved.length > 0) return describeNear(moved.slice(0, 3));
  const near = nearNames(last, new Set(all.map(lastOf)));
  const found = near.map((name) => all.find((full) => lastOf(full) === name)!);
  return found.length > 0 ? describeNear(found) : `; valid options are ${Object.keys(known).join(', ')}`;
}

function allNames(known: NameTable, prefix: string): string[] {
  return Object.entries(known).flatMap(([name, entry]) => {
    const own = prefix + name;
    return entry === true ? [own] : [own, ...allNames(entry, `${own}.`)];
  });
}

function lastOf(name: string): string {
  return name.slice(name.lastIndexOf('.') + 1);
}
