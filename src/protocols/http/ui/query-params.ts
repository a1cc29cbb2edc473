/** The query parameters of a web UI view. */
import { invalidArgument } from '../../../common/model/errors.js';

export type Query = Readonly<Record<string, string>>;

/** Parses a non-negative integer parameter. Returns 0 if it is absent. */
export function parseCount(text = '0'): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw invalidArgument(`"${text}" is not a whole number`);
}

/** Looks up an enum parameter. Returns undefined if it is empty, and throws if it is unknown. */
export function parseChoice<Choice>(
  choices: Readonly<Record<string, Choice>>,
  name = '',
): Choice | undefined {
  if (name === '') return undefined;
  if (Object.hasOwn(choices, name)) return choices[name];
  throw invalidArgument(`"${name}" is not one of ${Object.keys(choices).join(', ')}`);
}

export function toServiceRoute(service: string): string {
  return `services/${encodeURIComponent(service)}`;
}
