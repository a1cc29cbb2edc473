/**
 * What a service that registered by Consul's API has said, and the roll has no place for: it stands in one tag of its own, so that any
 * member gives it back as it was sent. Consul's ids are unique on one machine only, so that of the roll has the machine's address.
 */
import {
  type FieldChecks,
  hasFields,
  isString,
  optional,
  parseReservedTag,
} from '../../catalog/reserved-tags.js';
import { madeOnce } from '../../lib/collections/group-by.js';
import { FIELD_DEFAULTS, type Instance } from '../../model/instance.js';
import { CONSUL_PROBES_MAX } from '../../model/limits.js';

/** JSON of `Own`. No client of Consul sees it. */
export const OWN_TAG = 'consul';

export interface Own {
  readonly id: string;
  /** Where it registered from: its agent, in Consul's words. Empty: at another Consul. */
  readonly from: string;
  readonly tags: readonly string[];
  /** Names of the tags on the roll that were sent as `Meta`. */
  readonly meta: readonly string[];
  /** Of its check. Left out: it has none. */
  readonly ttlMs?: number;
  /** Whether each TTL check passes, in the order of registration. Only with two or more. */
  readonly passing?: readonly boolean[] | undefined;
  /** What members do to see whether it answers. */
  readonly probes?: readonly Probe[];
  /** It leaves when it has not answered them for so long. */
  readonly goneAfterMs?: number;
  /** Why it is in maintenance. */
  readonly maintenance?: string;
}

/** One of `http` and `tcp` is there. */
export interface Probe {
  /** A URL that answers as long as all is well. */
  readonly http?: string;
  /** HOST:PORT where somebody listens. */
  readonly tcp?: string;
  readonly everyMs: number;
  readonly withinMs: number;
  /** Whatever certificate it shows. */
  readonly isTrusting?: boolean;
}

const isBoolean = (value: unknown) => typeof value === 'boolean';
const isDuration = (value: unknown) => Number.isFinite(value) && (value as number) > 0;
const listOf =
  (check: (item: unknown) => boolean, lengthMax = Number.POSITIVE_INFINITY) =>
  (value: unknown) =>
    Array.isArray(value) && value.length <= lengthMax && value.every(check);

const PROBE_FIELDS: FieldChecks<Probe> = {
  http: optional(isString),
  tcp: optional(isString),
  everyMs: isDuration,
  withinMs: isDuration,
  isTrusting: optional(isBoolean),
};

function isProbe(value: unknown): boolean {
  return hasFields<Probe>(value, PROBE_FIELDS) && (value.http ?? value.tcp) !== undefined;
}

const OWN_FIELDS: FieldChecks<Own> = {
  id: isString,
  from: isString,
  tags: listOf(isString),
  meta: listOf(isString),
  ttlMs: optional(isDuration),
  passing: optional(listOf(isBoolean)),
  probes: optional(listOf(isProbe, CONSUL_PROBES_MAX)),
  goneAfterMs: optional(isDuration),
  maintenance: optional(isString),
};

const parsed = madeOnce((tags: Instance['tags']) => ({
  own: parseReservedTag<Own>(tags[OWN_TAG], OWN_FIELDS),
}));

/** Undefined if the instance was not registered by Consul's API, or its tag is malformed. */
export function ownOf({ tags }: Pick<Instance, 'tags'>): Own | undefined {
  return tags[OWN_TAG] === undefined ? undefined : parsed(tags).own;
}

/** The checks that members run for a registration, as `KeptCaller.checks`. */
export function delegatedChecks({ probes }: Own): string | undefined {
  return probes && JSON.stringify(probes);
}

/** The name in a Consul tag such as "version=2". */
export function tagName(tag: string): string {
  return tag.split('=', 1)[0]!;
}

/** For everybody else: "version=2" is a tag with a value. */
export function rollTags(own: Own, meta: Readonly<Record<string, string>>): Record<string, string> {
  const tags = own.tags.map((tag) => [tagName(tag), tag.slice(tagName(tag).length + 1)]);
  return { ...Object.fromEntries(tags), ...meta, [OWN_TAG]: JSON.stringify(own) };
}

/** Whoever says nothing has 1 in Consul, and 100 here: both must be called as often. */
export function weightFrom(passing: number): number {
  return passing * FIELD_DEFAULTS.weight;
}

/** The inverse of `weightFrom`. */
export function registeredWeight({ weight }: Pick<Instance, 'weight'>): number {
  return Math.ceil(weight / FIELD_DEFAULTS.weight);
}

/** A name on the roll has no slash. */
export function rollId(id: string, from: string): string {
  return `${id.replaceAll('%', '%25').replaceAll('/', '%2F')}@${from}`;
}

/** The same registration, with something else said of it. */
export function withOwn<Said extends Pick<Instance, 'tags'>>(
  instance: Said,
  changed: Pick<Own, 'passing'> & { readonly maintenance?: string | undefined },
): Said {
  const { maintenance, ...own } = { ...ownOf(instance)!, ...changed };
  const said = maintenance === undefined ? own : { ...own, maintenance };
  return { ...instance, tags: { ...instance.tags, [OWN_TAG]: JSON.stringify(said) } };
}
