/**
 * Third-party programs that watch the service `web` through the Consul API, and how to read the
 * endpoints that each has discovered.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Program } from '../system/languages.js';
import type { Programs } from './programs.js';

export interface ConsulWatcher {
  /** Whether the program also lists instances whose health is critical. */
  readonly includesCritical: boolean;
  readonly program: Program;
  /**
   * Returns the sorted, comma-separated ports of the servers that the program knows, or undefined
   * if it reports nothing yet.
   */
  ports(): Promise<string | undefined>;
}

interface WatcherEnvironment {
  readonly dir: string;
  /** Address of a member's Consul listener. */
  readonly address: string;
  /** Two free ports for the program to listen on. */
  readonly ports: readonly [number, number];
  /** The environment of the program. It has ROLLCALL_CA and ROLLCALL_TOKEN on a secured cluster. */
  readonly env: NodeJS.ProcessEnv;
}

type StartWatcher = (command: readonly string[], place: WatcherEnvironment) => ConsulWatcher;

const joinSorted = (ports: readonly string[]): string => [...ports].sort().join();

async function fetchJson<Body>(url: string): Promise<Body | undefined> {
  const response = await fetch(url).catch(() => undefined);
  return response?.ok ? ((await response.json()) as Body) : undefined;
}

/**
 * Starts one of the test clients in this repository, which print every instance list that they
 * receive.
 */
const startPrintingClient: StartWatcher = (command, { dir, env, address }) => {
  const program = new Program([...command, 'follow', address, 'web'], dir, env);
  const ports = async () => program.lines.at(-1)?.replace('ports ', '');
  return { program, includesCritical: false, ports };
};

const template: StartWatcher = (command, { dir, env, address }) => {
  const [source, file] = [join(dir, 'web.tpl'), join(dir, 'web.txt')];
  writeFileSync(source, '{{range service "web"}}{{.Port}} {{end}}');
  const args = ['-consul-addr', address, '-template', `${source}:${file}`];
  const program = new Program([...command, ...args], dir, env);
  const ports = async () => {
    try {
      return joinSorted(readFileSync(file, 'utf8').split(' ').filter(Boolean));
    } catch {
      // consul-template has not written the file yet.
      return undefined;
    }
  };
  return { program, includesCritical: false, ports };
};

interface PrometheusTargets {
  readonly data: {
    readonly activeTargets: readonly {
      readonly discoveredLabels: Readonly<Record<string, string>>;
    }[];
  };
}

const prometheus: StartWatcher = (command, { dir, env, address, ports: [port] }) => {
  const file = join(dir, 'prometheus.yaml');
  const { ROLLCALL_CA: ca, ROLLCALL_TOKEN: token } = env;
  const security = ca && { scheme: 'https', tls_config: { ca_file: ca }, token };
  // After a change, Prometheus waits this long before it queries again. The default is 30 s.
  const discovery = { server: address, services: ['web'], refresh_interval: '1s', ...security };
  const job = { job_name: 'consul', consul_sd_configs: [discovery] };
  // JSON is valid YAML.
  writeFileSync(file, JSON.stringify({ scrape_configs: [job] }));
  const storage = `--storage.tsdb.path=${join(dir, 'targets')}`;
  const listen = `--web.listen-address=127.0.0.1:${port}`;
  const program = new Program([...command, `--config.file=${file}`, storage, listen], dir, env);
  const ports = async () => {
    const body = await fetchJson<PrometheusTargets>(
      `http://127.0.0.1:${port}/api/v1/targets?state=active`,
    );
    const targets = body?.data.activeTargets;
    return (
      targets &&
      joinSorted(targets.map((target) => target.discoveredLabels.__address__!.split(':')[1]!))
    );
  };
  return { program, includesCritical: true, ports };
};

interface TraefikService {
  readonly name: string;
  readonly loadBalancer?: { readonly servers: readonly { readonly url: string }[] };
}

/** Starts Traefik. Its first port proxies to the servers, and its second serves the Traefik API. */
const traefik: StartWatcher = (command, { dir, env, address, ports: [port, apiPort] }) => {
  const file = join(dir, 'traefik.yaml');
  const { ROLLCALL_CA: ca, ROLLCALL_TOKEN: token } = env;
  const security = ca && { scheme: 'https', tls: { ca }, token };
  const settings = {
    global: { checkNewVersion: false, sendAnonymousUsage: false },
    entryPoints: {
      web: { address: `127.0.0.1:${port}` },
      traefik: { address: `127.0.0.1:${apiPort}` },
    },
    api: { insecure: true },
    providers: {
      consulCatalog: {
        endpoint: { address, ...security },
        watch: true,
        refreshInterval: '1s',
        // The catalog also has the service `consul`, as Consul's does.
        defaultRule: 'PathPrefix(`/{{ if ne .Name "web" }}{{ .Name }}{{ end }}`)',
      },
    },
  };
  writeFileSync(file, JSON.stringify(settings));
  const program = new Program([...command, `--configFile=${file}`], dir, env);
  const ports = async () => {
    const body = await fetchJson<readonly TraefikService[]>(
      `http://127.0.0.1:${apiPort}/api/http/services`,
    );
    const web = body?.find(({ name }) => name.startsWith('web@'));
    return (
      body && joinSorted((web?.loadBalancer?.servers ?? []).map(({ url }) => new URL(url).port))
    );
  };
  return { program, includesCritical: false, ports };
};

export const WATCHERS: Readonly<Record<keyof Programs, StartWatcher>> = {
  go: startPrintingClient,
  python: startPrintingClient,
  npm: startPrintingClient,
  template,
  prometheus,
  traefik,
};
