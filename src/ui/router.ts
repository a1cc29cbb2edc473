/**
 * The web UI's hash router. The route is the URL fragment, as in `#services/web?tab=departures`. It holds
 * all view state, so that a link, a new tab or another member shows the same view. Names are
 * untrusted, so each segment is encoded separately.
 */
import { computed, signal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';
import { leaveHistoryEntry } from './scroll-position.js';

const PAGES = [
  'overview',
  'services',
  'hosts',
  'locks',
  'tree',
  'events',
  'cluster',
  'find',
  'docs',
] as const;
export type Page = (typeof PAGES)[number];

export interface Route {
  readonly page: Page;
  /** The path segments after the page: a service name, or the segments of a node's path. */
  readonly names: readonly string[];
  readonly query: Readonly<Record<string, string>>;
}

const DEFAULT_ROUTE: Route = { page: 'overview', names: [], query: {} };

function parseRoute(text: string): Route {
  const [path = '', query = ''] = text.split(/\?(.*)/s);
  const [page, ...names] = path.split('/').map(decodeSegment);
  const knownPage = PAGES.find((name) => name === page);
  if (knownPage === undefined) return DEFAULT_ROUTE;
  return {
    page: knownPage,
    names: names.filter((name) => name !== ''),
    query: Object.fromEntries(new URLSearchParams(query)),
  };
}

/**
 * Decodes a path segment, tolerating invalid encoding so that a truncated link does not crash the
 * page.
 */
function decodeSegment(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

export type Query = Readonly<Record<string, string | undefined>>;

/**
 * Appends a query string to a path. Empty values are omitted, so that each route has exactly one
 * URL.
 */
export function withQuery(path: string, query: Query): string {
  const nonEmptyEntries = Object.entries(query).filter(
    ([, value]) => value !== undefined && value !== '',
  );
  const text = new URLSearchParams(nonEmptyEntries as [string, string][]).toString();
  return text === '' ? path : `${path}?${text}`;
}

export function buildHref(page: Page, names: readonly string[] = [], query: Query = {}): string {
  const path = [page, ...names].map(encodeURIComponent).join('/');
  return withQuery(`#${path}`, { namespace: currentRoute.value.query.namespace, ...query });
}

const hash = signal(location.hash);
addEventListener('hashchange', () => {
  if (!confirmLeaving()) history.pushState(null, '', hash.peek());
  // Every write goes to the route's namespace. A reload ensures that no open dialog, Undo button or
  // cached view of one namespace acts on another.
  else if (getNamespace(location.hash) !== getNamespace(hash.peek())) location.reload();
  else {
    leaveHistoryEntry();
    hash.value = location.hash;
  }
});

/** The question that the user must confirm before leaving the current route, if there is one. */
let leaveWarning: string | undefined;
addEventListener('beforeunload', (event) => {
  if (leaveWarning !== undefined) event.preventDefault();
});

function confirmLeaving(): boolean {
  if (leaveWarning !== undefined && !confirm(leaveWarning)) return false;
  leaveWarning = undefined;
  return true;
}

/** Asks before the user leaves the route or closes the tab, as long as `warning` is set. */
export function useLeaveWarning(warning: string | undefined): void {
  useLayoutEffect(() => {
    leaveWarning = warning;
    return () => {
      leaveWarning = undefined;
    };
  }, [warning]);
}

/** Sets the route before the first render, without the reload that a namespace change causes. */
export function setInitialRoute(href: string): void {
  history.replaceState(history.state, '', location.pathname + href);
  hash.value = location.hash;
}

const getNamespace = (text: string): string => parseRoute(text.slice(1)).query.namespace ?? '';

export const currentRoute = computed(() => parseRoute(hash.value.slice(1)));

/** Converts a route sent by the member, such as "services/web?tab=departures", to a link. */
export function routeToHref(text: string): string {
  const { page, names, query } = parseRoute(text);
  return buildHref(page, names, query);
}

/**
 * Updates the current page's query parameters. It replaces the history entry, so that Back does not
 * step through each character typed in a filter.
 */
export function updateQuery(query: Query): void {
  const { page, names, query: currentQuery } = currentRoute.value;
  navigate(buildHref(page, names, { ...currentQuery, ...query }), { replace: true });
}

export function navigate(href: string, { replace = false } = {}): void {
  if (!replace) {
    location.hash = href;
    return;
  }
  history.replaceState(history.state, '', href);
  hash.value = href;
}
