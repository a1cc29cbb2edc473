/** What is to be done on the roll so that it shows whom another registry names. Pure. */

import { MIRRORED_FROM } from '../../../catalog/reserved-tags.js';
import { specProblem } from '../../../catalog/spec.js';
import type { InstanceFields } from '../../../client/index.js';
import { instancePath } from '../../../codec/instance.js';
import { type Instance, type InstanceSpec, statedOf } from '../../../model/instance.js';
import { nameProblem } from '../../../model/path.js';
import type { SourceList } from './source.js';

export interface RollFacts {
  readonly tag: string;
  /** All instances of the cluster, by path; it may be a moment old. */
  readonly roll: ReadonlyMap<string, Instance>;
  /** What this process keeps registered, as it said it last. */
  readonly own: ReadonlyMap<string, InstanceSpec>;
}

export interface PlannedClaim {
  readonly spec: InstanceSpec;
  /** A mirror that ran before has left it on the roll. */
  readonly takeover: boolean;
}

export interface Plan {
  /** To be registered, by path. */
  readonly claims: ReadonlyMap<string, PlannedClaim>;
  readonly changes: ReadonlyMap<string, InstanceSpec>;
  /** Of our own. */
  readonly leaves: readonly string[];
  /** Of a mirror that ran before. */
  readonly removals: readonly Instance[];
  /** On the roll by themselves, at the same address and port. */
  readonly moved: number;
  /** Paths that belong to somebody else. */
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

/** A server that registers itself is right about itself. Of two mirrors that know the same server one has to yield. */
function placesOfOthers(roll: ReadonlyMap<string, Instance>, tag: string): ReadonlySet<string> {
  const places = new Set<string>();
  for (const instance of roll.values()) {
    const from = instance.tags[MIRRORED_FROM];
    if (from === undefined || from < tag) places.add(placeOf(instance));
  }
  return places;
}

/** Each of thousands is compared in every round. */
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

/** Sources keep the instances that did not change: of thousands only the changed ones are copied anew. */
export class Copier {
  readonly #tag: string;
  readonly #known = new WeakMap<InstanceSpec, Copy>();

  constructor(tag: string) {
    this.#tag = tag;
  }

  /** Copies of others are left where they are: two clusters that mirror each other would never forget anybody. */
  copy({ instances, unusable }: SourceList) {
    /** By their paths on the roll. */
    const specs = new Map<string, InstanceSpec>();
    const problems = [...unusable];
    for (const instance of instances) {
      if (instance.tags[MIRRORED_FROM] !== undefined) continue;
      const { path, spec, problem } = this.#copy(instance);
      if (problem !== undefined) problems.push(`${instance.service}/${instance.id}: ${problem}`);
      // A server that was started again may be there twice for a while.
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

/** Whatever a registry answers may stand there. */
function requireTexts({ service, id, tags, ...rest }: InstanceSpec): void {
  const { address, protocol, basePath, zone } = rest;
  for (const value of [service, id, address, protocol, basePath, zone, ...Object.values(tags)])
    if (typeof value !== 'string')
      throw new Error(`${service}/${id} has ${JSON.stringify(value)} where a text belongs`);
}

/** Its id begins with the tag, so that it never takes the place of a server that registers itself. */
function copyOf(instance: InstanceSpec, tag: string): InstanceSpec {
  const tags = { ...instance.tags, [MIRRORED_FROM]: tag };
  return { ...instance, id: `${tag}-${instance.id}`, tags };
}

/** What a server says of itself, without what tells it from others. */
export function fieldsOf(spec: InstanceSpec): InstanceFields {
  return { port: spec.port, ...statedOf(spec) };
}
