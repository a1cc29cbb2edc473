/**
 * Options are known by name. One that is misspelt, or that belongs elsewhere, would otherwise be left out
 * without a word, and the program would go on as if it had been heeded. Pure.
 */

import { describeNear, nearNames } from '../lib/did-you-mean.js';
import { invalid } from './errors.js';

/** `true`: the value is looked at elsewhere. A table: an object whose own names are known too. */
export interface NameTable {
  readonly [name: string]: true | NameTable;
}

/** Every option of a type, held complete by the compiler. */
export type NamesOf<T> = { readonly [K in keyof T]-?: true | NameTable };

/** `call`: as the caller wrote it, as in "discover". Throws INVALID_ARGUMENT for the first unknown name. */
export function checkNames(call: string, given: unknown, known: NameTable): void {
  if (given === undefined) return;
  if (typeof given !== 'object' || given === null) {
    throw invalid(
      `${call}: its options are an object, not ${given === null ? 'null' : typeof given}`,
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
    // What a class brings along, as an AbortController given for its signal, was not stated by anybody.
    if (entry === undefined && !Object.hasOwn(given, name)) continue;
    if (entry === undefined) return prefix + name;
    if (typeof value !== 'object' || value === null) continue;
    const below = unknownName(value as Given, entry, `${prefix}${name}.`);
    if (below !== undefined) return below;
  }
  return undefined;
}

/** The same name at its right place, else near names, else all there are. */
function describeKnown(unknown: string, known: NameTable): string {
  const all = allNames(known, '');
  const last = lastOf(unknown);
  const moved = all.filter((name) => lastOf(name).toLowerCase() === last.toLowerCase());
  if (moved.length > 0) return describeNear(moved.slice(0, 3));
  const near = nearNames(last, new Set(all.map(lastOf)));
  const found = near.map((name) => all.find((full) => lastOf(full) === name)!);
  return found.length > 0 ? describeNear(found) : `; it has ${Object.keys(known).join(', ')}`;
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
