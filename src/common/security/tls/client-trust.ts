/**
 * The CAs that an outgoing connection trusts. Any of them is a trust anchor, as for the clients of
 * Kubernetes and Consul, which are written in Go. By default, OpenSSL accepts only a root.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import tls, { type SecureContext, type SecureContextOptions } from 'node:tls';
import { findResourceLimitHint } from '../../model/error-classification.js';
import { CERTIFICATE_PATTERN } from './credentials.js';

/** The places in which Linux distributions keep their CAs. */
const SYSTEM_CA_FILES = [
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
  '/etc/pki/tls/cacert.pem',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
];
const SYSTEM_CA_DIRS = ['/etc/ssl/certs', '/etc/pki/tls/certs'];

/** Creates a context that trusts only the CAs in `ca`, or without it those of Node.js. */
export function createClientContext(
  options: Pick<SecureContextOptions, 'ca' | 'cert' | 'key'>,
): SecureContext {
  return tls.createSecureContext({ ...options, allowPartialTrustChain: options.ca !== undefined });
}

let systemContext: SecureContext | undefined;

/** Returns the context that trusts `listSystemCas`. They are read once, because that is slow. */
export function getSystemContext(): SecureContext {
  systemContext ??= createClientContext({ ca: listSystemCas(process.env) });
  return systemContext;
}

/**
 * Returns the CAs of the operating system and of Node.js in PEM format. As in OpenSSL and Go,
 * SSL_CERT_FILE and SSL_CERT_DIR replace the system's files and directories.
 */
export function listSystemCas(env: NodeJS.ProcessEnv): string[] {
  const { SSL_CERT_FILE: file, SSL_CERT_DIR: dirs, NODE_EXTRA_CA_CERTS: extraFile } = env;
  const paths = [
    ...(extraFile ? [extraFile] : []),
    ...(file ? [file] : SYSTEM_CA_FILES),
    ...(dirs ? dirs.split(delimiter) : SYSTEM_CA_DIRS).flatMap((dir) =>
      (readOptional(() => readdirSync(dir)) ?? []).map((name) => join(dir, name)),
    ),
  ];
  const certificates = [
    ...tls.getCACertificates('default'),
    // macOS and Windows do not keep their CAs in files.
    ...(process.platform === 'linux' ? [] : tls.getCACertificates('system')),
    ...paths.flatMap(
      (path) => readOptional(() => readFileSync(path, 'utf8'))?.match(CERTIFICATE_PATTERN) ?? [],
    ),
  ];
  // Most CAs are in several places, with lines of different lengths.
  return [...new Map(certificates.map((pem) => [pem.replace(/\s/g, ''), pem])).values()];
}

/** Skips what is missing or unreadable. A lack of file descriptors passes, so that is thrown. */
function readOptional<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (findResourceLimitHint(error) !== undefined) throw error;
    return undefined;
  }
}
