/**
 * Creates member and client certificates as `rollcall cert` does, and writes them to temporary
 * files.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  type CertKeyPair,
  mintAuthority,
  mintClient,
  mintMember,
} from '../../../src/cli/commands/cert/generate-x509.js';
import type { CredentialFiles } from '../../../src/common/security/tls/credentials.js';

export { type CertKeyPair, mintAuthority };

/**
 * Issues a member certificate. `hosts` defaults to 127.0.0.1. `days` is the validity and may be
 * fractional; a negative value gives an expired certificate.
 */
export function issueMemberCertificate(
  authority: CertKeyPair,
  member: string,
  { cluster = 'demo', hosts = ['127.0.0.1'], days = 1 } = {},
): Promise<CertKeyPair> {
  return mintMember(authority, { identity: { cluster, member }, hosts, days });
}

export function issueClientCertificate(
  authority: CertKeyPair,
  client: string,
  { cluster = 'demo', days = 1 } = {},
): Promise<CertKeyPair> {
  return mintClient(authority, { identity: { cluster, client }, days });
}

/** A temporary directory for certificate files. `[Symbol.dispose]` removes it. */
export class CertificateDir {
  readonly path = mkdtempSync(join(tmpdir(), 'rollcall-certificates-'));

  write(name: string, text: string): string {
    const path = join(this.path, name);
    writeFileSync(path, text);
    return path;
  }

  files({ cert, key }: CertKeyPair, authority: string): CredentialFiles {
    return {
      cert: this.write('own.crt', cert),
      key: this.write('own.key', key),
      ca: this.write('ca.crt', authority),
    };
  }

  [Symbol.dispose](): void {
    rmSync(this.path, { recursive: true, force: true });
  }
}
