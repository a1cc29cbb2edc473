/**
 * Builds all release artifacts into one directory: `npm run release [-- --out DIR]`. The script
 * publishes nothing; its last line of output is the command that publishes.
 * docs/internals/releasing.md describes each artifact.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { npm } from './npm.mjs';
import { makeImage, noImage } from './release/image.mjs';
import { addressOf, withLiveLinks } from './release/links.mjs';
import { buildOneFile, notInOneFile } from './release/one-file.mjs';
import { packPackages } from './release/packages.mjs';
import { root } from './staleness.mjs';

const SUMS = 'SHA256SUMS';

const { values } = parseArgs({
  options: {
    out: { type: 'string', default: 'release' },
    // Path of a Node.js executable for another CPU architecture, which runs on this machine under
    // emulation.
    'other-node': { type: 'string' },
  },
});
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const { name, version, repository } = manifest;

/**
 * Creates an empty output directory. Deletes existing contents only if they come from an earlier
 * release, and throws otherwise.
 */
function prepare(folder) {
  const names = existsSync(folder) ? readdirSync(folder) : [];
  if (names.length > 0 && !names.includes(SUMS))
    throw new Error(`${folder} contains files that are not from a release: pass an empty directory with --out`);
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
}

/** Returns the changelog section for this version, or the "Unreleased" section if there is none. */
function notes() {
  const sections = readFileSync(join(root, 'CHANGELOG.md'), 'utf8').split(/^(?=## )/m);
  const named = (title) => sections.find((section) => section.startsWith(`## ${title}`));
  const section = named(version) ?? named('Unreleased');
  const text = section.replace(/^## .*/, `# ${name} ${version}`);
  const place = { name: 'CHANGELOG.md', packed: new Set(), repository: addressOf(repository) };
  return withLiveLinks(text, { ...place, version });
}

/**
 * Returns the CycloneDX SBOM of the production dependencies of `rollcall`. Those of
 * `rollcall-client` are a subset.
 */
function contents() {
  const asked = ['sbom', '--omit=dev', '--sbom-format=cyclonedx'];
  const { status, stdout, stderr } = npm(asked, { cwd: root, maxBuffer: 64 * 1024 * 1024 });
  if (status !== 0) throw new Error(`npm sbom failed\n${stderr}`);
  const list = JSON.parse(stdout);
  // npm names the root component after the checkout directory, so set the package name instead.
  list.metadata.component.name = name;
  return `${JSON.stringify(list, undefined, 2)}\n`;
}

function sums(folder) {
  const lines = readdirSync(folder).map((file) => {
    const sum = createHash('sha256').update(readFileSync(join(folder, file)));
    return `${sum.digest('hex')}  ${file}\n`;
  });
  return lines.join('');
}

async function release(folder) {
  prepare(folder);
  const packages = packPackages(folder);
  const other = values['other-node'];
  for (const node of [process.execPath, ...(other === undefined ? [] : [resolve(other)])]) {
    const obstacle = notInOneFile(node);
    if (obstacle === undefined) await buildOneFile(folder, version, node);
    else process.stdout.write(`skipping the single executable: ${obstacle}\n`);
  }
  const missing = noImage();
  if (missing === undefined) await makeImage(folder, version);
  else process.stdout.write(`skipping the container image: ${missing}\n`);
  writeFileSync(join(folder, 'NOTES.md'), notes());
  writeFileSync(join(folder, 'sbom.cdx.json'), contents());
  writeFileSync(join(folder, SUMS), sums(folder));
  for (const file of readdirSync(folder)) process.stdout.write(`${join(folder, file)}\n`);
  if (repository === undefined)
    process.stdout.write(
      'package.json has no repository field: links to files outside the packages become plain text\n',
    );
  const publish = packages.map((file) => `npm publish ${join(folder, file)}`).join(' && ');
  process.stdout.write(`\nNothing has been published. To publish, run:\n  ${publish}\n`);
}

try {
  await release(resolve(values.out));
} catch (error) {
  process.stderr.write(`release: ${error.message}\n`);
  process.exitCode = 1;
}
