/**
 * Emulates the pods of the Helm chart as local processes, applying the arguments, environment,
 * mounts and probes of the manifests as Kubernetes would. Each pod start gets a new address, and
 * its DNS name resolves when the headless service publishes it.
 */
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { findFreeLoopbackNetwork } from '../network/loopback.js';
import { Process } from '../system/processes.js';
import type { Manifest } from './helm.js';

const DNS_HOOK = fileURLToPath(new URL('../programs/names-hook.mjs', import.meta.url));
const NAMESPACE = 'here';
const LOG_LENGTH = 2_000;

export interface EnvVariable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } };
}

interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string };
  readonly timeoutSeconds?: number;
}

interface Container {
  /** The command line that the image's entry point runs. */
  readonly args: readonly string[];
  readonly env: readonly EnvVariable[];
  readonly envFrom?: readonly { readonly configMapRef: { readonly name: string } }[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
  readonly securityContext: object;
  readonly startupProbe: Probe;
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
}

export interface StatefulSet {
  readonly metadata: { readonly name: string };
  readonly spec: {
    readonly replicas: number;
    readonly serviceName: string;
    readonly podManagementPolicy: string;
    readonly volumeClaimTemplates: readonly { readonly metadata: { readonly name: string } }[];
    readonly template: {
      readonly spec: {
        readonly enableServiceLinks?: boolean;
        readonly containers: readonly [Container];
        readonly volumes: readonly object[];
        readonly securityContext: object;
      };
    };
  };
}

interface Service {
  readonly metadata: { readonly name: string };
  readonly spec: {
    readonly clusterIP?: string;
    readonly publishNotReadyAddresses?: boolean;
    readonly ports: readonly { readonly port: number }[];
  };
}

interface Pod {
  readonly address: string;
  readonly process: Process;
  isReady: boolean;
}

export class Pods {
  readonly dir = mkdtempSync(join(tmpdir(), 'rollcall-pods-'));
  readonly #statefulSet: StatefulSet;
  readonly #services: readonly Service[];
  readonly #configMaps: readonly Manifest[];
  readonly #allocateAddress: (host: number) => string;
  readonly #running = new Map<string, Pod>();
  #startCount = 0;

  private constructor(manifests: readonly Manifest[], allocateAddress: (host: number) => string) {
    this.#statefulSet = manifests.find(({ kind }) => kind === 'StatefulSet') as StatefulSet;
    this.#services = manifests.filter(({ kind }) => kind === 'Service') as Service[];
    this.#configMaps = manifests.filter(({ kind }) => kind === 'ConfigMap');
    this.#allocateAddress = allocateAddress;
  }

  static async create(manifests: readonly Manifest[]): Promise<Pods> {
    return new Pods(manifests, await findFreeLoopbackNetwork());
  }

  /** The directory in which the Secrets are mounted. */
  get credentials(): string {
    return join(this.dir, 'credentials');
  }

  names(count = this.#statefulSet.spec.replicas): string[] {
    return Array.from({ length: count }, (_, i) => `${this.#statefulSet.metadata.name}-${i}`);
  }

