/** Collects the pages of the site: README.md, and everything that is reachable from it by links. */
import { cpSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, extname, join, posix } from 'node:path';
import { listFiles, root } from '../staleness.mjs';

/** Files that are not on the site. A link to one becomes text. */
const SOURCE_CODE = /^(src|test|scripts|\.)/;
const IMAGE = /\.(png|svg)$/;
const LANGUAGES = { '.mjs': 'js', '.proto': 'proto', '.sh': 'sh', '.yaml': 'yaml', '.ts': 'ts' };
/** Matches a code block or span, which stays unchanged, or else a link. */
const LINK = /```[\s\S]*?```|`[^`]+`|\[((?:`[^`]+`|[^[\]`])+)\]\(([^)\s]+)\)/g;

/** Returns the path on the site for a file or directory of the repository. */
export function toSitePath(file) {
  if (IMAGE.test(file)) return `/${file}`;
  if (file.endsWith('.md')) return `/${file.replace(/README\.md$/, 'index.md')}`;
  return `/files/${file.replace(/\/$/, '').replaceAll('.', '-')}.md`;
}

/** Writes the pages and their images to `dir`. Throws if a link names a missing file. */
export function stagePages(dir) {
  cpSync(join(root, 'docs', 'img'), join(dir, 'docs', 'img'), { recursive: true });
  // The loop also visits the files that `rewriteLinks` adds.
  const files = new Set(['README.md']);
  for (const file of files) {
    const target = join(dir, toSitePath(file));
    mkdirSync(dirname(target), { recursive: true });
    if (IMAGE.test(file)) cpSync(join(root, file), target);
    else
      writeFileSync(target, file.endsWith('.md') ? rewriteLinks(file, files) : renderFiles(file));
  }
}

const read = (file) => readFileSync(join(root, file), 'utf8');

function rewriteLinks(file, files) {
  return read(file)
    .replace(/ (src|srcset)="(?=\w)/g, ' $1="./')
    .replace(LINK, (match, text, href) => {
      if (href === undefined || href.startsWith('#') || URL.canParse(href)) return match;
      const [path, anchor] = href.split('#');
      const target = posix.join(posix.dirname(file), path);
      if (SOURCE_CODE.test(target))
        return `<span title="${target} in the repository">${text}</span>`;
      files.add(target);
      return `[${text}](${toSitePath(target)}${anchor ? `#${anchor}` : ''})`;
    });
}

/** Renders a page that shows a file, or the files of a directory. */
function renderFiles(path) {
  const toBlock = (file) =>
    `~~~~${LANGUAGES[extname(file)] ?? 'text'}\n${read(file).trimEnd()}\n~~~~\n`;
  const blocks = statSync(join(root, path)).isDirectory()
    ? listFiles(path).map((file) => `## \`${posix.relative(path, file)}\`\n\n${toBlock(file)}`)
    : [toBlock(path)];
  return `---\nsearch: false\n---\n\n# \`${path}\`\n\n${blocks.join('\n')}`;
}
