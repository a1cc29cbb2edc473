/** The secured cluster of the production guide, and the servers that its agents register. */
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Site } from '../../support/docs/site.js';
import type { Program } from '../../support/network/hosts.js';
import { readCodeBlocks } from '../../support/system/languages.js';

export const PROGRAMS = fileURLToPath(new URL('../../support/programs', import.meta.url));
export const ADDRESSES = { host1: '10.0.0.1', host2: '10.0.0.2', host3: '10.0.0.3' };
export type Host = keyof typeof ADDRESSES;
export const HOSTS = Object.keys(ADDRESSES) as Host[];
export const SERVICES_DIR = '/etc/rollcall-agent/services';
/** The settling time of the invariants: twice an agent's session timeout, and an election. */
const SETTLE_MS = 65_000;
const FIRST_PORT = 9_000;
/** With hourly backups, a run could not tell the peak memory use of a backup from a leak. */
const BACKUP_INTERVAL = 'ROLLCALL_BACKUP_EVERY=3m';

export interface ServerSpec {
  readonly service: string;
  readonly host: Host;
  readonly tags?: Readonly<Record<string, string>>;
  /** The status of its responses, other than to health checks. */
  readonly status?: number;
  /** Default: the lowest free one, so that services reuse each other's addresses. */
  readonly port?: number;
}

export interface Server extends ServerSpec {
  readonly id: string;
  readonly port: number;
  readonly process: Program;
}

/** Repeats `attempt` until it resolves, and rejects with its last error after `timeoutMs`. */
export async function retry<T>(attempt: () => T | Promise<T>, timeoutMs = SETTLE_MS): Promise<T> {
  for (const deadline = performance.now() + timeoutMs; ; await sleep(1_000)) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
  }
}

export class Deployment {
  readonly site = new Site();
  readonly #servers = new Set<Server>();
  #serverCount = 0;
  #home = '';

  /** The directory on the workstation that has the executable and the certificates. */
  get directory(): string {
    return `${this.#home}/rollcall-production`;
  }

  /** Follows the guide until the agents are ready. */
  async boot(): Promise<void> {
    await this.site.boot(ADDRESSES, []);
    this.#home = (await this.site.run('workstation', 'echo ~')).trim();
    for (const { text } of readCodeBlocks('docs/guides/production.md')) {
      const script = text.replace(/^ROLLCALL_BACKUP_DIR=/m, `${BACKUP_INTERVAL}\n$&`);
      const machines = text.startsWith('# On the workstation') ? ['workstation'] : HOSTS;
      for (const machine of machines) await this.site.runWithJournal(machine, script);
      if (text.includes('enable --now rollcall-agent')) return;
    }
  }

  /** Runs a command as the administrator. Unlike the workstation's shell, it may run concurrently. */
  async cli(line: string): Promise<string> {
    const network = ['netns', 'exec', this.site.hosts.getNamespaceName('workstation')];
    const env = { PATH: process.env.PATH, HOME: this.#home, ROLLCALL_CONTEXT: 'production' };
    const args = [...network, `${this.directory}/bin/rollcall`, ...line.split(' ')];
    return (await promisify(execFile)('ip', args, { env })).stdout;
  }

  list(service: string): Server[] {
    return [...this.#servers].filter((server) => server.service === service);
  }

  /** Starts and registers a server, and waits until it is UP. */
  async start(spec: ServerSpec): Promise<Server> {
    const { service, host, status = 200, port = this.#findFreePort(host) } = spec;
    const id = `${service}-${++this.#serverCount}`;
    const args = [`${PROGRAMS}/release-soak/server.py`, `${port}`, id, `${status}`];
    const server = { ...spec, id, port, process: this.site.hosts.exec(host, 'python3', ...args) };
    this.#servers.add(server);
    await this.register(server);
    await retry(() => this.cli(`wait ${service} --id ${id} --timeout 30s`));
    return server;
  }

  register({ service, id, host, port, tags }: Server): Promise<void> {
    const entry = { service, id, port, tags, checks: [{ url: '/health', interval: '1s' }] };
    // The rename keeps a concurrent reload from reading half a file.
    return this.reload(host, `echo '${JSON.stringify(entry)}' > .${id}; mv .${id} ${id}.yaml`);
  }

  deregister({ id, host }: Server): Promise<void> {
    return this.reload(host, `rm ${id}.yaml`);
  }

  /** Runs a script in the directory of a host's service files, and reloads its agent. */
  async reload(host: Host, script: string): Promise<void> {
    await this.site.run(host, `cd ${SERVICES_DIR}; ${script}`);
    await retry(() => this.site.run(host, 'rollcall agent reload'));
  }

  /** Kills a server's process, and frees its port. */
  async release(server: Server): Promise<void> {
    server.process.kill('SIGKILL');
    await server.process.ended;
    this.#servers.delete(server);
  }

  /** Returns the IDs of the instances that a host's agent lists as UP. */
  async lookUp(host: Host, service: string): Promise<string[]> {
    const url = `http://127.0.0.1:8657/api/v1/services/${service}`;
    const { instances } = JSON.parse(await this.site.run(host, `curl -fsS -m 10 ${url}`));
    const rows: { id: string; state: string }[] = instances;
    return rows.filter(({ state }) => state === 'UP').map(({ id }) => id);
  }

  #findFreePort(host: Host): number {
    const used = [...this.#servers].filter((it) => it.host === host).map(({ port }) => port);
    let port = FIRST_PORT;
    while (used.includes(port)) port++;
    return port;
  }
}
