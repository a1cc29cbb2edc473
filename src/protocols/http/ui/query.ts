/** What the query of a view says. */
import { invalid } from '../../../model/errors.js';

export type Query = Readonly<Record<string, string>>;

/** 0 where nothing is said. */
export function numberOf(text = '0'): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw invalid(`"${text}" is no whole number`);
}

export function placeOf(service: string): string {
  return `services/${encodeURIComponent(service)}`;
}
