/**
 * Bundles the web UI into dist/ui: one HTML document, one script and one style sheet. Asset names
 * contain a content hash, so browsers can cache them indefinitely. Code that only some views need
 * is split into separate chunks.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { rolldown } from 'rolldown';
import { computeDocumentsFingerprint, documentsStampFile, root } from './staleness.mjs';
import { createDocumentsPlugin } from './ui-documents.mjs';

const UI_SOURCE_DIR = join(root, 'src', 'ui');
const UI_OUT_DIR = join(root, 'dist', 'ui');
const ASSETS = join(UI_OUT_DIR, 'assets');

/**
 * Third-party packages bundled into the web UI. Their licenses require that the license text ships
 * with their code.
 */
const BUNDLED_PACKAGES = [
  'preact',
  '@preact/signals',
  '@preact/signals-core',
  'diff',
  'jsonc-parser',
  'uplot',
];

export async function bundleWebUi() {
  const fingerprint = computeDocumentsFingerprint();
  rmSync(documentsStampFile, { force: true });
  rmSync(UI_OUT_DIR, { recursive: true, force: true });
  mkdirSync(ASSETS, { recursive: true });
  const names = {
    SCRIPT: await bundleScript(),
    STYLE: writeHashed('styles.css', minifyCss(readSource('styles.css'))),
    ICON: writeHashed('icon.svg', readSource('icon.svg')),
    ALERT_ICON: writeHashed('icon-alert.svg', readSource('icon-alert.svg')),
  };
  const document = readSource('index.html').replace(/\{(\w+)\}/g, (_, name) => names[name]);
  writeFileSync(join(UI_OUT_DIR, 'index.html'), document);
  writeFileSync(join(UI_OUT_DIR, 'licenses.txt'), collectLicenses());
  writeFileSync(documentsStampFile, fingerprint);
}

/**
 * Turns an imported style sheet into code that applies it, so that a chunk and its styles arrive in
 * one request. The Content Security Policy forbids `<style>`, but allows a constructed style sheet.
 */
const importCss = {
  name: 'import-css',
  load(id) {
    if (!id.endsWith('.css')) return null;
    const code = `
      const sheet = new CSSStyleSheet();
      sheet.replaceSync(${JSON.stringify(minifyCss(readFileSync(id, 'utf8')))});
      document.adoptedStyleSheets.push(sheet);`;
    return { code, moduleType: 'js', moduleSideEffects: true };
  },
};

async function bundleScript() {
  const bundle = await rolldown({
    input: { page: join(UI_SOURCE_DIR, 'main.tsx') },
    platform: 'browser',
    // On a busy machine, the bundler would print a warning about slow plugins.
    checks: { bundlerTimings: false },
    plugins: [importCss, createDocumentsPlugin()],
    // Lets chunks import shared code from the entry script, so that the first view needs no other.
    preserveEntrySignatures: false,
    resolve: { extensionAlias: { '.js': ['.tsx', '.ts', '.js'] } },
    tsconfig: join(UI_SOURCE_DIR, 'tsconfig.json'),
    transform: { target: 'es2022' },
  });
  const { output } = await bundle.write({
    dir: ASSETS,
    entryFileNames: '[name]-[hash].js',
    chunkFileNames: '[name]-[hash].js',
    // Keep all code of the first view in one script, including what it shares with other chunks.
    codeSplitting: { groups: [{ name: 'page', tags: ['$initial'] }] },
    minify: true,
  });
  await bundle.close();
  return output.find((file) => file.type === 'chunk' && file.isEntry).fileName;
}

const readSource = (name) => readFileSync(join(UI_SOURCE_DIR, name), 'utf8');

/**
 * Strips comments and indentation from CSS. Keeps line breaks, because some of them separate
 * selectors.
 */
const minifyCss = (css) => css.replace(/\/\*.*?\*\//gs, '').replace(/\n\s+/g, '\n');

function writeHashed(name, text) {
  const hash = createHash('sha256').update(text).digest('base64url').slice(0, 8);
  const hashedName = name.replace('.', `-${hash}.`);
  writeFileSync(join(ASSETS, hashedName), text);
  return hashedName;
}

function collectLicenses() {
  return BUNDLED_PACKAGES.map((name) => {
    const dir = join(root, 'node_modules', name);
    const file = readdirSync(dir).find((entry) => entry.startsWith('LICENSE'));
    const text = readFileSync(join(dir, file), 'utf8');
    return `${name}\n\n${text.trim()}\n`;
  }).join('\n');
}
