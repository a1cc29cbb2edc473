/** Converts between a `NameList` and a plain array of strings. */
import type { NameList } from '../../../src/common/model/node.js';

export function nameListToArray({ parts }: NameList): string[] {
  return parts.flatMap((part) => Array.from({ length: part.size }, (_, i) => part.at(i)));
}

export function arrayToNameList(names: readonly string[]): NameList {
  const part = { size: names.length, at: (i: number) => names[i]! };
  return { size: names.length, bytes: names.join('').length, parts: [part] };
}
