/**
 * Sticky traffic splitting between two versions of a service. A user's version depends only on the
 * seed, the user's key and the weight, so callers need no state or randomness, and a user on the
 * new version stays there as its share grows. If only one version has UP instances, the list is
 * left unchanged. A caller that selects a version by tag therefore gets it, and a forgotten split
 * cannot take a service down. Pure.
 */
import { fieldProblem, SPLIT } from '../codec/balancing-fields.js';
import { hash32 } from '../lib/murmur3.js';
import type { Instance } from '../model/instance.js';
import { NO_SETTINGS, type ServiceSettings } from '../model/settings.js';
import type { Split } from '../model/split.js';

const HASHES = 2 ** 32;
const ALL = 100;

/** Parses the traffic split from a service's settings. A malformed split is treated as unset. */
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

/**
 * Returns whether a user key falls into the new version's share. It uses a different hash than the
 * load balancers, because otherwise all users of one version would land on a few of its servers.
 */
export function isInShare({ seed, weight }: Split, key: string): boolean {
  return hash32(key, hash32(seed)) < (weight / ALL) * HASHES;
}

/**
 * Returns a key that identifies the current stage of a split, so that each call is attributed to
 * the stage in which it was made.
 */
export function stageOf({ seed, weight }: Split): string {
  return `${seed}/${weight}`;
}

export type Side = 'old' | 'new';

export function sideOf(instance: Pick<Instance, 'tags'>, split: Split): Side {
  return isOfNew(instance, split) ? 'new' : 'old';
}
