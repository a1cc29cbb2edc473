/**
 * Sticky traffic splitting between two versions of a service. A user's version depends only on the
 * seed, the user's key and the weight, so callers need no state or randomness, and a user on the
 * new version stays there as its share grows. If only one version has UP instances, the list is
 * left unchanged. A caller that selects a version by tag therefore gets it, and a forgotten split
 * cannot take a service down. Pure.
 */

import { hash32 } from '../lib/murmur3.js';
import type { Instance } from '../model/instance.js';
import type { Split, Version } from '../model/split.js';

const HASH_RANGE = 2 ** 32;
const PERCENT = 100;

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
 * A canary gets no penalty, because a rollout judges it by its failed calls. Callers would avoid one
 * dead server among many so well that the versions look alike.
 */
export function isCanary(instance: Pick<Instance, 'tags'>, split: Split | undefined): boolean {
  return split !== undefined && split.weight < PERCENT && isNewVersion(instance, split);
}

/**
 * Returns whether a traffic split assigns the user with this key to the new version. It uses a
 * different hash than the consistent-hash load balancers; otherwise all users of one version would
 * land on a few of its servers.
 */
export function isAssignedToNewVersion(split: Split, key: string): boolean {
  const { hashSeed, hashThreshold } = getKeyHashing(split);
  return hash32(key, hashSeed) < hashThreshold;
}

/** A key belongs to the new version if its hash with this seed is below the threshold. */
export interface KeyHashing {
  readonly hashSeed: number;
  readonly hashThreshold: number;
}

export function getKeyHashing({ seed, weight }: Split): KeyHashing {
  return { hashSeed: hash32(seed), hashThreshold: Math.ceil((weight / PERCENT) * HASH_RANGE) };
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
