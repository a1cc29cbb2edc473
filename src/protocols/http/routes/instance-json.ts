/**
 * Serializes instances as JSON. Each instance is serialized once while it is unchanged, since a
 * thousand clients may receive it. Long lists are produced in chunks, so that other work can run in
 * between.
 */

import { madeOnce } from '../../../lib/collections/group-by.js';
import type { Instance } from '../../../model/instance.js';
import { HTTP_INSTANCES_AT_ONCE_MAX } from '../../../model/limits.js';
import { fieldNames } from '../../../rpc/json.js';

/** The JSON values of fields that an instance may lack. */
const ABSENT: Readonly<Record<string, unknown>> = { override: null, suspect: false };
let names: readonly (keyof Instance)[] | undefined;

/**
 * Serializes an instance exactly like the API's Instance message in JSON, without building that
 * message first.
 */
export const instanceText = madeOnce((instance: Instance): string => {
  names ??= fieldNames('Instance') as readonly (keyof Instance)[];
  const said: Record<string, unknown> = {};
  for (const name of names) said[name] = instance[name] ?? ABSENT[name];
  return JSON.stringify(said);
});

/** Yields the serialized instances joined by `separator`, in chunks of a few dozen kilobytes. */
export function* instancesTexts(
  instances: readonly Instance[],
  between = ',',
  textOf = instanceText,
): Generator<string> {
  for (let from = 0; from < instances.length; from += HTTP_INSTANCES_AT_ONCE_MAX) {
    const piece = instances.slice(from, from + HTTP_INSTANCES_AT_ONCE_MAX);
    yield `${from === 0 ? '' : between}${piece.map(textOf).join(between)}`;
  }
}
