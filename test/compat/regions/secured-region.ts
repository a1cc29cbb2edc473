/**
 * A region of real processes in one network namespace, with its own CA and tokens, and with access
 * control enforced. Its packets to and from the other regions are delayed.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, vi } from 'vitest';
import { MAIN } from '../../support/clusters/processes.js';
import type { Hosts } from '../../support/network/hosts.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import {
  type CertKeyPair,
  issueClientCertificate,
  issueMemberCertificate,
  mintAuthority,
} from '../../support/security/credentials.js';
import { Program } from '../../support/system/languages.js';

const PROGRAMS = fileURLToPath(new URL('../../support/programs', import.meta.url));
const ADMIN = '--cert admin.crt --key admin.key';
export const ROUND_TRIP_MS = 80;
export const POLL = { interval: 500, timeout: 180_000 };

export async function stop(program: Program): Promise<void> {
  program.child.kill('SIGTERM');
  await program.ended;
}

export class SecuredRegion {
  readonly name: string;
  /** Each member has an address. The other programs use the first. */
  readonly addresses: readonly string[];
  readonly endpoints: string;
  /** The command prefix that runs a program in the region. */
  readonly enter: readonly string[];
  readonly members: Program[] = [];
  caCertificate = '';
  readonly #directory = temporaryDirectory();

  constructor(hosts: Hosts, name: string, addresses: readonly string[]) {
    this.name = name;
    this.addresses = addresses;
    this.endpoints = addresses.map((address) => `${address}:8655`).join();
    this.enter = ['ip', 'netns', 'exec', hosts.getNamespaceName(name)];
    hosts.add(name, ...addresses.map((address) => `${address}/24`));
    // A round trip crosses the links of two regions twice.
    const delay = [
      join(PROGRAMS, 'delay-link.sh'),
      name,
      `${ROUND_TRIP_MS / 4}`,
      join(this.#directory, 'vde'),
    ];
    hosts.exec('hub', 'unshare', '--pid', '--kill-child', 'sh', ...delay);
  }

  async boot(): Promise<void> {
    await this.replaceCertificates();
    await this.startMembers();
    const asOwner = `--endpoints ${this.addresses[0]}:8655 --token-file r0/owner.token`;
    await readOutput(this.startCli(`access grant cert:admin admin --timeout 1m ${asOwner}`));
    this.writeFile('app.token', await this.cli('access token create app --role service'));
  }

  /** Creates a CA, and certificates for the members and the administrator. */
  async replaceCertificates(): Promise<void> {
    const cluster = 'rollcall';
    const ca = await mintAuthority(cluster, 30);
    const save = (name: string, { cert, key }: CertKeyPair) => {
      this.writeFile(`${name}.crt`, cert);
      this.writeFile(`${name}.key`, key);
    };
    this.caCertificate = ca.cert;
    save('ca', ca);
    save('admin', await issueClientCertificate(ca, 'admin', { cluster }));
    for (const [i, address] of this.addresses.entries())
      save(`r${i}`, await issueMemberCertificate(ca, `r${i}`, { cluster, hosts: [address] }));
  }

  /** Starts the members that are not running, and waits until all are ready. */
  async startMembers(): Promise<void> {
    const peers = this.addresses.map((address, i) => `r${i}=${address}:8656`).join();
    for (const [i, address] of this.addresses.entries()) {
      if (this.members[i]?.child.killed === false) continue;
      const member = `--name r${i} --data-dir r${i} --listen ${address} --initial-members ${peers}`;
      const tls = `--tls-cert r${i}.crt --tls-key r${i}.key --tls-ca ca.crt`;
      this.members[i] = this.startCli(
        `serve ${member} ${tls} --xds --region ${this.name} --regions-dir . --exit-with-parent`,
      );
    }
    const curl = 'curl -fsS --cacert ca.crt --retry 180 --retry-delay 1 --retry-all-errors';
    for (const address of this.addresses) await this.run(`${curl} https://${address}:8657/readyz`);
  }

  /** Returns a new token that may read only these services. */
  async createExportToken(name: string, services: readonly string[]): Promise<string> {
    await this.cli(`access role set ${name}`, ...services.map((service) => `read ${service}`));
    return this.cli(`access token create ${name} --role ${name}`);
  }

  async link(remote: SecuredRegion, services: readonly string[]): Promise<void> {
    this.writeFile(`${remote.name}.ca.crt`, remote.caCertificate);
    this.writeFile(`${remote.name}.token`, await remote.createExportToken(this.name, services));
    // The command fails if the first connection times out, but the leader keeps trying.
    const add = this.startCli(
      `regions add ${remote.name} --from ${remote.endpoints} --services ${services} --timeout 1m ${ADMIN}`,
    );
    expect(await add.ended, add.stderr).toBeOneOf([0, 1]);
    await this.untilLink(remote, { state: 'current', ageMs: 0 });
  }

  /** Waits until every import from a region has these fields in `rollcall regions`. */
  async untilLink({ name }: SecuredRegion, fields: object): Promise<void> {
    const check = async () => {
      const { links } = JSON.parse(await this.cli('regions -o json'));
      const { imports } = links.find(({ region }: { region: string }) => region === name);
      expect(imports, `${this.name} from ${name}`).toMatchObject(imports.map(() => fields));
    };
    await vi.waitFor(check, POLL);
  }

  async startServers(services: readonly string[]): Promise<Program> {
    const program = this.startApplication('servers.mjs', this.name, ...services);
    await program.until(/^registered$/, 0, POLL.timeout);
    return program;
  }

  startApplication(file: string, ...args: readonly string[]): Program {
    const command = [process.execPath, join(PROGRAMS, 'regions', file), ...args];
    return this.start(command, { ROLLCALL_TOKEN_FILE: 'app.token' });
  }

  startCli(line: string, ...args: readonly string[]): Program {
    return this.start([process.execPath, MAIN, ...line.split(' '), ...args]);
  }

  start(command: readonly string[], variables: NodeJS.ProcessEnv = {}): Program {
    const cluster = { ROLLCALL_ENDPOINTS: this.endpoints, ROLLCALL_CA: 'ca.crt' };
    const env = { PATH: process.env.PATH, HOME: this.#directory, ...cluster, ...variables };
    const program = new Program([...this.enter, ...command], this.#directory, env);
    onTestFinished(() => program.kill());
    return program;
  }

  /** Runs `rollcall` as the administrator, and returns its output. */
  cli(line: string, ...args: readonly string[]): Promise<string> {
    return readOutput(this.startCli(`${line} --timeout 1m ${ADMIN}`, ...args));
  }

  run(line: string): Promise<string> {
    return readOutput(this.start(line.split(' ')));
  }

  removeFile(name: string): void {
    rmSync(join(this.#directory, name));
  }

  writeFile(name: string, text: string): void {
    writeFileSync(join(this.#directory, name), text, { mode: 0o600 });
  }
}

/** Waits for a program to exit, and throws if it has failed. */
export async function readOutput(program: Program): Promise<string> {
  if ((await program.ended) === 0) return program.lines.join('\n');
  throw new Error(`${program.child.spawnargs.join(' ')} failed: ${program.stderr}`);
}
