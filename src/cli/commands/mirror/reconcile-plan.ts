/**
 * Computes the catalog changes that make the mirrored copies match the source registry. Performs no
 * I/O.
 */

import type { InstanceFields } from '../../../client/index.js';
import { mayLackPort, validateSpec } from '../../../common/catalog/registration-spec.js';
import { instancePath } from '../../../common/codec/instance.js';
import { memoizeWeak } from '../../../common/lib/collections/memoize.js';
import { HOSTS_SERVICE } from '../../../common/model/host-checks.js';
import { hasPort, type Instance, pickRegistrationFields } from '../../../common/model/instance.js';
import { MIRRORED_FROM } from '../../../common/model/instance-extension.js';
import { validateName } from '../../../common/model/path.js';
import type { SourceInstance, SourceList } from './source-interface.js';

export interface MirrorState {
  readonly tag: string;
  /** All instances of the cluster, by path. May be slightly stale. */
  readonly catalog: ReadonlyMap<string, Instance>;
  /**
   * The mirrored instances that this process has registered, by path, with their last submitted
   * specs.
   */
  readonly ownCopies: ReadonlyMap<string, SourceInstance>;
}

export interface PlannedClaim {
  readonly spec: SourceInstance;
  /** Whether to take over a registration that a previous mirror left behind. */
  readonly takeover: boolean;
}

export interface ReconcilePlan {
  /** The mirrored instances to register, by catalog path. */
  readonly claims: ReadonlyMap<string, PlannedClaim>;
  readonly changes: ReadonlyMap<string, SourceInstance>;
  /** Catalog paths of the instances that this process mirrored and must now deregister. */
  readonly leaves: readonly string[];
  /** Copies left by a previous mirror that must be removed. */
  readonly removals: readonly Instance[];
  /**
   * Number of source instances that are skipped because they are already registered at the same
   * address and port.
   */
  readonly selfRegistered: number;
  /**
   * Catalog paths at which a mirrored instance cannot be registered, because another instance uses
   * them.
   */
  readonly conflicts: readonly string[];
}

export function planReconciliation(
  desired: ReadonlyMap<string, SourceInstance>,
  { tag, catalog, ownCopies }: MirrorState,
): ReconcilePlan {
  const foreignAddresses = collectForeignAddresses(catalog, tag);
  const toMirror = new Map(
    [...desired].filter(([, spec]) => !foreignAddresses.has(addressKey(spec))),
  );
  const isOurs = (path: string): boolean => catalog.get(path)?.tags[MIRRORED_FROM] === tag;
  const isFree = (path: string): boolean => !catalog.has(path) || isOurs(path);
  const unregistered = [...toMirror].filter(([path]) => !ownCopies.has(path));
  const claims = unregistered
    .filter(([path]) => isFree(path))
    .map(([path, spec]): [string, PlannedClaim] => [path, { spec, takeover: isOurs(path) }]);
  const changes = [...toMirror].filter(([path, spec]) => {
    const submittedSpec = ownCopies.get(path);
    return (
      submittedSpec !== undefined &&
      submittedSpec !== spec &&
      serializeSpec(submittedSpec) !== serializeSpec(spec)
    );
  });
  const orphanedCopies = [...catalog].filter(
    ([path]) => isOurs(path) && !toMirror.has(path) && !ownCopies.has(path),
  );
  return {
    claims: new Map(claims),
    changes: new Map(changes),
    leaves: [...ownCopies.keys()].filter((path) => !toMirror.has(path)),
    removals: orphanedCopies.map(([, instance]) => instance),
    selfRegistered: desired.size - toMirror.size,
    conflicts: unregistered.map(([path]) => path).filter((path) => !isFree(path)),
  };
}

/**
 * Returns the addresses that must not be mirrored. A self-registered server takes precedence over
 * its copy, and of two mirrors that see the same server, the one whose tag sorts first wins.
 */
function collectForeignAddresses(
  catalog: ReadonlyMap<string, Instance>,
  tag: string,
): ReadonlySet<string> {
  const addresses = new Set<string>();
  for (const instance of catalog.values()) {
    const sourceTag = instance.tags[MIRRORED_FROM];
    if (sourceTag === undefined || sourceTag < tag) addresses.add(addressKey(instance));
  }
  return addresses;
}

