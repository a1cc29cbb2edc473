/**
 * `npm run pack:client` writes the package of the SDK alone into the clone, next to the file that
 * `npm pack` writes. Its last line of output is the command that installs the package.
 */
import { join } from 'node:path';
import { packClient } from './release/packages.mjs';
import { root } from './staleness.mjs';

try {
  const file = join(root, packClient(root));
  process.stdout.write(
    `Wrote ${file}. To install it, run in your project:\n  npm install "rollcall@file:${file}"\n`,
  );
} catch (error) {
  process.stderr.write(`pack:client: ${error.message}\n`);
  process.exitCode = 1;
}
