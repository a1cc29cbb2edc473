/** Matchers for errors. Tests match codes and fields, so that a message can be reworded freely. */
import { expect } from 'vitest';

/**
 * Matches an error with this `code`, for `toThrow` and `toEqual`. Many failures share a code such
 * as INVALID_ARGUMENT, so `mentions` can name data that the message must contain: the rejected
 * value, an option name or a path, never prose.
 */
export function errorWith(code: string, ...mentions: readonly string[]): Error {
  if (mentions.length === 0) return expect.objectContaining({ code });
  return expect.objectContaining({ code, message: mentioning(...mentions) });
}

/** Matches a string that contains all `values`, in any order. */
export function mentioning(...values: readonly string[]): string {
  const escaped = values.map((value) => value.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'));
  return expect.stringMatching(new RegExp(escaped.map((value) => `(?=.*${value})`).join(''), 's'));
}
