/**
 * Peer authentication settings: a join secret, TLS certificates, or both. Defines the settings,
 * validates their combinations, and loads the files that they name. Error messages never include
 * the content of a secret file.
 */
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import * as v from 'valibot';
import type { Logger } from '../../../lib/environment.js';
import { Secret } from '../../../lib/secret.js';
import { DEFAULT_CLUSTER } from '../../../model/cluster-epoch.js';
import { JOIN_SECRET_BYTES_MAX, JOIN_SECRET_BYTES_MIN } from '../../../model/limits.js';
import { SECRET_MODES, type SecretMode } from '../../../security/auth/join-secret.js';
import { type CredentialFiles, readCredentials } from '../../../security/tls/credentials.js';
import { WatchedCredentials } from '../../../security/tls/reloader.js';
import type { Trust } from '../../../server/disaster-recovery/recover.js';
import type { MemberConfig } from '../../../server/main.js';
import { EXIT, Exit, Failure } from '../../errors.js';

const FILE_RULE = 'must be a file';
const FILE = v.pipe(v.string(FILE_RULE), v.nonEmpty(FILE_RULE));
const TLS_MODES = ['accept', 'prefer', 'require'] as const;

export const TRUST_SETTINGS = {
  'join-secret-file': FILE,
  'join-secret-mode': v.picklist(SECRET_MODES, `must be one of ${SECRET_MODES.join(', ')}`),
  'tls-dir': FILE,
  'tls-cert': FILE,
  'tls-key': FILE,
  'tls-ca': FILE,
  tls: v.picklist(TLS_MODES, `must be one of ${TLS_MODES.join(', ')}`),
} as const;

const TLS_FILES = ['tls-cert', 'tls-key', 'tls-ca'] as const;

/**
 * Raw values of the peer authentication settings. Undefined means that the setting was not given.
 */
export type TrustSettings = {
  readonly [Name in Exclude<keyof typeof TRUST_SETTINGS, 'tls-dir'>]: string | undefined;
};

export interface TrustFiles {
  readonly joinSecret: { readonly file: string; readonly mode: SecretMode } | undefined;
  readonly tls:
    | { readonly files: CredentialFiles; readonly mode: (typeof TLS_MODES)[number] }
    | undefined;
}

/**
 * Resolves the TLS file paths. A file that is not set explicitly defaults to the name that
 * `rollcall cert` gives it in `dir`.
 */
export function filesIn(
  dir: string | undefined,
  member: string,
  named: TrustSettings,
): Pick<TrustSettings, (typeof TLS_FILES)[number]> {
  const at = (file: string) => (dir === undefined ? undefined : join(dir, file));
  return {
    'tls-cert': named['tls-cert'] ?? at(`${member}.crt`),
    'tls-key': named['tls-key'] ?? at(`${member}.key`),
    'tls-ca': named['tls-ca'] ?? at('ca.crt'),
  };
}

export function trustOf(settings: TrustSettings): TrustFiles {
  const { 'tls-cert': cert, 'tls-key': key, 'tls-ca': ca } = settings;
  const mode = TLS_MODES.find((name) => name === settings.tls) ?? 'require';
  const isTls = cert !== undefined && key !== undefined && ca !== undefined;
  const tls = isTls ? { files: { cert, key, ca }, mode } : undefined;
  return { joinSecret: joinSecretOf(settings), tls };
}

function joinSecretOf(settings: TrustSettings): TrustFiles['joinSecret'] {
  const { 'join-secret-file': file, 'join-secret-mode': given } = settings;
  const mode = SECRET_MODES.find((name) => name === given) ?? 'require';
  return file === undefined ? undefined : { file, mode };
}

/** Returns whether peers must authenticate, with either the join secret or a certificate. */
export function isProofWanted({ joinSecret, tls }: TrustFiles): boolean {
  return joinSecret?.mode === 'require' || tls?.mode === 'require';
}

export function trustProblems(settings: TrustSettings, label: (name: string) => string): string[] {
  const isIdle = settings['join-secret-mode'] && settings['join-secret-file'] === undefined;
  const idle = isIdle ? [`${label('join-secret-mode')} also requires --join-secret-file`] : [];
  return [...idle, ...tlsProblems(settings, label)];
}

