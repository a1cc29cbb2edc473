/**
 * Sticky traffic splitting between two versions of a service. A user's version depends only on the
 * seed, the user's key and the weight, so callers need no state or randomness, and a user on the
 * new version stays there as its share grows. If only one version has UP instances, the list is
 * left unchanged. A caller that selects a version by tag therefore gets it, and a forgotten split
 * cannot take a service down. Pure.
 */
import {
  ROLLOUT_FIELD_NAMES,
  SPLIT_FIELD_NAMES,
  validateSettingsField,
} from '../codec/balancing-fields.js';
import { hash32 } from '../lib/murmur3.js';
import type { Instance } from '../model/instance.js';
import { NO_SETTINGS, type ServiceSettings } from '../model/settings.js';
import type { Split } from '../model/split.js';

const HASH_RANGE = 2 ** 32;
const PERCENT = 100;

/** Parses the traffic split from a service's settings. A malformed split is treated as unset. */
export function parseSplit(settings?: Pick<ServiceSettings, 'fields'>): Split | undefined {
  const { fields } = settings ?? NO_SETTINGS;
  const [tag = '', weight = '', seed = ''] = SPLIT_FIELD_NAMES.map((name) => fields[name]);
  if (
    SPLIT_FIELD_NAMES.some((name) => validateSettingsField(name, fields[name] ?? '') !== undefined)
  )
    return undefined;
  const separatorIndex = tag.indexOf('=');
  return {
    tag: tag.slice(0, separatorIndex),
    value: tag.slice(separatorIndex + 1),
    weight: Number(weight),
    seed,
  };
}

export function toSplitFields({ tag, value, weight, seed }: Split): Record<string, string> {
  const [tagField, weightField, seedField] = SPLIT_FIELD_NAMES;
  return { [tagField]: `${tag}=${value}`, [weightField]: String(weight), [seedField]: seed };
}

/** Returns the settings with another split, or with none. This ends a rollout. */
export function withSplit(settings: ServiceSettings, split: Split | undefined): ServiceSettings {
  const fields: Record<string, string> = { ...settings.fields };
  // Drop the rollout fields too, because the progress of a rollout does not apply to a different
  // split.
  for (const name of [...SPLIT_FIELD_NAMES, ...ROLLOUT_FIELD_NAMES]) delete fields[name];
  const { policy, minimumHealthy } = settings;
  return { policy, minimumHealthy, fields: { ...fields, ...(split && toSplitFields(split)) } };
}

export function isNewVersion({ tags }: Pick<Instance, 'tags'>, { tag, value }: Split): boolean {
  return tags[tag] === value;
}

/**
 * Returns whether a traffic split assigns the user with this key to the new version. It uses a
 * different hash than the consistent-hash load balancers; otherwise all users of one version would
 * land on a few of its servers.
 */
export function isAssignedToNewVersion({ seed, weight }: Split, key: string): boolean {
  return hash32(key, hash32(seed)) < (weight / PERCENT) * HASH_RANGE;
}

/**
 * Returns a key that identifies a traffic split at its current percentage. Call results are
 * reported under this key, so that results from different rollout steps are not mixed.
 */
export function getStageKey({ seed, weight }: Split): string {
  return `${seed}/${weight}`;
}

export type Side = 'old' | 'new';

export function getSide(instance: Pick<Instance, 'tags'>, split: Split): Side {
  return isNewVersion(instance, split) ? 'new' : 'old';
}

export const formatVersionTag = ({ tag, value }: Split): string => `${tag}=${value}`;
