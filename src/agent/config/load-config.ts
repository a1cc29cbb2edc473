/** Reads the directory of service files. */

import { constants, type Stats } from 'node:fs';
import { open, readdir } from 'node:fs/promises';
import { extname, join } from 'node:path';
import { InvalidFileError } from '../../common/lib/file-text.js';
import { readTextFile } from '../../common/lib/fs/read-text-file.js';
import { invalidArgument, isRollcallError, messageWithoutCode } from '../../common/model/errors.js';
import type { AgentSettings, FixedPort } from '../context.js';
import type { ServiceDefinition } from '../registry/service-definition.js';
import type { ConfigEntry } from './config-entry.js';
import { findUntrustedWriter } from './file-permissions.js';

/** Maximum size of a service file. It allows hundreds of services, and bounds the parser's memory. */
export const FILE_BYTES_MAX = 256 * 1024;
const EXTENSIONS: readonly string[] = ['.yaml', '.yml', '.json', '.hcl'];

type HostSettings = Pick<AgentSettings, 'host' | 'address'>;

export interface ConfigError {
  /** The path of the file, or of the directory if that cannot be read. */
  readonly file: string;
  /** Names the position and the field, but not the file. */
  readonly message: string;
}

export interface AgentConfig {
  readonly services: ServiceDefinition[];
  readonly fixedPorts: FixedPort[];
  readonly errors: ConfigError[];
}

/**
 * Reads the files in the order of their names. A file with an error contributes no entry, and does
 * not affect the others. Of two files that conflict, the later one has the error. Never rejects.
 */
export async function loadConfig(dir: string, settings: HostSettings): Promise<AgentConfig> {
  const config: AgentConfig = { services: [], fixedPorts: [], errors: [] };
  const addError = (file: string, error: unknown): void =>
    void config.errors.push({ file, message: describeError(error) });
  const names = (await readdir(dir).catch((error) => addError(dir, error))) ?? [];
  const fileByKey = new Map<string, string>();
  for (const name of names.filter(isServiceFile).sort()) {
    const file = join(dir, name);
    try {
      const entries = await loadFile(file, settings);
      claimKeys(entries.flatMap(listUniqueKeys), file, fileByKey);
      for (const entry of entries)
        if ('fixedPort' in entry) config.fixedPorts.push(entry.fixedPort);
        else config.services.push({ ...entry.service, file });
    } catch (error) {
      addError(file, error);
    }
  }
  return config;
}

/** Hidden files are skipped, because editors and deployment tools use them as temporary files. */
function isServiceFile(name: string): boolean {
  return !name.startsWith('.') && EXTENSIONS.includes(getExtension(name));
}

const getExtension = (name: string): string => extname(name).toLowerCase();

function describeError(error: unknown): string {
  if (isRollcallError(error)) return messageWithoutCode(error);
  if (error instanceof InvalidFileError) return error.message;
  return `cannot be read: ${(error as Error).message}`;
}

async function loadFile(file: string, settings: HostSettings): Promise<readonly ConfigEntry[]> {
  if (getExtension(file) === '.hcl')
    throw invalidArgument("HCL is not supported: convert the file to Consul's JSON or to YAML");
  const { text, stats } = await readText(file);
  const entries: readonly ConfigEntry[] =
    getExtension(file) === '.json'
      ? (await import('./consul-format.js')).parseConsulFile(text, settings.host)
      : (await import('./yaml-format.js')).parseYamlFile(text, settings);
  const commandCheck = entries
    .flatMap((entry) => ('service' in entry ? entry.service.checks : []))
    .find(({ command }) => command !== undefined);
  const reason = commandCheck && (await findUntrustedWriter(file, stats));
  if (reason !== undefined)
    throw invalidArgument(
      `check "${commandCheck!.id}" runs a command, so only root and the agent's user may be able to write the file, but ${reason}`,
    );
  return entries;
}

async function readText(file: string): Promise<{ text: string; stats: Stats }> {
  // Without O_NONBLOCK, opening a FIFO would wait for a writer.
  const handle = await open(file, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const stats = await handle.stat();
    if (!stats.isFile()) throw invalidArgument('is not a regular file: remove or rename it');
    return { text: readTextFile(handle.fd, FILE_BYTES_MAX), stats };
  } finally {
    await handle.close();
  }
}

/** Returns the values of an entry that must be unique on a host, as error messages name them. */
function listUniqueKeys(entry: ConfigEntry): string[] {
  if ('fixedPort' in entry) return [`listen port ${entry.fixedPort.listen}`];
  const { spec, checks } = entry.service;
  const ids = [...new Set([entry.id, spec.id])].map((id) => `id "${id}"`);
  return [...ids, ...checks.map(({ id }) => `check id "${id}"`)];
}

/** Records the keys of a file. Throws, and records none, if one of them is in use. */
function claimKeys(keys: readonly string[], file: string, fileByKey: Map<string, string>): void {
  const ownKeys = new Set<string>();
  for (const key of keys) {
    const user = ownKeys.has(key) ? 'another entry of this file' : fileByKey.get(key);
    if (user !== undefined)
      throw invalidArgument(`${key} is already used by ${user}: give each its own`);
    ownKeys.add(key);
  }
  for (const key of keys) fileByKey.set(key, file);
}
