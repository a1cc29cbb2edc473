/**
 * Imports an entry point of the package and prints the URL of every module that it loads.
 * Arguments: the entry point below dist/ (a directory or a file), and optionally "start" to run a
 * test cluster first.
 */
import { writeSync } from 'node:fs';
import { registerHooks } from 'node:module';

registerHooks({
  resolve(specifier, context, next) {
    const found = next(specifier, context);
    writeSync(1, `${found.url}\n`);
    return found;
  },
});
const [entry, action] = process.argv.slice(2);
const file = entry.endsWith('.js') ? entry : `${entry}/index.js`;
const { startTestCluster } = await import(`../../../dist/${file}`);
if (action === 'start') await (await startTestCluster()).close();
