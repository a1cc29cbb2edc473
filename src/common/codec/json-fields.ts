/**
 * Edits the top-level fields of a JSON object, and keeps the text of their values. `JSON.parse` would
 * round the 64-bit integers that Java clients write, and `JSON.stringify` throws on deep nesting.
 */

/** The JSON text of each value, by field name. */
export type JsonFields = Map<string, string>;

/** Splits the text of a JSON object, which must be valid, into its fields. */
export function splitFields(text: string): JsonFields {
  const fields: JsonFields = new Map();
  let depth = 0;
  let start = text.indexOf('{') + 1;
  let name: string | undefined;
  for (let i = start; i < text.length; i++) {
    const character = text[i];
    if (character === '"') i = findClosingQuote(text, i);
    else if (character === '{' || character === '[') depth++;
    else if (depth > 0) depth -= Number(character === '}' || character === ']');
    else if (character === ':') {
      name = parseName(text.slice(start, i).trim());
      start = i + 1;
    } else if (name !== undefined && (character === ',' || character === '}')) {
      fields.set(name, text.slice(start, i).trim());
      start = i + 1;
    }
  }
  return fields;
}

/** Avoids the parser for a name without escapes, because a mass expiry splits every instance. */
function parseName(quoted: string): string {
  return quoted.includes('\\') ? JSON.parse(quoted) : quoted.slice(1, -1);
}

function findClosingQuote(text: string, openingIndex: number): number {
  let i = openingIndex + 1;
  while (i < text.length && text[i] !== '"') i += text[i] === '\\' ? 2 : 1;
  return i;
}

/** Returns the text of the object that has these fields. */
export function joinFields(fields: Iterable<readonly [string, string]>): string {
  return `{${Array.from(fields, ([name, value]) => `${JSON.stringify(name)}:${value}`).join()}}`;
}
