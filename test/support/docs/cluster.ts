/**
 * Clusters for the tests that run the examples in the documents. They are open by default. The files
 * in test/compat/secured run the same tests on clusters that require TLS and enforce access control,
 * where each example has only the role that the documents name for it.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect } from 'vitest';
import type { Client, ClientOptions } from '../../../src/client/index.js';
import { connect } from '../client/connect.js';
import { startTestCluster } from '../clusters/in-process.js';
import { MAIN, ProcessCluster, type TestClusterOptions } from '../clusters/processes.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';

/** The state of the running `describeSecured` suite, if there is one. */
let securedSuite: { clusterCount: number } | undefined;

export const isSecured = (): boolean => securedSuite !== undefined;

/** Runs the test file that `load` imports on secured clusters. */
export function describeSecured(title: string, load: () => Promise<unknown>): void {
  describe(`with TLS and access control: ${title}`, async () => {
    beforeAll(() => {
      securedSuite = { clusterCount: 0 };
    });
    // biome-ignore lint/correctness/noEmptyPattern: vitest requires a pattern for the first argument
    afterAll(({}, { tasks }) => {
      const { clusterCount } = securedSuite!;
      securedSuite = undefined;
      if (tasks.every(({ result }) => result?.state === 'pass'))
        expect(clusterCount, 'the file must start its clusters with this module').toBeGreaterThan(
          0,
        );
    });
    await load();
  });
}

interface Security {
  /** The directory that contains `certs`, as `rollcall cert init` creates it. */
  readonly dir: string;
  readonly adminToken: string;
}

export class DocsCluster {
  readonly endpoints: readonly string[];
  /** A client with every permission, for fixtures and assertions. */
  readonly admin: Client;
  /** The path of the CA certificate, or undefined if the cluster is open. */
  readonly caFile: string | undefined;
  readonly #stop: () => Promise<void>;
  readonly #clients: Client[] = [];
  readonly #tokens = new Map<string, string>();

  constructor(endpoints: readonly string[], stop: () => Promise<void>, security?: Security) {
    this.endpoints = endpoints;
    this.#stop = stop;
    this.caFile = security && getCaFile(security.dir);
    this.admin = this.#connect(security?.adminToken);
  }

  /** Creates a role that can read and write one subtree, and returns its name. */
  async createPathRole(path: string): Promise<string> {
    const name = `nodes${path.replaceAll('/', '-')}`;
    await this.admin.admin.access.setRole(name, [`read ${path}`, `write ${path}`]);
    return name;
  }

  /** Returns a new client that has only `role` if the cluster is secured. */
  async connectAs(role: string): Promise<Client> {
    return this.#connect(await this.#getToken(role));
  }

  /** Returns the environment of a program that has only `role` if the cluster is secured. */
  async createEnv(role: string): Promise<NodeJS.ProcessEnv> {
    return {
      ...process.env,
      NO_COLOR: '1',
      ROLLCALL_ENDPOINTS: this.endpoints.join(),
      ROLLCALL_CA: this.caFile,
      ROLLCALL_TOKEN: await this.#getToken(role),
    };
  }

  async close(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()));
    await this.#stop();
  }

  /** Returns the same token for each use of a role, because registrations belong to a token. */
  async #getToken(role: string): Promise<string | undefined> {
    if (this.caFile === undefined) return undefined;
    const name = `example-${role.replace(':', '-')}`;
    if (!this.#tokens.has(role))
      this.#tokens.set(role, await this.admin.admin.access.createToken(name, { roles: [role] }));
    return this.#tokens.get(role);
  }

  #connect(token: string | undefined): Client {
    const client = connect(this.endpoints, createClientOptions(this.caFile, token));
    this.#clients.push(client);
    return client;
  }
}

export type DocsMembers = DocsCluster & { readonly processes: ProcessCluster };

/** Starts one member, which runs in this process if the cluster is open. Close it after use. */
export async function startDocsCluster(): Promise<DocsCluster> {
  if (isSecured()) return startDocsMembers();
  const cluster = await startTestCluster({ members: 1 });
  return new DocsCluster(cluster.endpoints, () => cluster.close());
}

/** Starts member processes, by default one. Close the cluster after use. */
export async function startDocsMembers(options: TestClusterOptions = {}): Promise<DocsMembers> {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-docs-'));
  const flags = isSecured() ? ['--tls-dir', join(dir, 'certs')] : [];
  const processes = await ProcessCluster.create({ members: 1, ...options, flags, onEnd: () => {} });
  const stop = async () => {
    await processes.close();
    rmSync(dir, { recursive: true });
  };
  try {
    if (isSecured()) await createCertificates(dir, processes);
    await processes.startAll();
    const security = isSecured() ? await enforceAccessControl(dir, processes) : undefined;
    return Object.assign(new DocsCluster(processes.endpoints, stop, security), { processes });
  } catch (error) {
    await stop();
    throw error;
  }
}

const getCaFile = (dir: string): string => join(dir, 'certs', 'ca.crt');

function createClientOptions(caFile: string | undefined, token?: string): ClientOptions {
  const tls = caFile !== undefined && { ca: readFileSync(caFile, 'utf8') };
  return { tls, token, timeoutMs: WAIT_TIMEOUT_MS };
}

async function createCertificates(dir: string, { members }: ProcessCluster): Promise<void> {
  for (const args of [['init'], ...members.map(({ name }) => ['member', name])])
    await promisify(execFile)(process.execPath, [MAIN, 'cert', ...args], { cwd: dir });
}

async function enforceAccessControl(dir: string, { endpoints }: ProcessCluster): Promise<Security> {
  await using anonymous = connect(endpoints, createClientOptions(getCaFile(dir)));
  const adminToken = await anonymous.admin.access.createToken('root', { roles: ['admin'] });
  await using admin = connect(endpoints, createClientOptions(getCaFile(dir), adminToken));
  await admin.admin.access.setMode('enforce');
  await expect(anonymous.get('/')).rejects.toMatchObject({ code: 'DENIED' });
  securedSuite!.clusterCount++;
  return { dir, adminToken };
}
