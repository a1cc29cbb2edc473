/** Installs the published, unmodified Consul clients and tools that the compatibility tests run. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { install } from '../install.js';
import { has } from '../languages.js';

const run = promisify(execFile);
const SOURCES = fileURLToPath(new URL('../programs/consul', import.meta.url));

/** The command line of a program, or the reason why it is unavailable. */
export type Found = readonly string[] | string;

export interface Programs {
  /** The Go, Python and npm clients all accept the subcommands of go/main.go. */
  readonly go: Found;
  readonly python: Found;
  readonly npm: Found;
  readonly template: Found;
  readonly traefik: Found;
  readonly prometheus: Found;
}

/** Installs the programs from their package registries into `dir`. */
export async function findPrograms(folder: string): Promise<Programs> {
  const [go, python, npm, template, traefik, prometheus] = await Promise.all([
    fetched('go', () => goClient(folder)),
    fetched('python3', () => pythonClient(folder)),
    npmClient(folder),
    fetched('go', () => consulTemplate(folder)),
    fetched('micromamba', () => fromConda(folder, 'traefik', '3.0.0')),
    // Debian's Prometheus package is built without Consul service discovery.
    fetched('micromamba', () => fromConda(folder, 'prometheus', '2.34.0')),
  ]);
  return { go, python, npm, template, traefik, prometheus };
}

export async function fetched(
  tool: string,
  fetch: () => Promise<readonly string[]>,
): Promise<Found> {
  if (!has(tool)) return `${tool} is not installed`;
  try {
    return await fetch();
  } catch (error) {
    const { stderr = '', message } = error as { stderr?: string; message: string };
    return `${tool} could not install the program: ${stderr.trim().split('\n').at(-1) || message}`;
  }
}

async function goClient(folder: string): Promise<readonly string[]> {
  const file = join(folder, 'go-client');
  await run('go', ['build', '-o', file, '.'], { cwd: join(SOURCES, 'go') });
  return [file];
}

async function consulTemplate(folder: string): Promise<readonly string[]> {
  const env = { ...process.env, GOBIN: folder };
  await run('go', ['install', 'github.com/hashicorp/consul-template@v0.41.1'], { env });
  return [join(folder, 'consul-template')];
}

async function pythonClient(folder: string): Promise<readonly string[]> {
  const home = join(folder, 'python');
  await run('python3', ['-m', 'venv', home]);
  const packages = ['py-consul==1.8.0', 'requests==2.34.2', 'urllib3==2.8.1'];
  await run(join(home, 'bin/pip'), ['install', '-q', ...packages]);
  return [join(home, 'bin/python'), '-u', join(SOURCES, 'client.py')];
}

async function npmClient(folder: string): Promise<Found> {
  writeFileSync(join(folder, 'package.json'), '{ "private": true }');
  const missing = await install(folder, ['consul@2.0.1']);
  cpSync(join(SOURCES, 'client.mjs'), join(folder, 'client.mjs'));
  return missing ?? [process.execPath, join(folder, 'client.mjs')];
}

/** Installs a self-contained binary from conda-forge, without its dependencies. */
export async function fromConda(
  folder: string,
  name: string,
  version: string,
  program = name,
): Promise<readonly string[]> {
  const home = join(folder, name);
  await run('micromamba', [
    'create',
    '-y',
    '--no-deps',
    '-p',
    home,
    '-c',
    'conda-forge',
    `${name}=${version}`,
  ]);
  return [join(home, 'bin', program)];
}

/**
 * Starts a TCP proxy that forwards each connection to the first of the ports that accepts it, like
 * a load balancer in front of the members.
 */
export async function balance(
  ports: readonly number[],
): Promise<{ readonly address: string; readonly close: () => void }> {
  const server = createServer((client) => {
    const [first, ...others] = ports;
    const lead = (port: number | undefined, next: readonly number[]): void => {
      if (port === undefined) return void client.destroy();
      const member = connect(port, '127.0.0.1');
      const tryNext = () => lead(next[0], next.slice(1));
      member.once('error', tryNext);
      member.once('connect', () => {
        member.off('error', tryNext).on('error', () => client.destroy());
        member.on('close', () => client.destroy());
        client.on('close', () => member.destroy());
        client.pipe(member).pipe(client);
      });
    };
    client.on('error', () => {});
    lead(first, others);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  return { address: `127.0.0.1:${port}`, close: () => void server.close() };
}
