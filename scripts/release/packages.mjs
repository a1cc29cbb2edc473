/**
 * Packs the two npm packages of a build. `rollcall` contains everything. `rollcall-client` contains
 * the SDK entry points except the test cluster, plus the files that they import. It omits the
 * dependencies that only the server and the CLI need.
 */
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { npm } from '../npm.mjs';
import { reachableFrom } from '../reachable.mjs';
import { root } from '../staleness.mjs';
import { addressOf, withLiveLinks } from './links.mjs';

const CLIENT = join(root, 'scripts', 'release', 'client');
/**
 * Fields of package.json that only matter for developing this repository. They are removed from the
 * published packages.
 */
const OURS = ['scripts', 'devDependencies', 'overrides', 'allowScripts'];
const MEMBERS_ONLY = ['./testing'];
const CLIENT_DOCS = [
  'docs/guides/sdk.md',
  'docs/guides/balancing.md',
  'docs/guides/integrations.md',
];

const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'));

/** Packs both npm packages into the output directory and returns the file names of the tarballs. */
export function packPackages(folder) {
  const manifest = readJson(join(root, 'package.json'));
  return [packClient(manifest, folder), packWhole(manifest, folder)];
}

function packWhole(manifest, folder) {
  const [{ files }] = JSON.parse(run(['pack', '--dry-run', '--json', '--ignore-scripts'], root));
  const names = files.map(({ path }) => path).filter((path) => path !== 'package.json');
  const sources = new Map(names.map((name) => [name, join(root, name)]));
  return pack(without(manifest, OURS), sources, folder);
}

function packClient(manifest, folder) {
  const isOfClient = ([name]) => !MEMBERS_ONLY.includes(name);
  const exports = Object.fromEntries(Object.entries(manifest.exports).filter(isOfClient));
  const entries = Object.values(exports).filter(({ types }) => types !== undefined);
  const pathsOf = (kind) => entries.map((entry) => join(root, entry[kind]));
  const programs = reachableFrom(pathsOf('default'));
  const shown = reachableFrom(pathsOf('types'));
  const names = [...programs.files, ...shown.files].map((file) => relative(root, file));
  const sources = new Map(
    [...names, 'dist/library/package.json', 'LICENSE', ...CLIENT_DOCS].map((name) => [
      name,
      join(root, name),
    ]),
  );
  sources.set('README.md', join(CLIENT, 'README.md'));
  const own = readJson(join(CLIENT, 'package.json'));
  const needed = [...programs.packages].filter((name) => !(name in own.peerDependencies)).sort();
  const { testing, ...typesVersions } = manifest.typesVersions['*'];
  const client = {
    ...without(manifest, [...OURS, 'bin', 'files']),
    ...own,
    exports,
    typesVersions: { '*': typesVersions },
    dependencies: Object.fromEntries(needed.map((name) => [name, manifest.dependencies[name]])),
    peerDependenciesMeta: Object.fromEntries(
      Object.keys(own.peerDependencies).map((name) => [name, { optional: true }]),
    ),
  };
  return pack(client, sources, folder);
}

const without = (object, keys) =>
  Object.fromEntries(Object.entries(object).filter(([key]) => !keys.includes(key)));

/**
 * Packs one npm package and returns the tarball's name. `sources` maps each path in the package to
 * the file to copy there.
 */
function pack(manifest, sources, folder) {
  const stage = mkdtempSync(join(tmpdir(), 'rollcall-pack-'));
  try {
    const { version } = manifest;
    const packed = new Set(sources.keys());
    const repository = addressOf(manifest.repository);
    for (const [name, source] of sources) {
      const target = join(stage, name);
      mkdirSync(dirname(target), { recursive: true });
      if (!name.endsWith('.md')) cpSync(source, target);
      else {
        const text = readFileSync(source, 'utf8');
        writeFileSync(target, withLiveLinks(text, { name, packed, repository, version }));
      }
    }
    writeFileSync(join(stage, 'package.json'), `${JSON.stringify(manifest, undefined, 2)}\n`);
    const asked = ['pack', '--json', '--ignore-scripts', '--pack-destination', folder];
    return JSON.parse(run(asked, stage))[0].filename;
  } finally {
    rmSync(stage, { recursive: true, force: true });
  }
}

function run(args, cwd) {
  const { status, stdout, stderr, error } = npm(args, { cwd, maxBuffer: 64 * 1024 * 1024 });
  if (status === 0) return stdout;
  throw new Error(`npm ${args.join(' ')} failed\n${error ?? stderr}`);
}
