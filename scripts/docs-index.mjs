/** The order of the documents and the anchors of their headings, for the site and the web UI. */
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { root } from './staleness.mjs';

/**
 * Returns the sections of docs/README.md with the pages that their table rows begin with. A `file`
 * is relative to the repository's root.
 *
 * @returns {{ heading: string, pages: { title: string, file: string }[] }[]}
 */
export function readIndex() {
  const [, ...sections] = readFileSync(join(root, 'docs', 'README.md'), 'utf8').split(/^## /m);
  return sections.map((section) => ({
    heading: section.slice(0, section.indexOf('\n')),
    pages: [...section.matchAll(/^\| \[(.+?)\]\((.+?)\)/gm)].map(([, title, href]) => ({
      title,
      file: posix.join('docs', href),
    })),
  }));
}

/** Returns the anchor that GitHub gives a heading. */
export const slugify = (heading) =>
  heading
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-');
