/**
 * Schemas for the JSON bodies of Consul's write requests. As in Consul, field names ignore case and
 * underscores, and null means unset. A field that a schema does not list must have a zero value,
 * which Go clients send for every field that they do not use.
 */
import * as v from 'valibot';
import { isJsonObject } from '../../common/codec/untrusted-json.js';
import { parseDuration } from '../../common/lib/duration.js';
import { invalidArgument } from '../../common/model/errors.js';
import { HTTP_BODY_DEPTH_MAX } from '../../common/model/limits.js';

const NANOSECONDS_PER_MS = 1e6;
const ZERO_VALUES: readonly unknown[] = [null, '', 0, false, '0s'];

/** Returns whether a JSON value is a zero value of Go, or contains only such values. */
export function isZero(value: unknown, depth = 0): boolean {
  if (typeof value !== 'object' || value === null) return ZERO_VALUES.includes(value);
  return (
    depth < HTTP_BODY_DEPTH_MAX && Object.values(value).every((item) => isZero(item, depth + 1))
  );
}

export const OBJECT = v.custom<Readonly<Record<string, unknown>>>(
  isJsonObject,
  'must be a JSON object',
);
/** As in Go, an unpaired surrogate becomes U+FFFD. It could not be stored as UTF-8. */
export const STRING = v.pipe(
  v.string('must be a string'),
  v.transform((text) => Buffer.from(text).toString()),
);
export const TEXT = v.optional(STRING, '');
export const FLAG = v.optional(v.boolean('must be true or false'), false);

export function integer(max = Number.MAX_SAFE_INTEGER) {
  const rule = `must be an integer from 0 to ${max}`;
  return v.optional(
    v.pipe(v.number(rule), v.integer(rule), v.minValue(0, rule), v.maxValue(max, rule)),
    0,
  );
}

export function list<Item extends v.GenericSchema>(item: Item) {
  return v.optional(v.array(item, 'must be an array'), []);
}

/** A JSON object with arbitrary keys. Unlike `v.record`, it keeps keys such as "constructor". */
export function dictionary<Value>(value: v.GenericSchema<unknown, Value>) {
  return v.optional(
    v.pipe(
      OBJECT,
      v.transform((input) => new Map(Object.entries(input))),
      v.map(STRING, value),
      v.transform((entries): Readonly<Record<string, Value>> => Object.fromEntries(entries)),
    ),
    {},
  );
}

/** Accepts a duration as Go encodes it: text with a unit, or a number of nanoseconds. */
function toMilliseconds(value: string | number): number | undefined {
  if (typeof value === 'number')
    return value >= 0 ? Math.ceil(value / NANOSECONDS_PER_MS) : undefined;
  if (value === '' || value === '0') return 0;
  return /[smh]$/.test(value) ? parseDuration(value) : undefined;
}

/** A duration in milliseconds. It is 0 if unset. */
export const DURATION = v.optional(
  v.pipe(
    v.union([v.string(), v.number()], 'must be a duration such as "10s"'),
    v.check(
      (value) => Number.isSafeInteger(toMilliseconds(value)),
      ({ input }) => `must be a duration such as "10s", not "${input}"`,
    ),
    v.transform((value) => toMilliseconds(value)!),
  ),
  0,
);

/** A field of Consul that Rollcall cannot honor. `advice` tells the client what to do instead. */
export function unsupported(type: v.GenericSchema, advice: string) {
  return v.optional(
    v.pipe(
      type,
      v.check((value) => isZero(value), `is not supported by Rollcall: ${advice}`),
    ),
  );
}

const normalizeName = (name: string) => name.toLowerCase().replaceAll('_', '');

/** A JSON object with the given fields. */
export function fields<const Entries extends v.ObjectEntries>(entries: Entries) {
  const names = new Map(Object.keys(entries).map((name) => [normalizeName(name), name]));
  const normalize = (input: Readonly<Record<string, unknown>>) =>
    Object.fromEntries(
      Object.entries(input)
        .filter(([, value]) => value !== null)
        .map(([name, value]) => [names.get(normalizeName(name)) ?? name, value]),
    );
  const schema = v.pipe(
    OBJECT,
    v.transform(normalize),
    v.objectWithRest<v.ObjectEntries, v.GenericSchema>(
      entries,
      unsupported(v.unknown(), 'remove the field'),
    ),
  );
  return schema as v.GenericSchema<unknown, v.InferOutput<v.ObjectSchema<Entries, undefined>>>;
}

/** Parses a request body. Throws INVALID_ARGUMENT with the name of the first invalid field. */
export function parseBody<Body>(schema: v.GenericSchema<unknown, Body>, text: string): Body {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    // The message of the parse error quotes the input, which may hold a secret. The schema rejects
    // the undefined value instead.
  }
  const result = v.safeParse(schema, value, { abortEarly: true });
  if (result.success) return result.output;
  const [issue] = result.issues;
  throw invalidArgument(`${v.getDotPath(issue) ?? 'the body'} ${issue.message}`);
}
