/** The query parameters of a web UI view. */
import { invalidArgument } from '../../../common/model/errors.js';
import type { ListPage } from '../../../common/model/ui-views.js';
import { UI_ROWS_MAX } from '../limits.js';

export type Query = Readonly<Record<string, string | undefined>>;

/** Parses a non-negative integer parameter. Returns 0 if it is absent. */
export function parseCount(text = '0'): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw invalidArgument(`"${text}" is not a whole number`);
}

/** Normalizes the text of a search box, so that case and pasted spaces do not matter. */
export function parseSearchText(text = ''): string {
  return text.trim().toLowerCase();
}

/**
 * Returns the page of a list that begins at the parameter `from`. If the list has become too short
 * for that, it returns the last page, so that a page is empty only if the list is.
 */
export function selectPage<Row>(list: readonly Row[], query: Query): ListPage<Row> {
  const requested = parseCount(query.from);
  const lastPage = Math.max(0, Math.ceil(list.length / UI_ROWS_MAX) - 1);
  const from = requested < list.length ? requested : lastPage * UI_ROWS_MAX;
  return { rows: list.slice(from, from + UI_ROWS_MAX), from, matching: list.length };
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
