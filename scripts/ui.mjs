/**
 * Bundles the page that members show to browsers into dist/ui: one document, one script and one style sheet, whose names
 * change with their contents, so that browsers may keep them for ever. What only some need is a script of its own.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { rolldown } from 'rolldown';
import { root } from './staleness.mjs';

const SOURCE = join(root, 'src', 'ui');
const PAGE = join(root, 'dist', 'ui');
const ASSETS = join(PAGE, 'assets');

/** Their licences ask to be named where their code is. */
const BUNDLED_PACKAGES = ['preact', '@preact/signals', '@preact/signals-core', 'diff'];

export async function bundlePage() {
  rmSync(PAGE, { recursive: true, force: true });
  mkdirSync(ASSETS, { recursive: true });
  const names = {
    SCRIPT: await bundleScript(),
    STYLE: writeHashed('page.css', withoutComments(readSource('page.css'))),
    ICON: writeHashed('icon.svg', readSource('icon.svg')),
    ALARM: writeHashed('alarm.svg', readSource('alarm.svg')),
  };
  const document = readSource('index.html').replace(/\{(\w+)\}/g, (_, name) => names[name]);
  writeFileSync(join(PAGE, 'index.html'), document);
  writeFileSync(join(PAGE, 'licenses.txt'), licenses());
}

async function bundleScript() {
  const bundle = await rolldown({
    input: { page: join(SOURCE, 'main.tsx') },
    platform: 'browser',
    resolve: { extensionAlias: { '.js': ['.tsx', '.ts', '.js'] } },
    tsconfig: join(SOURCE, 'tsconfig.json'),
    transform: { target: 'es2022' },
  });
  const { output } = await bundle.write({
    dir: ASSETS,
    entryFileNames: '[name]-[hash].js',
    chunkFileNames: '[name]-[hash].js',
    minify: true,
  });
  await bundle.close();
  return output.find(({ isEntry }) => isEntry).fileName;
}

const readSource = (name) => readFileSync(join(SOURCE, name), 'utf8');

/** Indentation goes too; line ends stay, since some of them part selectors. */
const withoutComments = (css) => css.replace(/\/\*.*?\*\//gs, '').replace(/\n\s+/g, '\n');

function writeHashed(name, text) {
  const hash = createHash('sha256').update(text).digest('base64url').slice(0, 8);
  const hashed = name.replace('.', `-${hash}.`);
  writeFileSync(join(ASSETS, hashed), text);
  return hashed;
}

function licenses() {
  return BUNDLED_PACKAGES.map((name) => {
    const text = readFileSync(join(root, 'node_modules', name, 'LICENSE'), 'utf8');
    return `${name}\n\n${text.trim()}\n`;
  }).join('\n');
}
