/**
 * Serializes instances as JSON. The text of an instance is cached while it is unchanged,
 * since a thousand clients may receive it. Long lists are produced in chunks, so that other work can
 * run in between.
 */

import type { HealthCheck } from '../../../common/model/health-check.js';
import type { Host } from '../../../common/model/hosts.js';
import type { Instance } from '../../../common/model/instance.js';
import { HTTP_INSTANCES_AT_ONCE_MAX } from '../../../common/model/limits.js';
import { fieldNames, toJson } from '../../../common/rpc/proto-json.js';
import { cacheTextOnReuse } from '../../api/cache/response-cache.js';

/** The JSON values of fields that an instance may lack. */
const OPTIONAL_FIELD_DEFAULTS: Readonly<Record<string, unknown>> = {
  override: null,
  suspect: false,
  maintenance: [],
  annotations: {},
  region: '',
  reasons: [],
};
let instanceFieldNames: readonly (keyof Instance)[] | undefined;

/**
 * Serializes an instance exactly like the API's Instance message in JSON, without building that
 * message first.
 */
export const serializeInstance = cacheTextOnReuse('instance json', (instance: Instance): string => {
  instanceFieldNames ??= fieldNames('Instance') as readonly (keyof Instance)[];
  const fields: Record<string, unknown> = {};
  for (const name of instanceFieldNames)
    fields[name] = instance[name] ?? OPTIONAL_FIELD_DEFAULTS[name];
  if (instance.override)
    fields.override = { ...instance.override, host: instance.override.host ?? '' };
  fields.checks = instance.checks?.map(toCheckFields) ?? [];
  return JSON.stringify(fields);
});

function toCheckFields(check: HealthCheck): object {
  const { id, kind, status, output, since, timedOut = false, connectFailed = false } = check;
  const { probers = [], pending = false, recheckRevision } = check;
  return {
    id,
    kind,
    status,
    output,
    since,
    timedOut,
    connectFailed,
    probers,
    pending,
    recheckRevision,
  };
}

/** Serializes the API's Host message. */
export function serializeHost({ name, agents, drain, instances }: Host): string {
  const json = toJson('Host', { name, agents, drain });
  // The instances have their own cached text, and all other fields precede them.
  const fields = JSON.stringify({ name, agents: json.agents, drain: json.drain }).slice(1, -1);
  return `{${fields},"instances":[${instances.map(serializeInstance).join(',')}]}`;
}

/** Yields the serialized instances joined by commas, in chunks of a few dozen kilobytes. */
export function* serializeInstances(instances: readonly Instance[]): Generator<string> {
  for (
    let chunkStart = 0;
    chunkStart < instances.length;
    chunkStart += HTTP_INSTANCES_AT_ONCE_MAX
  ) {
    const chunk = instances.slice(chunkStart, chunkStart + HTTP_INSTANCES_AT_ONCE_MAX);
    yield `${chunkStart === 0 ? '' : ','}${chunk.map(serializeInstance).join(',')}`;
  }
}
