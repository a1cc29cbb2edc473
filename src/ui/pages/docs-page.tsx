/** The Documentation page: a table of contents, and the documents that the build has rendered. */
import { useLayoutEffect, useRef } from 'preact/hooks';
import { lazy } from '../components/lazy.js';
import { buildHref, currentRoute, routeToHref } from '../router.js';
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
  const { section } = currentRoute.value.query;
  useLayoutEffect(() => {
    ref.current!.innerHTML = html;
    // Links keep the current namespace.
    for (const link of ref.current!.querySelectorAll<HTMLAnchorElement>('a[href^="#"]'))
      link.href = routeToHref(link.hash.slice(1));
  }, [html]);
  // The microtask runs after the application shell has scrolled a new route to the top.
  useLayoutEffect(
    () => queueMicrotask(() => document.getElementById(`section-${section}`)?.scrollIntoView()),
    [section],
  );
  return <article ref={ref} class="document" />;
}
