/**
 * Reserved instance tags (`consul`, `eureka`), in which a protocol adapter stores as JSON the
 * protocol's fields that Rollcall's instance model lacks. User registrations may not set them.
 * Direct node writes bypass that check, so readers must validate these tags and ignore malformed
 * ones.
 */
import type { InstanceSpec } from '../model/instance.js';

export type ReservedTag = 'consul' | 'eureka';

/**
 * The tag set on an instance that `rollcall mirror` copied from another registry. Its value names
 * the mirror.
 */
export const MIRRORED_FROM = 'mirrored-from';

type Tags = InstanceSpec['tags'];

export function isReservedTag(name: string): name is ReservedTag {
  return name === 'consul' || name === 'eureka';
}

/** Returns an error message if any user-supplied tag name is reserved. */
export function validateTagNames(names: readonly string[]): string | undefined {
  const name = names.find(isReservedTag);
  return name && `the tag name "${name}" is reserved for internal use: choose another name`;
}

/**
 * Returns an error message if a registration sets a reserved tag. A protocol adapter may set its
 * own reserved tag (`ownTag`), and an instance mirrored from another registry may set any.
 */
export function validateRegistrationTags(tags: Tags, ownTag?: ReservedTag): string | undefined {
  if (tags[MIRRORED_FROM] !== undefined) return undefined;
  return validateTagNames(Object.keys(tags).filter((name) => name !== ownTag));
}

export function withoutReservedTags(tags: Tags): Tags {
  return Object.fromEntries(Object.entries(tags).filter(([name]) => !isReservedTag(name)));
}

/** A validator for each field of a reserved tag. It receives `undefined` for a missing field. */
export type FieldChecks<T> = { readonly [Name in keyof T]-?: (value: unknown) => boolean };

export function hasFields<T>(value: unknown, checks: FieldChecks<T>): value is T {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return false;
  const fields = value as Readonly<Record<string, unknown>>;
  const entries = Object.entries<(value: unknown) => boolean>(checks);
  return entries.every(([name, check]) => check(fields[name]));
}

/**
 * Parses a reserved tag. Returns undefined if the tag is missing or any of its fields is malformed.
 */
export function parseReservedTag<T>(
  text: string | undefined,
  checks: FieldChecks<T>,
): T | undefined {
  if (text === undefined) return undefined;
  try {
    const value: unknown = JSON.parse(text);
    return hasFields(value, checks) ? value : undefined;
  } catch {
    return undefined;
  }
}

export function isString(value: unknown): boolean {
  return typeof value === 'string';
}

export function optional(check: (value: unknown) => boolean): (value: unknown) => boolean {
  return (value) => value === undefined || check(value);
}