/** Cache of serialized specs, because every reconciliation pass compares thousands of them. */
const serializedSpecs = new WeakMap<SourceInstance, string>();

function serializeSpec(spec: SourceInstance): string {
  const text =
    serializedSpecs.get(spec) ?? JSON.stringify(toInstanceFields(spec)) + serializeExtension(spec);
  serializedSpecs.set(spec, text);
  return text;
}

/** Serializes what only a new registration can change. As in the catalog, output alone does not. */
export function serializeExtension({ checks = [], protocolData }: SourceInstance): string {
  return JSON.stringify([checks.map(({ id, kind, status }) => [id, kind, status]), protocolData]);
}

/** Instances without a port differ only in Consul's service ID, which precedes the "@" of their ID. */
function addressKey({ service, id, address, port, tags }: SourceInstance): string {
  if (hasPort({ port })) return `${service} ${address} ${port}`;
  const tag = tags[MIRRORED_FROM];
  const sourceId = tag === undefined ? id : id.slice(`${tag}-`.length);
  return `${service} ${address} 0 ${sourceId.split('@', 1)[0]}`;
}

interface MirroredInstance {
  readonly path: string;
  readonly spec: SourceInstance;
  readonly validationError: string | undefined;
}

/**
 * Converts source instances to tagged copies. Sources reuse the objects of unchanged instances, so
 * the cache limits the work to those that changed.
 */
export class InstanceCopier {
  readonly #tag: string;
  readonly #getCopy = memoizeWeak((instance: SourceInstance) => this.#copy(instance));

  constructor(tag: string) {
    this.#tag = tag;
  }

  /**
   * Converts a source list. Skips instances that are themselves copies; otherwise two clusters that
   * mirror each other would keep departed instances alive forever.
   */
  copy({ instances, unusable }: SourceList) {
    /** The copies, by catalog path. */
    const specs = new Map<string, SourceInstance>();
    const errors = [...unusable];
    for (const instance of instances) {
      if (instance.tags[MIRRORED_FROM] !== undefined) continue;
      // A node check is already in its instances' state, and would affect a local host of that name.
      if (instance.service === HOSTS_SERVICE) continue;
      const { path, spec, validationError } = this.#getCopy(instance);
      if (validationError !== undefined)
        errors.push(`${instance.service}/${instance.id}: ${validationError}`);
      // A restarted server may be listed twice for a while. Keep the newer registration.
      else if ((specs.get(path)?.registeredAt ?? 0) <= spec.registeredAt) specs.set(path, spec);
    }
    return { specs, unusable: errors };
  }

  #copy(instance: SourceInstance): MirroredInstance {
    assertStringFields(instance);
    const spec = toTaggedCopy(instance, this.#tag);
    const validationError =
      validateSpec(spec, mayLackPort(spec.protocolData)) ?? validateName(spec.id);
    return { path: instancePath(spec.service, spec.id), spec, validationError };
  }
}

/**
 * Throws unless all text fields are strings. The source's response is untrusted and may contain any
 * JSON value.
 */
function assertStringFields({ service, id, tags, ...otherFields }: SourceInstance): void {
  const { address, protocol, basePath, zone } = otherFields;
  for (const value of [service, id, address, protocol, basePath, zone, ...Object.values(tags)])
    if (typeof value !== 'string')
      throw new Error(`${service}/${id} has ${JSON.stringify(value)} where a string is expected`);
}

/**
 * Returns the copy of an instance. Its ID is prefixed with the tag, so that it never collides with
 * a server that registers itself.
 */
function toTaggedCopy(instance: SourceInstance, tag: string): SourceInstance {
  const tags = { ...instance.tags, [MIRRORED_FROM]: tag };
  return { ...instance, id: `${tag}-${instance.id}`, tags };
}

/**
 * Returns the registration fields of a spec, without the service name and ID that identify the
 * instance.
 */
export function toInstanceFields(spec: SourceInstance): InstanceFields {
  // In an update, undefined would keep the previous fields.
  const { port, curatorFields = '' } = spec;
  return { port, ...pickRegistrationFields(spec), curatorFields };
}
