/**
 * Which of two versions a user gets. It follows from the seed, the key and the weight alone: no caller remembers or draws anything,
 * and who is in the share stays there while it grows. Lists where only one of the versions has somebody who is UP are left as they are, so
 * whoever asks for a version by its tag gets it, and a split that was forgotten takes no service down. Pure.
 */
import { fieldProblem, SPLIT } from '../codec/balancing-fields.js';
import { hash32 } from '../types/hash.js';
import type { Instance } from '../types/instance.js';
import { NO_SETTINGS, type ServiceSettings } from '../types/settings.js';
import type { Split } from '../types/split.js';

const HASHES = 2 ** 32;
const ALL = 100;
/** Of a record of DNS, and of Consul. */
const WEIGHT_MAX = 65_535;

/** What a split looks at. */
type Member = Pick<Instance, 'tags' | 'state' | 'weight'>;

/** What cannot be read is as if it was not set. */
export function splitOf(settings?: Pick<ServiceSettings, 'fields'>): Split | undefined {
  const { fields } = settings ?? NO_SETTINGS;
  const [tag = '', weight = '', seed = ''] = SPLIT.map((name) => fields[name]);
  if (SPLIT.some((name) => fieldProblem(name, fields[name] ?? '') !== undefined)) return undefined;
  const end = tag.indexOf('=');
  return { tag: tag.slice(0, end), value: tag.slice(end + 1), weight: Number(weight), seed };
}

export function fieldsOf({ tag, value, weight, seed }: Split): Record<string, string> {
  const [name, share, first] = SPLIT;
  return { [name]: `${tag}=${value}`, [share]: String(weight), [first]: seed };
}

export function isOfNew({ tags }: Pick<Instance, 'tags'>, { tag, value }: Split): boolean {
  return tags[tag] === value;
}

/** Another hash of the key than balancers have: by theirs the users of one version would all be at a few of its servers. */
export function isInShare({ seed, weight }: Split, key: string): boolean {
  return hash32(key, hash32(seed)) < (weight / ALL) * HASHES;
}

/** Tells a share from all that there were before: a call counts for the one under which it was made. */
export function stageOf({ seed, weight }: Split): string {
  return `${seed}/${weight}`;
}

/**
 * For callers that heed weights and know no keys: whole ones up to `most` that make the same share, without the version that has
 * none of the users.
 */
export function weighted<T extends Member>(
  instances: readonly T[],
  split: Split | undefined,
  most = WEIGHT_MAX,
): readonly T[] {
  const sides = split && sidesOf(instances, split, itself);
  if (sides === undefined) return instances;
  const { weight: share } = split!;
  if (share === 0) return sides.old;
  if (share === ALL) return sides.new;
  const weigh = (side: readonly T[], part: number) => {
    const up = side.filter(isUp);
    const sum = up.reduce((total, { weight }) => total + weight, 0);
    // Weights that are all 0 say only that all are equal.
    return (weight: number) => (sum > 0 ? (weight / sum) * part : part / up.length);
  };
  const [old, fresh] = [weigh(sides.old, ALL - share), weigh(sides.new, share)];
  const weights = instances.map((each) => (isOfNew(each, split!) ? fresh : old)(each.weight));
  // Nobody calls the others: a heavy one that drains would leave no room between those who are called.
  const heaviest = weights.filter((_, i) => isUp(instances[i]!)).reduce((a, b) => Math.max(a, b));
  return instances.map((each, i) => {
    const weight = Math.min(1, weights[i]! / heaviest) * most;
    return { ...each, weight: weight > 0 ? Math.max(1, Math.round(weight)) : 0 };
  });
}

export type Side = 'old' | 'new';

export function sideOf(instance: Pick<Instance, 'tags'>, split: Split): Side {
  return isOfNew(instance, split) ? 'new' : 'old';
}

interface Sides<T> {
  readonly old: readonly T[];
  readonly new: readonly T[];
}

/** Undefined: one version has nobody who is UP, so that the other has all users. */
export function sidesOf<T>(
  all: readonly T[],
  split: Split,
  memberOf: (one: T) => Member,
): Sides<T> | undefined {
  const isNew = (one: T): boolean => isOfNew(memberOf(one), split);
  const sides = { old: all.filter((one) => !isNew(one)), new: all.filter(isNew) };
  const isServing = (one: T): boolean => isUp(memberOf(one));
  return sides.old.some(isServing) && sides.new.some(isServing) ? sides : undefined;
}

function itself<T>(one: T): T {
  return one;
}

function isUp({ state }: Member): boolean {
  return state === 'UP';
}
