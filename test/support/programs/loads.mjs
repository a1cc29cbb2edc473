/**
 * Imports an entry point of the package and prints the URL of every module that it loads.
 * Arguments: the entry point below dist/ (a directory or a file), and optionally "start" to run a
 * test cluster first.
 */
import { writeSync } from 'node:fs';
import { createRequire, register } from 'node:module';

const hooks = `
import { writeSync } from 'node:fs';
export async function resolve(specifier, context, next) {
  const found = await next(specifier, context);
  writeSync(1, found.url + '\\n');
  return found;
}`;
register(`data:text/javascript,${encodeURIComponent(hooks)}`);
const [entry, action] = process.argv.slice(2);
const file = entry.endsWith('.js') ? entry : `${entry}/index.js`;
const { startTestCluster } = await import(`../../../dist/${file}`);
if (action === 'start') await (await startTestCluster()).close();
const loaded = Object.keys(createRequire(import.meta.url).cache);
writeSync(1, `${loaded.join('\n')}\n`);
