/**
 * Bundles the web UI into dist/ui: one HTML document, one script and one style sheet. Asset names
 * contain a content hash, so browsers can cache them indefinitely. Code that only some views need
 * is split into separate chunks.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { rolldown } from 'rolldown';
import { root } from './staleness.mjs';

const SOURCE = join(root, 'src', 'ui');
const PAGE = join(root, 'dist', 'ui');
const ASSETS = join(PAGE, 'assets');

/**
 * Third-party packages bundled into the web UI. Their licenses require that the license text ships
 * with their code.
 */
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

/**
 * Strips comments and indentation from CSS. Keeps line breaks, because some of them separate
 * selectors.
 */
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
