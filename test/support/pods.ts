/**
 * Emulates the pods of cluster/kubernetes as local processes, applying the arguments, environment,
 * mounts and probes of the manifests as Kubernetes would. Each pod start gets a new address, and
 * its DNS name resolves when the headless service publishes it.
 */
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseAllDocuments } from 'yaml';
import { freeNetwork } from './loopback.js';
import { Process } from './processes.js';

const MANIFESTS = new URL('../../cluster/kubernetes/base/', import.meta.url);
const HOOK = fileURLToPath(new URL('programs/names-hook.mjs', import.meta.url));
const NAMESPACE = 'here';
const LOG_LENGTH = 2_000;

export interface Variable {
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
  readonly env: readonly Variable[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
  readonly startupProbe: Probe;
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
}

interface Volume {
  readonly name: string;
  readonly secret: {
    readonly secretName: string;
    readonly items?: readonly { readonly key: string; readonly path: string }[];
  };
}

export interface StatefulSet {
  readonly metadata: { readonly name: string };
  readonly spec: {
    readonly replicas: number;
    readonly serviceName: string;
    readonly podManagementPolicy: string;
    readonly template: {
      readonly spec: {
        readonly enableServiceLinks?: boolean;
        readonly containers: readonly [Container];
        readonly volumes: readonly Volume[];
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

export function readManifests(file: string): readonly { readonly kind: string }[] {
  const text = readFileSync(new URL(file, MANIFESTS), 'utf8');
  return parseAllDocuments(text).map((document) => document.toJS());
}

interface Pod {
  readonly address: string;
  readonly process: Process;
  isReady: boolean;
}

export class Pods {
  readonly folder = mkdtempSync(join(tmpdir(), 'rollcall-pods-'));
  readonly #set = readManifests('members.yaml')[0] as unknown as StatefulSet;
  readonly #services = readManifests('services.yaml').filter(
    ({ kind }) => kind === 'Service',
  ) as unknown as readonly Service[];
  readonly #addressOf: (host: number) => string;
  readonly #running = new Map<string, Pod>();
  #started = 0;

  private constructor(addressOf: (host: number) => string) {
    this.#addressOf = addressOf;
  }

  static async create(): Promise<Pods> {
    return new Pods(await freeNetwork());
  }

  /** The directory in which the certificate Secret is mounted. */
  get certificates(): string {
    return join(this.folder, 'certificate');
  }

  names(count = this.#set.spec.replicas): string[] {
    return Array.from({ length: count }, (_, i) => `${this.#set.metadata.name}-${i}`);
  }

  start(name: string): Process {
    const address = this.#addressOf(++this.#started);
    const variables = this.#variablesOf(name);
    const [program, ...args] = this.#container.args.map((word) => expand(word, variables));
    if (program !== 'rollcall') throw new Error(`expected the container to start rollcall, but it starts ${program}`);
    mkdirSync(this.#volumeOf('data', name), { recursive: true });
    const names = { ROLLCALL_TEST_NAMES: this.#namesOf(name), NODE_OPTIONS: `--import=${HOOK}` };
    // A pod's own name is in /etc/hosts before it starts.
    this.#writeNames(name, { [this.#hostOf(name)]: address });
    // A pod has its own network namespace, so listening on 0.0.0.0 means listening on its one
    // address.
    const own = args.map((arg) => arg.replace('=0.0.0.0', `=${address}`));
    const mounted = own.map((arg) => this.#mount(arg, name));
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
    rmSync(this.#volumeOf('data', name), { recursive: true });
  }

  addressOf(name: string): string {
    return this.#find(name).address;
  }

  /** Returns the addresses of the pods behind a Service. */
  behind(service: string): string[] {
    return [...this.#publishedBy(service)].map(([, { address }]) => address);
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
    const port = this.#container.ports.find((each) => each.name === httpGet.port)!.containerPort;
    const signal = AbortSignal.timeout(timeoutSeconds * 1000);
    const isGood = await fetch(`http://${pod.address}:${port}${httpGet.path}`, { signal }).then(
      ({ status }) => status >= 200 && status < 400,
      () => false,
    );
    if (kind === 'readinessProbe' && isGood !== pod.isReady) {
      pod.isReady = isGood;
      this.#publish();
    }
    return isGood;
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
    rmSync(this.folder, { recursive: true, force: true });
  }

  get #container(): Container {
    return this.#set.spec.template.spec.containers[0];
  }

  #find(name: string): Pod {
    const pod = this.#running.get(name);
    if (pod === undefined) throw new Error(`pod ${name} is not running`);
    return pod;
  }

  #variablesOf(pod: string): Map<string, string> {
    const { enableServiceLinks = true } = this.#set.spec.template.spec;
    const variables = new Map(enableServiceLinks ? this.#services.flatMap(linksOf) : []);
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
      (text, { name, mountPath }) => text.replace(`=${mountPath}`, `=${this.#volumeOf(name, pod)}`),
      arg,
    );
  }

  /**
   * Returns a volume's directory. The data volume claim is per pod; all other volumes are shared.
   */
  #volumeOf(name: string, pod: string): string {
    return join(this.folder, name === 'data' ? `data-${pod}` : name);
  }

  /**
   * Updates each pod's DNS records. A pod always resolves its own name, and other running pods only
   * if they are published.
   */
  #publish(): void {
    const published = this.#publishedBy(this.#set.spec.serviceName);
    const names = Object.fromEntries(
      published.map(([name, { address }]) => [this.#hostOf(name), address]),
    );
    const all = published.length > 0 ? { [this.#domain]: Object.values(names) } : {};
    for (const [name, { address }] of this.#running)
      this.#writeNames(name, { ...names, ...all, [this.#hostOf(name)]: address });
  }

  #publishedBy(service: string): [string, Pod][] {
    const { spec } = this.#services.find(({ metadata }) => metadata.name === service)!;
    const isEarly = spec.publishNotReadyAddresses === true;
    return [...this.#running].filter(([, { isReady }]) => isEarly || isReady);
  }

  #writeNames(pod: string, names: Readonly<Record<string, string | string[]>>): void {
    const file = this.#namesOf(pod);
    writeFileSync(`${file}.new`, JSON.stringify(names));
    renameSync(`${file}.new`, file);
  }

  #namesOf(pod: string): string {
    return join(this.folder, `names-${pod}.json`);
  }

  #hostOf(pod: string): string {
    return `${pod}.${this.#domain}`;
  }

  /** The DNS name of the headless service, which resolves to all published pods. */
  get #domain(): string {
    return `${this.#set.spec.serviceName}.${NAMESPACE}.svc.cluster.local`;
  }
}

/**
 * Returns the environment variables that Kubernetes injects for a Service, unless
 * `enableServiceLinks` is false.
 */
function linksOf({ metadata, spec }: Service): [string, string][] {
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
  return text.replace(/\$\(([A-Z_]+)\)/g, (whole, name: string) => variables.get(name) ?? whole);
}
