/** Certificates of members as `rollcall cert` makes them, in files of a test. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  mintAuthority,
  mintClient,
  mintMember,
  type Pair,
} from '../../src/cli/commands/cert/mint.js';
import type { CredentialFiles } from '../../src/security/tls/credentials.js';

export { mintAuthority, type Pair };

/** `hosts`: 127.0.0.1 unless given. `days` may be a fraction, and below 0: it ended then. */
export function mint(
  authority: Pair,
  member: string,
  { cluster = 'demo', hosts = ['127.0.0.1'], days = 1 } = {},
): Promise<Pair> {
  return mintMember(authority, { identity: { cluster, member }, hosts, days });
}

export function mintClientOf(
  authority: Pair,
  client: string,
  { cluster = 'demo', days = 1 } = {},
): Promise<Pair> {
  return mintClient(authority, { identity: { cluster, client }, days });
}

/** Removed by `[Symbol.dispose]`. */
export class CertificateFolder {
  readonly path = mkdtempSync(join(tmpdir(), 'rollcall-certificates-'));

  write(name: string, text: string): string {
    const path = join(this.path, name);
    writeFileSync(path, text);
    return path;
  }

  files({ cert, key }: Pair, authority: string): CredentialFiles {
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
