/**
 * Where somebody is: the part of the address after "#", as in `#services/web?tab=left`. It holds all that makes up the picture, so that a
 * link, a new tab and the other members show the same. Names are strangers' text: each part is encoded alone.
 */
import { computed, signal } from '@preact/signals';

const PAGES = ['overview', 'services', 'values', 'events', 'cluster', 'find'] as const;
export type Page = (typeof PAGES)[number];

export interface Place {
  readonly page: Page;
  /** What follows the page: the service, or the names that lead to a value. */
  readonly names: readonly string[];
  readonly query: Readonly<Record<string, string>>;
}

const START: Place = { page: 'overview', names: [], query: {} };

export function placeFrom(text: string): Place {
  const [path = '', query = ''] = text.split(/\?(.*)/s);
  const [page, ...names] = path.split('/').map(decoded);
  const known = PAGES.find((name) => name === page);
  if (known === undefined) return START;
  return {
    page: known,
    names: names.filter((name) => name !== ''),
    query: Object.fromEntries(new URLSearchParams(query)),
  };
}

/** A link that somebody has cut short must not end the page. */
function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

export type Query = Readonly<Record<string, string | undefined>>;

/** What is empty is left out, so that the same place has one address. */
export function withQuery(path: string, query: Query): string {
  const filled = Object.entries(query).filter(([, value]) => value !== undefined && value !== '');
  const text = new URLSearchParams(filled as [string, string][]).toString();
  return text === '' ? path : `${path}?${text}`;
}

export function hrefOf(page: Page, names: readonly string[] = [], query: Query = {}): string {
  const path = [page, ...names].map(encodeURIComponent).join('/');
  return withQuery(`#${path}`, { namespace: place.value.query.namespace, ...query });
}

const hash = signal(location.hash);
addEventListener('hashchange', () => {
  hash.value = location.hash;
});

export const place = computed(() => placeFrom(hash.value.slice(1)));

/** A place that a member names, as in "services/web?tab=left". */
export function hrefTo(text: string): string {
  const { page, names, query } = placeFrom(text);
  return hrefOf(page, names, query);
}

/** Changes what the present page shows. Going back does not go through each letter of a filter. */
export function refine(query: Query): void {
  const { page, names, query: before } = place.value;
  go(hrefOf(page, names, { ...before, ...query }), { replaces: true });
}

export function go(href: string, { replaces = false } = {}): void {
  if (!replaces) {
    location.hash = href;
    return;
  }
  history.replaceState(null, '', href);
  hash.value = href;
}
