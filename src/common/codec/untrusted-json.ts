/**
 * Defensive parsing of JSON in node data, which is untrusted because any client may have written
 * it.
 */

const UTF8_DECODER = new TextDecoder('utf-8', { fatal: true });

export type JsonObject = { readonly [key: string]: unknown };

/** Parses a JSON object. Returns undefined if the data is not UTF-8, not JSON, or not an object. */
export function parseObject(data: Uint8Array): JsonObject | undefined {
  try {
    return asObject(JSON.parse(UTF8_DECODER.decode(data)));
  } catch {
    return undefined;
  }
}

/**
 * Returns the entries of a parsed JSON object that `parse` accepts. "__proto__" is dropped, so no key
 * can pollute a prototype, here or in code that copies the result.
 */
export function parseRecord<T>(
  value: unknown,
  parse: (item: unknown) => T | undefined,
): Readonly<Record<string, T>> {
  const record: Record<string, T> = {};
  if (!isJsonObject(value)) return record;
  for (const key of Object.keys(value)) {
    const parsedItem = parse(value[key]);
    if (parsedItem !== undefined && key !== '__proto__') record[key] = parsedItem;
  }
  return record;
}

export function asString(value: unknown): string | undefined {
  return typeof value === 'string' ? value : undefined;
}

/** Returns whether a value is an object other than null or an array. */
export function isJsonObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function asObject(value: unknown): JsonObject | undefined {
  return isJsonObject(value) ? value : undefined;
}
