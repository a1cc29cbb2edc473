/**
 * Instances as JSON text, each written once for as long as it stays as it is: a thousand readers are told the same. What there is much
 * of is written in pieces, between which others have their turn.
 */

import { madeOnce } from '../../../lib/collections/group-by.js';
import type { Instance } from '../../../model/instance.js';
import { HTTP_INSTANCES_AT_ONCE_MAX } from '../../../model/limits.js';
import { fieldNames } from '../../../rpc/json.js';

/** What JSON says of the fields that an instance may lack. */
const ABSENT: Readonly<Record<string, unknown>> = { override: null, suspect: false };
let names: readonly (keyof Instance)[] | undefined;

/** As the API's own message has it in JSON, without making that message first. */
export const instanceText = madeOnce((instance: Instance): string => {
  names ??= fieldNames('Instance') as readonly (keyof Instance)[];
  const said: Record<string, unknown> = {};
  for (const name of names) said[name] = instance[name] ?? ABSENT[name];
  return JSON.stringify(said);
});

/** With commas or something like them in between, in pieces of some dozen kilobytes. */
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
