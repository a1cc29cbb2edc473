/** The soak's callers and its writer, and the invariants that each of their results must satisfy. */
import { execFileSync } from 'node:child_process';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import { packPackages } from '../../../scripts/release/packages.mjs';
import type { Program } from '../../support/network/hosts.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { ADDRESSES, type Deployment, HOSTS, PROGRAMS, retry, type Server } from './deployment.js';

/** The time after which a drain or a failover holds for all callers (invariants D and E). */
const PROPAGATION_MS = 2_000;
/** The status of a faulty version, with which the proxy itself never responds. */
export const FAULTY_STATUS = 507;
const WRITER_KEYS = 200;

interface Caller {
  readonly name: string;
  readonly service: string;
  readonly program: Program;
  /** The servers that have responded since the set was last cleared. */
  readonly reached: Set<string>;
  resultCount: number;
}

export class Traffic {
  readonly violations: string[] = [];
  readonly counts: Record<string, number> = {};
  readonly #deployment: Deployment;
  readonly #callers: Caller[] = [];
  /** The servers that must receive no call, and why. */
  readonly #excluded = new Map<string, string>();
  /** The services whose calls may fail during the current fault. */
  #disrupted: readonly string[] = [];
  #writer: Program | undefined;

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
  }

  async start(): Promise<void> {
    const deployment = this.#deployment;
    const { hosts } = deployment.site;
    const directory = buildPrograms();
    const token = (await deployment.cli('access token create --service writer')).trim();
    const endpoints = Object.values(ADDRESSES).map((address) => `${address}:8655`);
    const sdk = [
      `ROLLCALL_ENDPOINTS=${endpoints.join()}`,
      `ROLLCALL_CA=${deployment.directory}/certs/ca.crt`,
      `ROLLCALL_TOKEN=${token}`,
      process.execPath,
      join(directory, 'client.mjs'),
    ];
    const fixedPort = '{ service: db, select: primary, listen: 5432, protocol: http }';
    await deployment.reload('host1', `echo '${fixedPort}' > primary.yaml`);
    const proxy = 'http_proxy=http://127.0.0.1:8658';
    const go = [proxy, join(directory, 'caller')];
    const java = ['java', '-Dhttp.proxyHost=127.0.0.1', '-Dhttp.proxyPort=8658', '-cp', directory];
    const web = 'http://web.rollcall.internal/';
    const exec = (host: string, command: readonly string[]) =>
      hosts.exec(host, 'env', '-i', `PATH=${process.env.PATH}`, ...command);
    for (const [name, service, host, ...command] of [
      ['Python', 'web', 'host1', proxy, 'python3', `${PROGRAMS}/plain/caller.py`, web],
      ['Java', 'web', 'host2', ...java, 'Caller', web],
      ['Go', 'api', 'host3', ...go, 'http://api.rollcall.internal/'],
      ['Go', 'db', 'host1', ...go, 'http://127.0.0.1:5432/'],
      ['SDK', 'api', 'workstation', ...sdk, 'call', 'api'],
      ['SDK', 'db', 'workstation', ...sdk, 'call', 'db', 'primary'],
    ] as const) {
      const program = exec(host, command);
      this.#callers.push({ name, service, program, reached: new Set(), resultCount: 0 });
    }
    this.#writer = exec('workstation', [...sdk, 'write']);
    const timer = setInterval(() => this.#collect(), 100);
    onTestFinished(() => clearInterval(timer));
  }

  count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1;
  }

  /** Lets calls to these services fail until `action` and the calls that it affected have ended. */
  async disrupt(services: readonly string[], action: () => Promise<void>): Promise<void> {
    this.#disrupted = services;
    await action();
    for (const service of services) await this.#flush(service);
    this.#disrupted = [];
  }

  /** Makes every call to the server a violation, from the propagation time on. */
  async exclude({ id, service }: Server, reason: string): Promise<void> {
    await sleep(PROPAGATION_MS);
    await this.#flush(service);
    this.#excluded.set(id, reason);
  }

  /** Like `exclude`, once no agent lists the server. That may take the settling time. */
  async expectUnlisted(server: Server, reason: string): Promise<void> {
    for (const host of HOSTS)
      await retry(async () => {
        const ids = await this.#deployment.lookUp(host, server.service);
        expect(ids, `A: ${host} lists a server that ${reason}`).not.toContain(server.id);
      });
    await this.exclude(server, `${reason} (A)`);
  }

  /** Waits until every caller of their service has reached each of the servers again. */
  async expectReached(servers: readonly Server[]): Promise<void> {
    const callers = this.#listCallers(servers[0]!.service);
    for (const { reached } of callers) reached.clear();
    for (const { name, reached, program } of callers)
      await retry(() => {
        const missing = servers.map(({ id }) => id).filter((id) => !reached.has(id));
        expect(missing, `C, H: the ${name} caller avoids servers ${program.errors}`).toEqual([]);
      });
  }

  /** Waits until the writer has read back all that it has written so far. */
  async verifyWrites(): Promise<void> {
    const getCount = () => this.counts['writes acknowledged'] ?? 0;
    const target = getCount() + WRITER_KEYS;
    await retry(() => expect(getCount(), this.#writer!.errors).toBeGreaterThan(target));
  }

  /** Waits for the results of the calls that are in flight. Each caller has at most one. */
  async #flush(service: string): Promise<void> {
    this.#collect();
    const waits = this.#listCallers(service).map((caller) => {
      const [target, message] = [caller.resultCount + 1, `the ${caller.name} caller hangs`];
      return retry(() => expect(caller.resultCount, message).toBeGreaterThan(target));
    });
    await Promise.all(waits);
  }

  #listCallers(service: string): Caller[] {
    return this.#callers.filter((caller) => caller.service === service);
  }

  #collect(): void {
    for (const caller of this.#callers)
      for (const result of caller.program.messages.splice(0)) {
        caller.resultCount++;
        this.count(`${caller.name} calls`);
        const violation = this.#checkCall(caller, result);
        if (violation)
          this.violations.push(
            `${new Date().toISOString()}: the ${caller.name} caller of ${caller.service} ${violation}`,
          );
      }
    for (const { lost, error } of this.#writer!.messages.splice(0))
      if (lost) this.violations.push(`an acknowledged write was lost: ${lost}`);
      else this.count(error ? 'writes failed' : 'writes acknowledged');
  }

  #checkCall({ service, reached }: Caller, { from, error }: Program['messages'][number]) {
    if (typeof from === 'string') {
      reached.add(from);
      if (!from.startsWith(`${service}-`)) return `reached ${from} (B)`;
      return this.#excluded.has(from) && `reached ${from}, which ${this.#excluded.get(from)}`;
    }
    if (service === 'web' && String(error).includes(` ${FAULTY_STATUS}`))
      this.count('calls failed by a faulty version');
    else if (this.#disrupted.includes(service)) this.count('calls failed by a fault');
    else return `failed (C): ${error}`;
    return false;
  }
}

/** Compiles the callers and installs the released SDK. Returns their directory. */
function buildPrograms(): string {
  const directory = temporaryDirectory();
  const cwd = join(PROGRAMS, 'plain');
  execFileSync('go', ['build', '-o', join(directory, 'caller'), 'caller.go'], { cwd });
  execFileSync('javac', ['-d', directory, 'Caller.java'], { cwd });
  const [client] = packPackages(directory);
  writeFileSync(join(directory, 'package.json'), '{}');
  const flags = ['--ignore-scripts', '--no-audit', '--prefer-offline'];
  execFileSync('npm', ['install', ...flags, `./${client}`], { cwd: directory });
  copyFileSync(join(PROGRAMS, 'release-soak', 'client.mjs'), join(directory, 'client.mjs'));
  return directory;
}
