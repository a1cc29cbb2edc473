/**
 * Packs the two npm packages of a build. `rollcall` contains everything. `rollcall-client` contains
 * the SDK entry points except the test cluster, plus the files that they import. It omits the
 * dependencies that only the server and the CLI need, and those of the integrations are optional
 * peers.
 */
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, posix, relative, sep } from 'node:path';
import { collectDependencies } from '../import-graph.mjs';
import { npm } from '../npm.mjs';
import { root } from '../staleness.mjs';
import { getRepositoryUrl, rewriteLinks } from './links.mjs';

const CLIENT_DIR = join(root, 'scripts', 'release', 'client');
/**
 * Fields of package.json that only matter for developing this repository. They are removed from the
 * published packages.
 */
const DEV_ONLY_FIELDS = [
  'scripts',
  'devDependencies',
  'bundleDependencies',
  'overrides',
  'allowScripts',
];
const GRPC = '@grpc/grpc-js';
const SERVER_ONLY_EXPORTS = ['./testing'];
const CLIENT_DOCS = [
  'docs/guides/sdk.md',
  'docs/guides/balancing.md',
  'docs/guides/integrations.md',
  'docs/guides/recipes.md',
  'docs/reference/balancing.md',
  'docs/reference/sdk.md',
];

const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'));

/**
 * Packs both npm packages into the output directory and returns the file names of the tarballs.
 * With a `scope` such as `@acme`, their names and their installation instructions have that scope.
 */
export function packPackages(outDir, scope = '') {
  const manifest = readJson(join(root, 'package.json'));
  return [describeClient(manifest), describeFullPackage(manifest)].map((contents) =>
    pack(contents, outDir, scope),
  );
}

/** Packs only `rollcall-client` into the output directory, and returns the tarball's name. */
export function packClient(outDir) {
  return pack(describeClient(readJson(join(root, 'package.json'))), outDir, '');
}

function describeFullPackage(manifest) {
  const { files } = runNpmPack(['--dry-run'], root);
  const names = files
    .map(({ path }) => path)
    .filter((path) => path !== 'package.json' && !path.startsWith('node_modules/'));
  const sources = new Map(names.map((name) => [name, join(root, name)]));
  return { manifest: omit(manifest, DEV_ONLY_FIELDS), sources };
}

function describeClient(manifest) {
  const exports = omit(manifest.exports, SERVER_ONLY_EXPORTS);
  const entries = Object.values(exports).filter(({ types }) => types !== undefined);
  const getEntryPaths = (kind) => entries.map((entry) => join(root, entry[kind]));
  const runtimeImports = collectDependencies(getEntryPaths('default'));
  const typeImports = collectDependencies(getEntryPaths('types'));
  const names = [...runtimeImports.files, ...typeImports.files].map((file) =>
    relative(root, file).replaceAll(sep, '/'),
  );
  const sources = new Map(
    [...names, 'dist/library/package.json', 'LICENSE', ...CLIENT_DOCS].map((name) => [
      name,
      join(root, name),
    ]),
  );
  sources.set('README.md', join(CLIENT_DIR, 'README.md'));
  const clientManifest = readJson(join(CLIENT_DIR, 'package.json'));
  const dependencyNames = [...runtimeImports.packages]
    .filter((name) => !(name in clientManifest.peerDependencies))
    .sort();
  const client = {
    ...omit(manifest, [...DEV_ONLY_FIELDS, 'bin', 'files']),
    ...clientManifest,
    exports,
    dependencies: Object.fromEntries(
      dependencyNames.map((name) => [name, manifest.dependencies[name]]),
    ),
    peerDependenciesMeta: Object.fromEntries(
      Object.keys(clientManifest.peerDependencies).map((name) => [name, { optional: true }]),
    ),
  };
  const grpcEntry = posix.normalize(exports['./grpc'].default);
  const grpcCheck = createPeerCheck('rollcall/grpc', GRPC, clientManifest.peerDependencies[GRPC]);
  return { manifest: client, sources, preambles: new Map([[grpcEntry, grpcCheck]]) };
}

/**
 * Returns code for the top of an entry point, which says how to install a missing optional peer. It
 * loads the peer, because `require.resolve` would fail in an application's bundle.
 */
function createPeerCheck(entry, peer, range) {
  const message = `${entry} needs the package ${peer}, which is not installed. Run: npm install "${peer}@${range}"`;
  return `try {
	require("${peer}");
} catch (cause) {
	if (cause.code !== "MODULE_NOT_FOUND" || !cause.message.includes("'${peer}'")) throw cause;
	throw Object.assign(new Error(${JSON.stringify(message)}, { cause }), { code: cause.code });
}
`;
}

/** Replaces the example scope of a document, in package names and in the names of tarballs. */
const applyScope = (text, scope) =>
  text.replace(/(?<=@)acme\b|\bacme(?=-rollcall)/g, scope.slice(1));

const omit = (object, keys) =>
  Object.fromEntries(Object.entries(object).filter(([key]) => !keys.includes(key)));

/**
 * Packs one npm package and returns the tarball's name. `sources` maps each path in the package to
 * the file to copy there, and `preambles` maps some of them to code that precedes the file's own.
 */
function pack({ manifest, sources, preambles = new Map() }, outDir, scope) {
  const stagingDir = mkdtempSync(join(tmpdir(), 'rollcall-pack-'));
  try {
    const { version } = manifest;
    const packed = new Set(sources.keys());
    const repository = getRepositoryUrl(manifest.repository);
    for (const [name, source] of sources) {
      const target = join(stagingDir, name);
      mkdirSync(dirname(target), { recursive: true });
      if (preambles.has(name))
        writeFileSync(target, preambles.get(name) + readFileSync(source, 'utf8'));
      else if (!name.endsWith('.md')) cpSync(source, target);
      else {
        const original = readFileSync(source, 'utf8');
        const text = scope === '' ? original : applyScope(original, scope);
        writeFileSync(target, rewriteLinks(text, { name, packed, repository, version }));
      }
    }
    const named = scope === '' ? manifest : { ...manifest, name: `${scope}/${manifest.name}` };
    writeFileSync(join(stagingDir, 'package.json'), `${JSON.stringify(named, undefined, 2)}\n`);
    return runNpmPack(['--pack-destination', outDir], stagingDir).filename;
  } finally {
    rmSync(stagingDir, { recursive: true, force: true });
  }
}

/** Runs `npm pack`, and returns its description of the package. */
function runNpmPack(flags, cwd) {
  const args = ['pack', '--json', '--ignore-scripts', ...flags];
  const { status, stdout, stderr, error } = npm(args, { cwd, maxBuffer: 64 * 1024 * 1024 });
  // npm 11 prints an array, and npm 12 an object with the package names as keys.
  if (status === 0) return Object.values(JSON.parse(stdout))[0];
  throw new Error(`npm ${args.join(' ')} failed\n${error ?? stderr}`);
}
