/**
 * Renders the user documentation for the web UI, so that a member serves the pages of its own
 * version without Internet access. Each page becomes a chunk that is loaded on demand.
 */
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { Marked, Renderer } from 'marked';
import { readIndex, slugify } from './docs-index.mjs';
import { listUiDocuments, root } from './staleness.mjs';

const PAGE_PREFIX = '\0document/';

const toName = (file) => file.slice('docs/'.length, -'.md'.length);
const read = (file) => readFileSync(join(root, file), 'utf8');

/** Returns the bundler plug-in that provides the contents of `src/ui/pages/documents.ts`. */
export function createDocumentsPlugin() {
  const files = listUiDocuments();
  const pages = readIndex()
    .flatMap(({ heading, pages }) => pages.map((page) => ({ ...page, group: heading })))
    .filter(({ file }) => files.includes(file));
  const toEntry = ({ file, title, group }) => {
    const name = toName(file);
    return `{ ...${JSON.stringify({ name, title, group })}, load: () => import(${JSON.stringify(PAGE_PREFIX + name)}) }`;
  };
  return {
    name: 'documents',
    resolveId: (id) => (id.startsWith(PAGE_PREFIX) ? id : null),
    load(id) {
      if (id === join(root, 'src', 'ui', 'pages', 'documents.ts'))
        return `export const DOCUMENTS = [${pages.map(toEntry).join()}];`;
      if (!id.startsWith(PAGE_PREFIX)) return null;
      const html = renderDocument(`docs/${id.slice(PAGE_PREFIX.length)}.md`, files);
      return `export const html = ${JSON.stringify(html)};`;
    },
  };
}

/** Images are left out. A link to a file that is not among `files` becomes text with its path. */
function renderDocument(file, files) {
  const slugCounts = new Map();
  const marked = new Marked({
    renderer: {
      image: () => '',
      html: ({ text }) => (text.startsWith('<!--') ? '' : text.replace(/<(?!br>)/g, '&lt;')),
      // Blocks that scroll sideways must be reachable with the keyboard.
      code(token) {
        return Renderer.prototype.code.call(this, token).replace('<pre', '<pre tabindex="0"');
      },
      table(token) {
        return Renderer.prototype.table.call(this, token).replace('<table', '<table tabindex="0"');
      },
      heading({ tokens, depth, text }) {
        const slug = slugify(text);
        const count = slugCounts.get(slug) ?? 0;
        slugCounts.set(slug, count + 1);
        const id = `section-${slug}${count === 0 ? '' : `-${count}`}`;
        return `<h${depth} id="${id}">${this.parser.parseInline(tokens)}</h${depth}>`;
      },
      link({ href, tokens }) {
        if (URL.canParse(href)) return false;
        const [path, section] = href.split('#');
        const target = path === '' ? file : posix.join(posix.dirname(file), path);
        const text = this.parser.parseInline(tokens);
        return files.includes(target)
          ? `<a href="#docs/${toName(target)}${section ? `?section=${section}` : ''}">${text}</a>`
          : `<span title="${target} in the source release">${text}</span>`;
      },
    },
  });
  return marked.parse(read(file), { async: false });
}
