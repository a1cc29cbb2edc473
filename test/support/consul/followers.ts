/**
 * Third-party programs that watch the service `web` through the Consul API, and how to read the
 * endpoints that each has discovered.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Program } from '../languages.js';
import type { Programs } from './programs.js';

export interface Follower {
  /** Whether the program also lists instances whose health is critical. */
  readonly showsCritical: boolean;
  readonly program: Program;
  /**
   * Returns the sorted, comma-separated ports of the servers that the program knows, or undefined
   * if it reports nothing yet.
   */
  ports(): Promise<string | undefined>;
}

interface Place {
  readonly folder: string;
  /** Address of a member's Consul listener. */
  readonly address: string;
  /** Two free ports for the program to listen on. */
  readonly ports: readonly [number, number];
}

type Start = (command: readonly string[], place: Place) => Follower;

const joined = (ports: readonly string[]): string => [...ports].sort().join();

async function jsonOf<Said>(url: string): Promise<Said | undefined> {
  const answer = await fetch(url).catch(() => undefined);
  return answer?.ok ? ((await answer.json()) as Said) : undefined;
}

/**
 * Starts one of the test clients in this repository, which print every instance list that they
 * receive.
 */
const printing: Start = (command, { folder, address }) => {
  const program = new Program([...command, 'follow', address, 'web'], folder);
  const ports = async () => program.lines.at(-1)?.replace('ports ', '');
  return { program, showsCritical: false, ports };
};

const template: Start = (command, { folder, address }) => {
  const [source, file] = [join(folder, 'web.tpl'), join(folder, 'web.txt')];
  writeFileSync(source, '{{range service "web"}}{{.Port}} {{end}}');
  const args = ['-consul-addr', address, '-template', `${source}:${file}`];
  const program = new Program([...command, ...args], folder);
  const ports = async () => {
    try {
      return joined(readFileSync(file, 'utf8').split(' ').filter(Boolean));
    } catch {
      // consul-template has not written the file yet.
      return undefined;
    }
  };
  return { program, showsCritical: false, ports };
};

interface Targets {
  readonly data: {
    readonly activeTargets: readonly {
      readonly discoveredLabels: Readonly<Record<string, string>>;
    }[];
  };
}

const prometheus: Start = (command, { folder, address, ports: [port] }) => {
  const file = join(folder, 'prometheus.yaml');
  // After a change, Prometheus waits this long before it queries again. The default is 30 s.
  const discovery = { server: address, services: ['web'], refresh_interval: '1s' };
  const job = { job_name: 'consul', consul_sd_configs: [discovery] };
  // JSON is valid YAML.
  writeFileSync(file, JSON.stringify({ scrape_configs: [job] }));
  const storage = `--storage.tsdb.path=${join(folder, 'targets')}`;
  const listen = `--web.listen-address=127.0.0.1:${port}`;
  const program = new Program([...command, `--config.file=${file}`, storage, listen], folder);
  const ports = async () => {
    const said = await jsonOf<Targets>(`http://127.0.0.1:${port}/api/v1/targets?state=active`);
    const targets = said?.data.activeTargets;
    return (
      targets && joined(targets.map((each) => each.discoveredLabels.__address__!.split(':')[1]!))
    );
  };
  return { program, showsCritical: true, ports };
};

interface Balanced {
  readonly name: string;
  readonly loadBalancer?: { readonly servers: readonly { readonly url: string }[] };
}

/** Starts Traefik. Its first port proxies to the servers, and its second serves the Traefik API. */
const traefik: Start = (command, { folder, address, ports: [port, own] }) => {
  const file = join(folder, 'traefik.yaml');
  const settings = {
    global: { checkNewVersion: false, sendAnonymousUsage: false },
    entryPoints: {
      web: { address: `127.0.0.1:${port}` },
      traefik: { address: `127.0.0.1:${own}` },
    },
    api: { insecure: true },
    providers: {
      consulCatalog: {
        endpoint: { address },
        watch: true,
        refreshInterval: '1s',
        defaultRule: 'PathPrefix(`/`)',
      },
    },
  };
  writeFileSync(file, JSON.stringify(settings));
  const program = new Program([...command, `--configFile=${file}`], folder);
  const ports = async () => {
    const said = await jsonOf<readonly Balanced[]>(`http://127.0.0.1:${own}/api/http/services`);
    const web = said?.find(({ name }) => name.startsWith('web@'));
    return said && joined((web?.loadBalancer?.servers ?? []).map(({ url }) => new URL(url).port));
  };
  return { program, showsCritical: false, ports };
};

export const FOLLOWERS: Readonly<Record<keyof Programs, Start>> = {
  go: printing,
  python: printing,
  npm: printing,
  template,
  prometheus,
  traefik,
};
