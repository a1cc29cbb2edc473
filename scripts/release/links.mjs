/**
 * Rewrites links in Markdown documents that ship in an npm package, where the rest of the
 * repository is missing. A link to a packaged file stays as it is. Any other relative link points
 * to the public repository, or becomes plain text if there is no repository URL.
 */
import { posix } from 'node:path';

const EXTERNAL_LINK = /^(https?:|mailto:|#)/;
const PICTURE = /<picture>[\s\S]*?<\/picture>\n*/g;
const LINK = /(!?)\[((?:[^[\]]|\[[^\]]*\])*)\]\(([^)\s]+)\)/g;

/**
 * Rewrites the links of one document. `name` is the document's path in the package, `packed` is the
 * set of all paths in the package, and `repository` is the repository URL, if there is one.
 */
export function rewriteLinks(text, { name, packed, repository, version }) {
  const resolveLink = (link, kind) => {
    if (EXTERNAL_LINK.test(link)) return link;
    const path = posix.join(posix.dirname(name), link);
    if (packed.has(path.replace(/#.*/, ''))) return link;
    return repository && `${repository}/${kind}/v${version}/${path}`;
  };
  const rewritePicture = (element) =>
    element.replace(
      /(src|srcset)="([^"]+)"/g,
      (_, key, link) => `${key}="${resolveLink(link, 'raw')}"`,
    );
  return text
    .replace(PICTURE, (element) => (repository ? rewritePicture(element) : ''))
    .replace(LINK, (_, imageMarker, label, link) => {
      const target = resolveLink(link, imageMarker ? 'raw' : 'blob');
      if (target) return `${imageMarker}[${label}](${target})`;
      return imageMarker ? '' : label;
    });
}

/** Converts the `repository` field of package.json to a URL that a browser can open. */
export function getRepositoryUrl(repository) {
  const url = typeof repository === 'string' ? repository : repository?.url;
  return url?.replace(/^git\+/, '').replace(/\.git$/, '');
}
