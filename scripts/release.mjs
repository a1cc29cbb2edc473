/**
 * Builds all release artifacts into one directory: `npm run release -- [--out DIR] [--scope @NAME]`.
 * The script publishes nothing; its last line of output is the next command to run.
 * CONTRIBUTING.md describes each artifact.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { npm } from './npm.mjs';
import { packChart } from './release/chart.mjs';
import { buildImageArchive, checkImagePrerequisites } from './release/image.mjs';
import { getRepositoryUrl, rewriteLinks } from './release/links.mjs';
import { buildSingleExecutable, checkSeaPrerequisites } from './release/one-file.mjs';
import { packPackages } from './release/packages.mjs';
import { root } from './staleness.mjs';

const CHECKSUMS_FILE = 'SHA256SUMS';

const { values } = parseArgs({
  options: {
    out: { type: 'string', default: 'release' },
    // Adds copies of the npm packages under this scope, for a private registry.
    scope: { type: 'string' },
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
function prepareOutputDir(outDir) {
  const names = existsSync(outDir) ? readdirSync(outDir) : [];
  if (names.length > 0 && !names.includes(CHECKSUMS_FILE))
    throw new Error(
      `${outDir} contains files that are not from a release: pass an empty directory with --out`,
    );
  rmSync(outDir, { recursive: true, force: true });
  mkdirSync(outDir, { recursive: true });
  // Mark the directory now, so that the files of a failed run do not block the next one.
  writeFileSync(join(outDir, CHECKSUMS_FILE), '');
}

/** Returns the changelog section for this version, or the "Unreleased" section if there is none. */
function buildReleaseNotes() {
  const sections = readFileSync(join(root, 'CHANGELOG.md'), 'utf8').split(/^(?=## )/m);
  const findSection = (title) => sections.find((section) => section.startsWith(`## ${title}`));
  const section = findSection(version) ?? findSection('Unreleased');
  const text = section.replace(/^## .*/, `# ${name} ${version}`);
  const linkContext = {
    name: 'CHANGELOG.md',
    packed: new Set(),
    repository: getRepositoryUrl(repository),
  };
  return rewriteLinks(text, { ...linkContext, version });
}

/**
 * Returns the CycloneDX SBOM of the production dependencies of `rollcall`. Those of
 * `rollcall-client` are a subset.
 */
function generateSbom() {
  const npmArgs = ['sbom', '--omit=dev', '--sbom-format=cyclonedx'];
  const { status, stdout, stderr } = npm(npmArgs, { cwd: root, maxBuffer: 64 * 1024 * 1024 });
  if (status !== 0) throw new Error(`npm sbom failed\n${stderr}`);
  const sbom = JSON.parse(stdout);
  // npm names the root component after the checkout directory, so set the package name instead.
  sbom.metadata.component.name = name;
  return `${JSON.stringify(sbom, undefined, 2)}\n`;
}

function computeChecksums(outDir) {
  const lines = readdirSync(outDir)
    .filter((file) => file !== CHECKSUMS_FILE)
    .map((file) => {
      const sum = createHash('sha256').update(readFileSync(join(outDir, file)));
      return `${sum.digest('hex')}  ${file}\n`;
    });
  return lines.join('');
}

/** Prints the step that is about to start, and the time since the script started. */
function reportStep(description) {
  process.stdout.write(`[${process.uptime().toFixed(0).padStart(3)} s] ${description}\n`);
}

/** Returns how to publish. Only scoped packages can be, because `rollcall` on npm is unrelated. */
function describePublishing(outDir, scope, packages) {
  if (scope === undefined)
    return 'To build packages for a private registry, run:\n  npm run release -- --scope @NAME';
  const commands = packages.map((file) => `npm publish ${join(outDir, file)}`);
  return `To publish, run:\n  npm config set ${scope}:registry URL\n  ${commands.join(' && ')}`;
}

async function release(outDir) {
  const { scope } = values;
  if (scope !== undefined && !/^@[a-z0-9][a-z0-9._-]*$/.test(scope))
    throw new Error(`invalid --scope "${scope}": pass a lowercase npm scope, such as @acme`);
  prepareOutputDir(outDir);
  reportStep('packing the npm packages and the Helm chart');
  packPackages(outDir);
  const scopedPackages = scope === undefined ? [] : packPackages(outDir, scope);
  packChart(outDir, version);
  const otherNode = values['other-node'];
  for (const node of [process.execPath, ...(otherNode === undefined ? [] : [resolve(otherNode)])]) {
    reportStep(`building the single executable from ${node}`);
    const skipReason = checkSeaPrerequisites(node);
    if (skipReason === undefined) await buildSingleExecutable(outDir, version, node);
    else process.stdout.write(`skipping the single executable: ${skipReason}\n`);
  }
  const imageSkipReason = checkImagePrerequisites();
  if (imageSkipReason === undefined) await buildImageArchive(outDir, version, reportStep);
  else process.stdout.write(`skipping the container image: ${imageSkipReason}\n`);
  reportStep('writing the release notes, the SBOM and the checksums');
  writeFileSync(join(outDir, 'NOTES.md'), buildReleaseNotes());
  writeFileSync(join(outDir, 'sbom.cdx.json'), generateSbom());
  writeFileSync(join(outDir, CHECKSUMS_FILE), computeChecksums(outDir));
  for (const file of readdirSync(outDir)) process.stdout.write(`${join(outDir, file)}\n`);
  if (repository === undefined)
    process.stdout.write(
      'package.json has no repository field: links to files outside the packages become plain text\n',
    );
  const nextStep = describePublishing(outDir, scope, scopedPackages);
  process.stdout.write(`\nNothing has been published. ${nextStep}\n`);
}

try {
  await release(resolve(values.out));
} catch (error) {
  process.stderr.write(`release: ${error.message}\n`);
  process.exitCode = 1;
}
