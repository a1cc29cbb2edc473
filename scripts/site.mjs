/**
 * Implements `npm run docs`: builds the documentation site with VitePress, including the SDK's API
 * reference from typedoc. The tools are a separate package (scripts/docs), so that `npm start` and
 * `npm test` do not install them.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { stagePages } from './docs/pages.mjs';
import { npm } from './npm.mjs';
import { packagesAreCurrent, root } from './staleness.mjs';

const TOOL_DIR = join(root, 'scripts', 'docs');
const SOURCE_DIR = join(root, '.site', 'source');

/** @type {import('node:child_process').SpawnSyncOptions} */
const SPAWN_OPTIONS = { cwd: TOOL_DIR, stdio: 'inherit' };

function exitOnFailure({ status }) {
  if (status !== 0) process.exit(status ?? 1);
}

function runTool(program, ...args) {
  exitOnFailure(
    spawnSync(process.execPath, [join('node_modules', program), ...args], SPAWN_OPTIONS),
  );
}

const { values } = parseArgs({
  options: { serve: { type: 'boolean' }, base: { type: 'string', default: '/' } },
});
if (!packagesAreCurrent(TOOL_DIR)) exitOnFailure(npm(['ci', '--no-progress'], SPAWN_OPTIONS));
rmSync(join(root, '.site'), { recursive: true, force: true });
stagePages(SOURCE_DIR);
runTool('typedoc/bin/typedoc', '--out', join(SOURCE_DIR, 'api'));
cpSync(join(root, 'src', 'ui', 'icon.svg'), join(SOURCE_DIR, 'public', 'icon.svg'));
// Vite resolves Vue from the directory of each page.
symlinkSync(join(TOOL_DIR, 'node_modules'), join(root, '.site', 'node_modules'), 'junction');
mkdirSync(join(SOURCE_DIR, '.vitepress'));
writeFileSync(
  join(SOURCE_DIR, '.vitepress', 'config.mjs'),
  `import { createConfig } from '../../../scripts/docs/config.mjs';
export default createConfig(${JSON.stringify(values.base)});\n`,
);
runTool('vitepress/bin/vitepress.js', 'build', SOURCE_DIR);
process.stdout.write('The site is in .site/html. Any static web server can serve it.\n');
if (values.serve) runTool('vitepress/bin/vitepress.js', 'preview', SOURCE_DIR);
