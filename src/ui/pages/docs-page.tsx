/** The Documentation page: a table of contents, and the documents that the build has rendered. */
import { useLayoutEffect, useRef } from 'preact/hooks';
import { lazy } from '../components/lazy.js';
import { useView } from '../data/view-feed.js';
import { usePageTitle } from '../layout/page-title.js';
import { buildHref, currentRoute, routeToHref } from '../router.js';
import { identifyEntry } from '../scroll-position.js';
import { DOCUMENTS } from './documents.js';
import './docs-page.css';

const GROUPS = [...new Set(DOCUMENTS.map(({ group }) => group))];

const ARTICLES = new Map(
  DOCUMENTS.map(({ name, load }) => [
    name,
    lazy(async () => {
      const { html } = await load();
      return () => <Article html={html} />;
    }),
  ]),
);

export function DocsPage() {
  const name = currentRoute.value.names.join('/');
  // The top bar needs the metadata of a view.
  useView('docs', {});
  usePageTitle(DOCUMENTS.find((entry) => entry.name === name)?.title);
  const LazyArticle = ARTICLES.get(name);
  if (LazyArticle !== undefined)
    return (
      <>
        <p class="crumbs">
          <a href={buildHref('docs')}>Documentation</a>
        </p>
        <LazyArticle />
      </>
    );
  return <TableOfContents name={name} />;
}

/** `name` is that of the unknown page that the route asks for, or empty. */
function TableOfContents({ name }: { readonly name: string }) {
  useReadingPosition();
  return (
    <>
      <h1>Documentation</h1>
      {name !== '' && <p class="error">There is no page “{name}”.</p>}
      <div class="document-groups">
        {GROUPS.map((heading) => (
          <section key={heading} class="card">
            <h2>{heading}</h2>
            <ul>
              {DOCUMENTS.filter((entry) => entry.group === heading).map((entry) => (
                <li key={entry.name}>
                  <a href={buildHref('docs', entry.name.split('/'))}>{entry.title}</a>
                </li>
              ))}
            </ul>
          </section>
        ))}
      </div>
    </>
  );
}

/** `html` is part of the build, and contains no data of the cluster. */
function Article({ html }: { readonly html: string }) {
  const ref = useRef<HTMLElement>(null);
  useLayoutEffect(() => {
    ref.current!.innerHTML = html;
    // Links keep the current namespace.
    for (const link of ref.current!.querySelectorAll<HTMLAnchorElement>('a[href^="#"]'))
      link.href = routeToHref(link.hash.slice(1));
  }, [html]);
  useReadingPosition();
  return <article ref={ref} class="document" />;
}

interface ReadingPosition {
  readonly scrollY: number;
  /** The index of the link by which the user left, among those of `listLinks`. */
  readonly linkIndex: number;
}

/** The reading position of each entry of the browser's history, by the ID in its state. */
const positions = new Map<number, ReadingPosition>();

const listLinks = () => [...document.querySelectorAll<HTMLElement>('main a')];

/**
 * Scrolls to where the user left this history entry, or else to the route's section, and moves the
 * focus there. The browser cannot, because it does that before the document is rendered.
 */
function useReadingPosition(): void {
  const route = currentRoute.value;
  useLayoutEffect(() => {
    const entryId = identifyEntry();
    const position = positions.get(entryId);
    // The microtask runs after the application shell has scrolled a new route to the top.
    queueMicrotask(() => (position ? returnTo(position) : showSection(route.query.section)));
    const savePosition = ({ type, target }: Event) => {
      if (history.state?.entryId !== entryId) return;
      const linkIndex =
        type === 'click'
          ? listLinks().findIndex((link) => link.contains(target as Node))
          : (positions.get(entryId)?.linkIndex ?? -1);
      positions.set(entryId, { scrollY, linkIndex });
    };
    const listeners = new AbortController();
    for (const type of ['scroll', 'click'])
      addEventListener(type, savePosition, { signal: listeners.signal });
    return () => listeners.abort();
  }, [route]);
}

function showSection(name: string | undefined): void {
  const heading = document.getElementById(`section-${name}`);
  heading?.scrollIntoView();
  continueFrom(heading);
}

function returnTo(position: ReadingPosition): void {
  scrollTo(0, position.scrollY);
  const candidates = [
    listLinks()[position.linkIndex],
    ...document.querySelectorAll<HTMLElement>('main :is(h1, h2, h3, h4, p, li, tr, pre)'),
  ];
  continueFrom(candidates.find((element) => element !== undefined && isInViewport(element)));
}

function isInViewport(element: HTMLElement): boolean {
  const { top, bottom } = element.getBoundingClientRect();
  return bottom > 0 && top < innerHeight;
}

/** Focuses an element, so that Tab continues from it, unless the user is typing. */
function continueFrom(element: HTMLElement | null | undefined): void {
  if (!element || document.activeElement?.matches('input, textarea')) return;
  if (element.tabIndex < 0) element.tabIndex = -1;
  element.focus({ preventScroll: true });
}
