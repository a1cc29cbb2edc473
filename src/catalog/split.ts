/**
 * Which of two versions a user gets. It follows from the seed, the key and the weight alone: no caller remembers or draws anything,
 * and who is in the share stays there while it grows. Lists where only one of the versions has somebody who is UP are left as they are, so
 * whoever asks for a version by its tag gets it, and a split that was forgotten takes no service down. Pure.
 */
import { fieldProblem, SPLIT } from '../codec/balancing-fields.js';
import { hash32 } from '../lib/murmur3.js';
import type { Instance } from '../model/instance.js';
import { NO_SETTINGS, type ServiceSettings } from '../model/settings.js';
import type { Split } from '../model/split.js';

const HASHES = 2 ** 32;
const ALL = 100;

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

export type Side = 'old' | 'new';

export function sideOf(instance: Pick<Instance, 'tags'>, split: Split): Side {
  return isOfNew(instance, split) ? 'new' : 'old';
}
