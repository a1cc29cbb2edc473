/** Converts between a `NameList` and a plain array of strings. */
import type { NameList } from '../../src/model/node.js';

export function textsOf({ parts }: NameList): string[] {
  return parts.flatMap((part) => Array.from({ length: part.size }, (_, i) => part.at(i)));
}

export function namesOf(texts: readonly string[]): NameList {
  const part = { size: texts.length, at: (i: number) => texts[i]! };
  return { size: texts.length, bytes: texts.join('').length, parts: [part] };
}