function tlsProblems(settings: TrustSettings, label: (name: string) => string): string[] {
  const missing = TLS_FILES.filter((name) => settings[name] === undefined);
  const given = [...TLS_FILES, 'tls' as const].find((name) => settings[name] !== undefined);
  if (given === undefined || missing.length === 0) return [];
  return [`${label(given)} also requires ${missing.map((name) => `--${name}`).join(' and ')}`];
}

interface Owner {
  readonly name: string;
  readonly cluster: string;
  readonly trust: TrustFiles;
}

/**
 * Loads the join secret and the TLS credentials, and throws if they are unusable. The TLS files are
 * watched for changes for the lifetime of the process.
 */
export async function openTrust(
  { name, cluster, trust }: Owner,
  log: Logger,
): Promise<Pick<MemberConfig, 'joinSecret' | 'tls'>> {
  const { joinSecret: secret, tls } = trust;
  const joinSecret = secret && { value: readJoinSecret(secret.file), mode: secret.mode };
  if (tls === undefined) return { joinSecret };
  const source = await WatchedCredentials.open(tls.files, {
    member: { cluster, member: name },
    log,
  });
  return { joinSecret, tls: { source, mode: tls.mode } };
}

/** Validates the same files as `loadPeerAuth`, without keeping or watching them. */
export async function checkTrust({ name, cluster, trust }: Owner): Promise<void> {
  const { joinSecret, tls } = trust;
  if (joinSecret !== undefined) readJoinSecret(joinSecret.file);
  if (tls !== undefined) await readCredentials(tls.files, Date.now(), { cluster, member: name });
}

/** Peer authentication flags for commands that connect to members over the peer protocol. */
export interface TrustFlags {
  readonly cluster?: string;
  readonly joinSecretFile?: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tlsCa?: string;
}

/**
 * Reads the peer credentials that the flags name, or returns undefined if they name none. The
 * certificate of any member is accepted.
 */
export async function readTrust(flags: TrustFlags): Promise<Trust | undefined> {
  const settings = {
    'join-secret-file': flags.joinSecretFile,
    'join-secret-mode': undefined,
    tls: undefined,
    'tls-cert': flags.tlsCert,
    'tls-key': flags.tlsKey,
    'tls-ca': flags.tlsCa,
  };
  const [wrong] = trustProblems(settings, (name) => `--${name}`);
  if (wrong !== undefined) throw new Exit(EXIT.usage, wrong, '');
  const { joinSecret, tls } = trustOf(settings);
  if (joinSecret === undefined && tls === undefined) return undefined;
  return {
    cluster: flags.cluster ?? DEFAULT_CLUSTER,
    joinSecret: joinSecret && readJoinSecret(joinSecret.file),
    credentials: tls && (await readCredentials(tls.files, Date.now())),
  };
}

const REMEDY = 'generate one with `openssl rand -hex 32`, and use the same secret on every member';

/**
 * Reads the join secret from a file. Surrounding whitespace is ignored, because editors often add
 * some.
 */
export function readJoinSecret(path: string): Secret<Uint8Array> {
  const secret = Buffer.from(readSmallFile(path).trim());
  if (secret.length >= JOIN_SECRET_BYTES_MIN) return new Secret(secret);
  throw problem(
    `${path} contains ${secret.length} characters, but a join secret needs at least ${JOIN_SECRET_BYTES_MIN}`,
  );
}

function readSmallFile(path: string): string {
  try {
    const found = statSync(path);
    if (found.isFile() && found.size <= JOIN_SECRET_BYTES_MAX) return readFileSync(path, 'utf8');
  } catch (error) {
    throw problem(`cannot read the join secret: ${(error as Error).message}`);
  }
  throw problem(
    `${path} is not a join secret file: expected a regular file of at most ${JOIN_SECRET_BYTES_MAX} bytes`,
  );
}

const problem = (text: string): Exit => new Failure(text, REMEDY);
