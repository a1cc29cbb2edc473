/** The VitePress configuration of the documentation site. */
import { readIndex, slugify } from '../docs-index.mjs';
import { toSitePath } from './pages.mjs';

const API = { text: 'SDK API', link: '/api/' };
/** Pages for contributors, which would crowd out the guides in the search results. */
const UNSEARCHED =
  /^([A-Z]+\.md|files\/|api\/.*\/internal\/|docs\/design\/|docs\/internals\/(?!guarantees))/;

function createSidebar() {
  return readIndex().map(({ heading, pages }, index) => ({
    text: heading,
    collapsed: index > 0,
    items: [
      ...(heading === 'Reference' ? [API] : []),
      ...pages.map(({ title, file }) => ({ text: title, link: toSitePath(file) })),
    ],
  }));
}

/** Keeps Vue from evaluating the `{{ }}` of templates in code spans. */
function escapeCodeSpans({ renderer: { rules } }) {
  const render = rules.code_inline;
  rules.code_inline = (...args) => render(...args).replace('<code', '<code v-pre');
}

/** Renders a page for the search index. Of the API reference, only names and summaries count. */
function renderForSearch(source, env, markdown) {
  if (UNSEARCHED.test(env.relativePath)) return '';
  const isApi = env.relativePath.startsWith('api/');
  return markdown.render(isApi ? source.split('\n## ', 1)[0] : source, env);
}

/** `base` is the path under which the site is served, such as "/rollcall/". */
export const createConfig = (base) => ({
  title: 'Rollcall',
  description: 'Service discovery, health checks and client-side load balancing',
  base,
  outDir: '../html',
  head: [['link', { rel: 'icon', href: `${base}icon.svg` }]],
  ignoreDeadLinks: 'localhostLinks',
  markdown: {
    anchor: { slugify },
    attrs: { disable: true },
    linkify: false,
    config: escapeCodeSpans,
  },
  vite: { build: { chunkSizeWarningLimit: 4_096 } },
  themeConfig: {
    logo: '/icon.svg',
    nav: [{ text: 'All pages', link: '/docs/' }, { text: 'CLI', link: '/docs/reference/cli' }, API],
    sidebar: createSidebar(),
    outline: [2, 3],
    search: { provider: 'local', options: { _render: renderForSearch } },
  },
});
