/**
 * Matches instances and departures against the text of a search box or a filter, which must be in
 * lower case. An instance matches if it matches every word of the text. Pure.
 */
import { formatHostPort } from '../lib/net/address.js';
import { getHostName } from '../model/hosts.js';
import type { Instance } from '../model/instance.js';

type Searchable = Pick<Instance, 'service' | 'id' | 'address' | 'port'> &
  Partial<Pick<Instance, 'url' | 'zone' | 'tags' | 'annotations'>> & {
    readonly host?: string | undefined;
  };

/** Returns whether each word is part of a property of the instance. */
export function matchesInstance(instance: Searchable, text: string): boolean {
  return splitWords(text).every((word) => contains(instance, word));
}

/** Returns whether a property of the instance equals `text`. */
export function matchesInstanceExactly(instance: Searchable, text: string): boolean {
  return listValues(instance, text).includes(text);
}

export interface InstanceMatcher {
  readonly isMatch: (instance: Searchable) => boolean;
  /** False if a word matches as a part of values. Such a filter must not select an action's targets. */
  readonly isExact: boolean;
}

/**
 * Returns the filter of a list. A word matches a whole value, so `version=1` excludes `version=10`,
 * or the beginning of one if it ends in `*`. Only a word without `=` that is no whole value of any
 * of the `instances` matches as a part, so that the list follows what the user types.
 */
export function createMatcher(instances: readonly Searchable[], text: string): InstanceMatcher {
  const isValue = (word: string) => instances.some((it) => matchesInstanceExactly(it, word));
  const words = splitWords(text);
  // An ID or the value of a tag may contain spaces.
  const matchers = (words.length > 1 && isValue(text) ? [text] : words).map(
    (word): InstanceMatcher => {
      if (word.endsWith('*') && !isValue(word))
        return { isMatch: (it) => hasPrefix(it, word.slice(0, -1)), isExact: true };
      const isExact = word.includes('=') || isValue(word);
      return { isMatch: (it) => (isExact ? matchesInstanceExactly : contains)(it, word), isExact };
    },
  );
  return {
    isMatch: (instance) => matchers.every(({ isMatch }) => isMatch(instance)),
    isExact: matchers.every(({ isExact }) => isExact),
  };
}

/** Each word costs a pass over the instances, so a text with more words than this counts as one. */
const WORDS_MAX = 8;

function splitWords(text: string): string[] {
  const words = text.match(/\S+/g) ?? [];
  return words.length > WORDS_MAX ? [text] : words;
}

function hasPrefix(instance: Searchable, prefix: string): boolean {
  return listValues(instance, prefix).some((value) => value.startsWith(prefix));
}

function contains(instance: Searchable, word: string): boolean {
  // A URL from a log has any path, and a departure does not record its URL.
  const [, authority] = /:\/\/([^/?#]+)/.exec(word) ?? [];
  if (authority === formatHostPort(instance.address, instance.port).toLowerCase()) return true;
  return listValues(instance, word).some((value) => value.includes(word));
}

/**
 * Returns the values of an instance in lower case. Those that begin alike for all instances count
 * only if `word` has their separator, or a word such as "http" or "zone" would match everything.
 */
function listValues(instance: Searchable, word: string): string[] {
  const {
    service,
    id,
    address,
    port,
    url = '',
    host = '',
    annotations,
    zone = '',
    tags = {},
  } = instance;
  const hostName = getHostName({ annotations: annotations ?? {}, host, address });
  const values = [id, address, String(port), formatHostPort(address, port), zone, host, hostName];
  for (const [name, value] of Object.entries(tags)) values.push(`${name}=${value}`);
  if (word.includes('/')) values.push(word.includes('://') ? url : `${service}/${id}`);
  if (word.includes('=')) values.push(`id=${id}`, `zone=${zone}`, `host=${hostName}`);
  return values.map((value) => value.toLowerCase());
}
