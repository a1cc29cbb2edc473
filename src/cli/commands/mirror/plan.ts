/**
 * Computes the catalog changes that make the mirrored copies match the source registry. Performs no
 * I/O.
 */

import { MIRRORED_FROM } from '../../../catalog/reserved-tags.js';
import { specProblem } from '../../../catalog/spec.js';
import type { InstanceFields } from '../../../client/index.js';
import { instancePath } from '../../../codec/instance.js';
import { type Instance, type InstanceSpec, statedOf } from '../../../model/instance.js';
import { nameProblem } from '../../../model/path.js';
import type { SourceList } from './source.js';

export interface RollFacts {
  readonly tag: string;
  /** All instances of the cluster, by path. May be slightly stale. */
  readonly roll: ReadonlyMap<string, Instance>;
  /** The copies that this process has registered, as last submitted. */
  readonly own: ReadonlyMap<string, InstanceSpec>;
}

export interface PlannedClaim {
  readonly spec: InstanceSpec;
  /** Whether to take over a registration that a previous mirror left behind. */
  readonly takeover: boolean;
}

export interface Plan {
  /** Copies to register, by path. */
  readonly claims: ReadonlyMap<string, PlannedClaim>;
  readonly changes: ReadonlyMap<string, InstanceSpec>;
  /** Paths of this process's copies to deregister. */
  readonly leaves: readonly string[];
  /** Copies left by a previous mirror that must be removed. */
  readonly removals: readonly Instance[];
  /**
   * Number of source instances that are skipped because they are already registered at the same
   * address and port.
   */
  readonly moved: number;
  /** Paths that cannot be claimed because another instance uses them. */
  readonly taken: readonly string[];
}

export function planFor(
  expected: ReadonlyMap<string, InstanceSpec>,
  { tag, roll, own }: RollFacts,
): Plan {
  const taken = placesOfOthers(roll, tag);
  const wanted = new Map([...expected].filter(([, spec]) => !taken.has(placeOf(spec))));
  const isOurs = (path: string): boolean => roll.get(path)?.tags[MIRRORED_FROM] === tag;
  const isFree = (path: string): boolean => !roll.has(path) || isOurs(path);
  const fresh = [...wanted].filter(([path]) => !own.has(path));
  const claims = fresh
    .filter(([path]) => isFree(path))
    .map(([path, spec]): [string, PlannedClaim] => [path, { spec, takeover: isOurs(path) }]);
  const changes = [...wanted].filter(([path, spec]) => {
    const said = own.get(path);
    return said !== undefined && said !== spec && textOf(said) !== textOf(spec);
  });
  const left = [...roll].filter(([path]) => isOurs(path) && !wanted.has(path) && !own.has(path));
  return {
    claims: new Map(claims),
    changes: new Map(changes),
    leaves: [...own.keys()].filter((path) => !wanted.has(path)),
    removals: left.map(([, instance]) => instance),
    moved: expected.size - wanted.size,
    taken: fresh.map(([path]) => path).filter((path) => !isFree(path)),
  };
}

/**
 * Returns the addresses that must not be mirrored. A self-registered server takes precedence over
 * its copy, and of two mirrors that see the same server, the one whose tag sorts first wins.
 */
function placesOfOthers(roll: ReadonlyMap<string, Instance>, tag: string): ReadonlySet<string> {
  const places = new Set<string>();
  for (const instance of roll.values()) {
    const from = instance.tags[MIRRORED_FROM];
    if (from === undefined || from < tag) places.add(placeOf(instance));
  }
  return places;
}

/** Cache of serialized specs, because every reconciliation pass compares thousands of them. */
const texts = new WeakMap<InstanceSpec, string>();

function textOf(spec: InstanceSpec): string {
  const text = texts.get(spec) ?? JSON.stringify(fieldsOf(spec));
  texts.set(spec, text);
  return text;
}

function placeOf({ service, address, port }: InstanceSpec): string {
  return `${service} ${address} ${port}`;
}

interface Copy {
  readonly path: string;
  readonly spec: InstanceSpec;
  readonly problem: string | undefined;
}

/**
 * Converts source instances to tagged copies. Sources reuse the objects of unchanged instances, so
 * the cache limits the work to those that changed.
 */
export class Copier {
  readonly #tag: string;
  readonly #known = new WeakMap<InstanceSpec, Copy>();

  constructor(tag: string) {
    this.#tag = tag;
  }

  /**
   * Converts a source list. Skips instances that are themselves copies; otherwise two clusters that
   * mirror each other would keep departed instances alive forever.
   */
  copy({ instances, unusable }: SourceList) {
    /** The copies, by catalog path. */
    const specs = new Map<string, InstanceSpec>();
    const problems = [...unusable];
    for (const instance of instances) {
      if (instance.tags[MIRRORED_FROM] !== undefined) continue;
      const { path, spec, problem } = this.#copy(instance);
      if (problem !== undefined) problems.push(`${instance.service}/${instance.id}: ${problem}`);
      // A restarted server may be listed twice for a while. Keep the newer registration.
      else if ((specs.get(path)?.registeredAt ?? 0) <= spec.registeredAt) specs.set(path, spec);
    }
    return { specs, unusable: problems };
  }

  #copy(instance: InstanceSpec): Copy {
    const known = this.#known.get(instance);
    if (known !== undefined) return known;
    requireTexts(instance);
    const spec = copyOf(instance, this.#tag);
    const problem = specProblem(spec) ?? nameProblem(spec.id);
    const copy = { path: instancePath(spec.service, spec.id), spec, problem };
    this.#known.set(instance, copy);
    return copy;
  }
}

/**
 * Throws unless all text fields are strings. The source's response is untrusted and may contain any
 * JSON value.
 */
function requireTexts({ service, id, tags, ...rest }: InstanceSpec): void {
  const { address, protocol, basePath, zone } = rest;
  for (const value of [service, id, address, protocol, basePath, zone, ...Object.values(tags)])
    if (typeof value !== 'string')
      throw new Error(`${service}/${id} has ${JSON.stringify(value)} where a string is expected`);
}

/**
 * Returns the copy of an instance. Its ID is prefixed with the tag, so that it never collides with
 * a server that registers itself.
 */
function copyOf(instance: InstanceSpec, tag: string): InstanceSpec {
  const tags = { ...instance.tags, [MIRRORED_FROM]: tag };
  return { ...instance, id: `${tag}-${instance.id}`, tags };
}

/**
 * Returns the registration fields of a spec, without the service name and ID that identify the
 * instance.
 */
export function fieldsOf(spec: InstanceSpec): InstanceFields {
  return { port: spec.port, ...statedOf(spec) };
}
