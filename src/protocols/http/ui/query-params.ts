/** The query parameters of a web UI view. */
import { invalidArgument } from '../../../model/errors.js';

export type Query = Readonly<Record<string, string>>;

/** Parses a non-negative integer parameter. Returns 0 if it is absent. */
export function parseCount(text = '0'): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw invalidArgument(`"${text}" is not a whole number`);
}

export function toServiceRoute(service: string): string {
  return `services/${encodeURIComponent(service)}`;
}
