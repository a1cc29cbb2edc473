/**
 * Builds the container image of cluster/docker without a container engine, as an archive for
 * `docker load` or `podman load`. The root file system is built by running the steps of the
 * Dockerfile. Also writes a Compose file that contains only the cluster members.
 */
import { createHash } from 'node:crypto';
import { createReadStream, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { parse, stringify } from 'yaml';
import { ensureNodeInstalled } from '../node.mjs';
import { root } from '../staleness.mjs';
import { buildImage, run } from './rootfs.mjs';

const DOCKER_DIR = join(root, 'cluster', 'docker');
/**
 * Paths excluded from the image layer. The container engine mounts its own files there, and the
 * current contents belong to the build machine.
 */
const EXCLUDED_MOUNTS = [
  'proc/*',
  'sys/*',
  'dev/*',
  'etc/resolv.conf',
  'etc/hosts',
  'etc/hostname',
].map((path) => `--exclude=./${path}`);
const ARCHITECTURES = { x64: 'amd64', arm64: 'arm64' };

/** Returns the reason why the image cannot be built on this machine, or undefined if it can. */
export function checkImagePrerequisites() {
  if (process.getuid?.() !== 0) return 'building the image requires root';
  try {
    run('/bin/sh', ['-c', 'command -v debootstrap && command -v micromamba']);
    return undefined;
  } catch {
    return 'building the image requires debootstrap and micromamba';
  }
}

/**
 * Writes the image archive and the Compose file to `folder`, which must already contain the packed
 * `rollcall` tarball.
 */
export async function buildImageArchive(folder, version, reportStep) {
  const work = mkdtempSync(join(tmpdir(), 'rollcall-image-'));
  try {
    run('cp', [join(folder, `rollcall-${version}.tgz`), work]);
    const dockerfile = join(DOCKER_DIR, 'Dockerfile');
    reportStep('fetching Node.js for the container image');
    const node = ensureNodeInstalled('26');
    reportStep('building the container image, which takes minutes; the packages are ready');
    const image = buildImage({ dockerfile, context: work, folder: work, node });
    reportStep('compressing the container image');
    await writeArchive(image, { work, folder, version });
    writeFileSync(join(folder, 'compose.yaml'), buildMembersComposeFile(version));
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

/**
 * Writes the image archive: a single layer, the image config, and a manifest with the image tag.
 */
async function writeArchive(image, { work, folder, version }) {
  const layer = join(work, 'layer.tar');
  run('tar', [
    '--numeric-owner',
    '--sort=name',
    ...EXCLUDED_MOUNTS,
    '-C',
    image.root,
    '-cf',
    layer,
    '.',
  ]);
  const config = JSON.stringify(buildImageConfig(image, await computeDigest(layer)));
  writeFileSync(join(work, 'config.json'), config);
  const tags = [`rollcall:${version}`];
  const manifest = [{ Config: 'config.json', RepoTags: tags, Layers: ['layer.tar.gz'] }];
  writeFileSync(join(work, 'manifest.json'), JSON.stringify(manifest));
  const name = `rollcall-${version}-image-${ARCHITECTURES[process.arch]}.tar`;
  // Compress the layer instead of the archive: Podman accepts a compressed layer but not a
  // compressed archive.
  run('gzip', [layer]);
  const parts = ['manifest.json', 'config.json', 'layer.tar.gz'];
  run('tar', ['-cf', join(folder, name), '-C', work, ...parts]);
}

async function computeDigest(file) {
  const hash = createHash('sha256');
  await pipeline(createReadStream(file), hash);
  return `sha256:${hash.digest('hex')}`;
}

function buildImageConfig(image, digest) {
  const { env, user, entrypoint, cmd, healthcheck, checks, ports, volumes } = image;
  const path = 'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
  const toKeySet = (names) => Object.fromEntries(names.map((name) => [name, {}]));
  return {
    architecture: ARCHITECTURES[process.arch],
    os: 'linux',
    config: {
      User: user,
      Entrypoint: entrypoint,
      Cmd: cmd,
      Env: [path, ...Object.entries(env).map(([name, value]) => `${name}=${value}`)],
      ExposedPorts: toKeySet(ports.map((port) => `${port}/tcp`)),
      Volumes: toKeySet(volumes),
      Healthcheck: { Test: ['CMD', ...healthcheck], ...checks },
    },
    rootfs: { type: 'layers', diff_ids: [digest] },
  };
}

/**
 * Returns the Compose file with only the cluster members. The monitoring services are left out
 * because their configuration files exist only in the repository.
 */
function buildMembersComposeFile(version) {
  const text = readFileSync(join(DOCKER_DIR, 'compose.yaml'), 'utf8');
  const { name, services, volumes } = parse(text, { merge: true });
  const members = Object.entries(services).flatMap(([key, { build, ...service }]) =>
    service.image.startsWith('rollcall:')
      ? [[key, { ...service, image: `rollcall:${version}` }]]
      : [],
  );
  const usedVolumeNames = members.flatMap(([, service]) =>
    service.volumes.map((volume) => volume.split(':')[0]),
  );
  const usedVolumes = Object.entries(volumes).filter(([key]) => usedVolumeNames.includes(key));
  const file = {
    name,
    services: Object.fromEntries(members),
    volumes: Object.fromEntries(usedVolumes),
  };
  return `# Three members on one machine: docker compose up --detach\n${stringify(file, { aliasDuplicateObjects: false })}`;
}
