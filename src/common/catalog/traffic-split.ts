/**
 * Sticky traffic splitting between two versions of a service. A user's version depends only on the
 * seed, the user's key and the weight, so callers need no state or randomness, and a user on the
 * new version stays there as its share grows. If only one version has UP instances, the list is
 * left unchanged. A caller that selects a version by tag therefore gets it, and a forgotten split
 * cannot take a service down. Pure.
 */

import {
  SPLIT_FIELD_NAMES,
  SPLIT_ROUND_FIELD,
  validateSettingsField,
} from '../codec/balancing-fields.js';
import { decodeOldValues } from '../codec/version-fields.js';
import { hash32 } from '../lib/murmur3.js';
import type { Instance } from '../model/instance.js';
import { NO_SETTINGS, type ServiceSettings, withFields } from '../model/settings.js';
import type { Split, Version } from '../model/split.js';

const HASH_RANGE = 2 ** 32;
const PERCENT = 100;

/** Parses the traffic split from a service's settings. A malformed split is treated as unset. */
export function parseSplit(settings?: Pick<ServiceSettings, 'fields'>): Split | undefined {
  const { fields } = settings ?? NO_SETTINGS;
  const isValid = (name: string) => validateSettingsField(name, fields[name] ?? '') === undefined;
  if (!SPLIT_FIELD_NAMES.every(isValid)) return undefined;
  const [tag = '', weight, seed = '', old] = SPLIT_FIELD_NAMES.map((name) => fields[name]);
  return {
    ...parseVersionTag(tag),
    oldValues: decodeOldValues(old)!,
    weight: Number(weight),
    seed,
    ...(isValid(SPLIT_ROUND_FIELD) && { round: Number(fields[SPLIT_ROUND_FIELD]) }),
  };
}

export function toSplitFields(split: Split): Record<string, string> {
  const [tagField, weightField, seedField, oldField] = SPLIT_FIELD_NAMES;
  return {
    [tagField]: formatVersionTag(split),
    [weightField]: String(split.weight),
    [seedField]: split.seed,
    [oldField]: JSON.stringify(split.oldValues),
    ...(split.round ? { [SPLIT_ROUND_FIELD]: String(split.round) } : {}),
  };
}

export function withoutSplit(settings: ServiceSettings): ServiceSettings {
  const names = [...SPLIT_FIELD_NAMES, SPLIT_ROUND_FIELD];
  return withFields(settings, Object.fromEntries(names.map((name) => [name, undefined])));
}

/** Returns an instance's value of the tag, which is empty if it does not have the tag. */
export function getTagValue({ tags }: Pick<Instance, 'tags'>, tag: string): string {
  return Object.hasOwn(tags, tag) ? tags[tag]! : '';
}

export function hasVersion(instance: Pick<Instance, 'tags'>, { tag, value }: Version): boolean {
  return getTagValue(instance, tag) === value;
}

export function isSameVersion(a: Version, b: Version): boolean {
  return a.tag === b.tag && a.value === b.value;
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
export function getStageKey({ seed, weight, round }: Split): string {
  return `${seed}/${weight}${round ? `/${round}` : ''}`;
}

export type Side = 'old' | 'new';

/** Returns the side whose users an instance serves. A third version shares those of the old one. */
export function getSide(instance: Pick<Instance, 'tags'>, split: Split): Side {
  return isNewVersion(instance, split) ? 'new' : 'old';
}

/** Like `getSide`, but undefined for a third version, whose results say nothing about the two. */
export function getNamedSide(instance: Pick<Instance, 'tags'>, split: Split): Side | undefined {
  if (isNewVersion(instance, split)) return 'new';
  return split.oldValues.includes(getTagValue(instance, split.tag)) ? 'old' : undefined;
}

export const formatVersionTag = ({ tag, value }: Version): string => `${tag}=${value}`;

/** Parses TAG=VALUE. */
export function parseVersionTag(text: string): Version {
  const separatorIndex = text.indexOf('=');
  return { tag: text.slice(0, separatorIndex), value: text.slice(separatorIndex + 1) };
}
