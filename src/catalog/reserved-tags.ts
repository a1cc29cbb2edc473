/**
 * Reserved tags, in which a protocol adapter stores, as JSON, the protocol's fields that an
 * instance has no place for. Registrations may not set them. This is not a security boundary,
 * because raw node writes bypass it, so every reader validates such a tag and ignores a malformed
 * one.
 */
import type { InstanceSpec } from '../model/instance.js';

export type ReservedTag = 'consul' | 'eureka';

/** The tag that names the mirror that created a copy of an instance. */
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
 * Checks the tags of a registration. An adapter may set `ownTag`, and a mirror's copy keeps the
 * reserved tags of its original.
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