  start(name: string): Process {
    const address = this.#allocateAddress(++this.#startCount);
    const variables = this.#buildEnvironment(name);
    const [program, ...args] = this.#container.args.map((word) => expand(word, variables));
    if (program !== 'rollcall')
      throw new Error(`expected the container to start rollcall, but it starts ${program}`);
    mkdirSync(this.#volumePath('data', name), { recursive: true });
    const names = {
      ROLLCALL_TEST_NAMES: this.#dnsFilePath(name),
      NODE_OPTIONS: `--import=${DNS_HOOK}`,
    };
    // A pod's own name is in /etc/hosts before it starts.
    this.#writeDnsRecords(name, { [this.#podHostName(name)]: address });
    // A pod has its own network namespace, so listening on 0.0.0.0 means listening on its one
    // address.
    const podArgs = args.map((arg) => arg.replace('=0.0.0.0', `=${address}`));
    const mounted = podArgs.map((arg) => this.#mount(arg, name));
    const env = { PATH: process.env.PATH, ...Object.fromEntries(variables), ...names };
    const started = new Process(mounted, env);
    this.#running.set(name, { address, process: started, isReady: false });
    this.#publish();
    return started;
  }

  /** Kills a pod, as when its node fails. */
  async kill(name: string): Promise<void> {
    const pod = this.#find(name);
    pod.process.kill('SIGKILL');
    await pod.process.ended;
    this.#running.delete(name);
    this.#publish();
  }

  loseDisk(name: string): void {
    rmSync(this.#volumePath('data', name), { recursive: true });
  }

  podAddress(name: string): string {
    return this.#find(name).address;
  }

  /** Returns the addresses of the pods behind a Service. */
  serviceEndpoints(service: string): string[] {
    return [...this.#publishedPods(service)].map(([, { address }]) => address);
  }

  process(name: string): Process {
    return this.#find(name).process;
  }

  /**
   * Runs one probe of a pod and returns whether it succeeds. A readiness probe also updates the
   * pod's readiness.
   */
  async probe(
    name: string,
    kind: 'startupProbe' | 'livenessProbe' | 'readinessProbe',
  ): Promise<boolean> {
    const pod = this.#find(name);
    const { httpGet, timeoutSeconds = 1 } = this.#container[kind];
    const port = this.#container.ports.find(
      (namedPort) => namedPort.name === httpGet.port,
    )!.containerPort;
    const signal = AbortSignal.timeout(timeoutSeconds * 1000);
    const isSuccess = await fetch(`http://${pod.address}:${port}${httpGet.path}`, { signal }).then(
      ({ status }) => status >= 200 && status < 400,
      () => false,
    );
    if (kind === 'readinessProbe' && isSuccess !== pod.isReady) {
      pod.isReady = isSuccess;
      this.#publish();
    }
    return isSuccess;
  }

  /** Returns the tail of each running pod's output. */
  logs(): string {
    const logs = [...this.#running].map(
      ([name, { process }]) => `${name}: ${process.lines.join()}\n${process.err}`,
    );
    return logs.map((log) => log.slice(-LOG_LENGTH)).join('\n');
  }

  async close(): Promise<void> {
    for (const { process } of this.#running.values()) process.kill('SIGKILL');
    await Promise.all([...this.#running.values()].map(({ process }) => process.ended));
    rmSync(this.dir, { recursive: true, force: true });
  }

  get #container(): Container {
    return this.#statefulSet.spec.template.spec.containers[0];
  }

  #find(name: string): Pod {
    const pod = this.#running.get(name);
    if (pod === undefined) throw new Error(`pod ${name} is not running`);
    return pod;
  }

  #buildEnvironment(pod: string): Map<string, string> {
    const { enableServiceLinks = true } = this.#statefulSet.spec.template.spec;
    const variables = new Map(
      enableServiceLinks ? this.#services.flatMap(serviceLinkVariables) : [],
    );
    for (const { configMapRef } of this.#container.envFrom ?? []) {
      const { data } = this.#configMaps.find(
        ({ metadata }) => metadata.name === configMapRef.name,
      )!;
      for (const [name, value] of Object.entries(data!)) variables.set(name, value);
    }
    const fields: Readonly<Record<string, string>> = {
      'metadata.name': pod,
      'metadata.namespace': NAMESPACE,
    };
    for (const { name, value, valueFrom } of this.#container.env)
      variables.set(
        name,
        value === undefined ? fields[valueFrom!.fieldRef.fieldPath]! : expand(value, variables),
      );
    return variables;
  }

  #mount(arg: string, pod: string): string {
    return this.#container.volumeMounts.reduce(
      (text, { name, mountPath }) =>
        text.replace(`=${mountPath}`, `=${this.#volumePath(name, pod)}`),
      arg,
    );
  }

  /**
   * Returns a volume's directory. The data volume claim is per pod; all other volumes are shared.
   */
  #volumePath(name: string, pod: string): string {
    return join(this.dir, name === 'data' ? `data-${pod}` : name);
  }

  /**
   * Updates each pod's DNS records. A pod always resolves its own name, and other running pods only
   * if they are published.
   */
  #publish(): void {
    const published = this.#publishedPods(this.#statefulSet.spec.serviceName);
    const names = Object.fromEntries(
      published.map(([name, { address }]) => [this.#podHostName(name), address]),
    );
    const serviceRecord = published.length > 0 ? { [this.#domain]: Object.values(names) } : {};
    for (const [name, { address }] of this.#running)
      this.#writeDnsRecords(name, {
        ...names,
        ...serviceRecord,
        [this.#podHostName(name)]: address,
      });
  }

  #publishedPods(service: string): [string, Pod][] {
    const { spec } = this.#services.find(({ metadata }) => metadata.name === service)!;
    const includesUnready = spec.publishNotReadyAddresses === true;
    return [...this.#running].filter(([, { isReady }]) => includesUnready || isReady);
  }

  #writeDnsRecords(pod: string, names: Readonly<Record<string, string | string[]>>): void {
    const file = this.#dnsFilePath(pod);
    writeFileSync(`${file}.new`, JSON.stringify(names));
    renameSync(`${file}.new`, file);
  }

  #dnsFilePath(pod: string): string {
    return join(this.dir, `names-${pod}.json`);
  }

  #podHostName(pod: string): string {
    return `${pod}.${this.#domain}`;
  }

  /** The DNS name of the headless service, which resolves to all published pods. */
  get #domain(): string {
    return `${this.#statefulSet.spec.serviceName}.${NAMESPACE}.svc.cluster.local`;
  }
}

/**
 * Returns the environment variables that Kubernetes injects for a Service, unless
 * `enableServiceLinks` is false.
 */
function serviceLinkVariables({ metadata, spec }: Service): [string, string][] {
  if (spec.clusterIP === 'None') return [];
  const name = metadata.name.toUpperCase().replaceAll('-', '_');
  const [{ port }] = spec.ports as [{ readonly port: number }];
  return [
    [`${name}_SERVICE_HOST`, '10.96.0.9'],
    [`${name}_SERVICE_PORT`, String(port)],
    [`${name}_PORT`, `tcp://10.96.0.9:${port}`],
  ];
}

/** Expands `$(NAME)` references as Kubernetes does: unknown variables are left unchanged. */
function expand(text: string, variables: ReadonlyMap<string, string>): string {
  return text.replace(/\$\(([A-Z_]+)\)/g, (match, name: string) => variables.get(name) ?? match);
}
