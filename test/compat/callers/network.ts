/** Runs members and all callers in network namespaces, and logs each caller's calls. */
import { writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, type TestContext } from 'vitest';
import { MAIN } from '../../support/clusters/processes.js';
import { compileApplication, type StartApplication } from '../../support/consul/jvm-application.js';
import { until } from '../../support/fault-injection/drill.js';
import { describeMissingNamespaceSupport, Hosts } from '../../support/network/hosts.js';
import {
  describeMissingProxies,
  startHaproxy,
  startNginx,
} from '../../support/protocols/dns/proxies.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { hasCommand, Program } from '../../support/system/languages.js';
import { buildGoProgram, installEnvoy } from '../../support/xds/programs.js';
import { CALLERS } from './callers.js';

export const PROGRAMS = fileURLToPath(new URL('../../support/programs/callers', import.meta.url));
/** The calls per second of each caller. */
const RATE = 20;
/** Includes the startup of a JVM with several applications on a busy machine. */
export const START_TIMEOUT_MS = 300_000;
export const ADDRESSES = {
  east: '10.1.0.1',
  west: '10.1.0.2',
  client: '10.1.0.3',
  north: '10.1.0.4',
  /** It is in the subnet of the servers, and shares the longest prefix with server 1. */
  neighbor: '10.2.1.9',
  servers: '10.2.0.1',
  'west-servers': '10.2.0.2',
  'north-servers': '10.2.0.3',
};
export type Host = keyof typeof ADDRESSES;
export type Region = 'east' | 'west' | 'north';

/** A call that a server has received, or that has failed. `atMs` is from `performance.now`. */
export interface Call {
  readonly server: number | 'failed';
  readonly atMs: number;
  /** The output of the caller, for a call that has failed. */
  readonly line?: string;
}

/** What a caller calls. Only callers in the JVM can use another region than `east`. */
export interface Target {
  readonly service: string;
  readonly region: Region;
}

interface Installed {
  readonly startJvm: StartApplication;
  readonly envoy: readonly string[];
  readonly grpcClient: readonly string[];
}

export class Network {
  /** The calls of each caller, by its name. */
  readonly calls = new Map<string, Call[]>(CALLERS.map(({ name }) => [name, []]));
  readonly directory = temporaryDirectory();
  readonly hosts = new Hosts();
  readonly #installed: Installed | undefined;
  readonly #finishedCommands = new Set<string>();

  private constructor(installed?: Installed) {
    this.#installed = installed;
    onTestFinished(() => this.hosts.close());
    for (const [host, address] of Object.entries(ADDRESSES)) {
      this.hosts.add(host, `${address}/16`);
      this.hosts.ip(host, 'route', 'add', 'default', 'dev', 'eth0');
    }
  }

  static async open(context: TestContext): Promise<Network> {
    return new Network(await install(context));
  }

  /** Opens a network that can run only the callers of `callers.mjs`. */
  static openWithoutTools(context: TestContext): Network {
    skipIfMissing(context, describeMissingNamespaceSupport());
    return new Network();
  }

  /** Runs a command line, without the word `rollcall`, and returns its output. */
  async run(line: string, region: Region = 'east'): Promise<string> {
    const args = [...line.split(' '), '--endpoints', `${ADDRESSES[region]}:8655`];
    const { code, out, err } = await this.hosts.runToCompletion('client', MAIN, ...args);
    expect(code, `rollcall ${line}: ${err}`).toBe(0);
    return out;
  }

  async startMember(region: Region): Promise<void> {
    const address = ADDRESSES[region];
    const flags = [
      `--name r1 --region ${region} --data-dir ${region} --initial-members r1=${address}:8656`,
      `--listen 0.0.0.0 --advertise ${address} --insecure --log-level warn`,
      '--zookeeper --consul --eureka --xds --dns --dns-port 53',
    ];
    this.exec(region, [process.execPath, MAIN, 'serve', ...flags.join(' ').split(' ')]);
    await this.run('status --wait --timeout 2m', region);
  }

  async startClientAgent(): Promise<void> {
    const flags = '--name client --data-dir agent --dns-port 53'.split(' ');
    await this.exec('client', [process.execPath, MAIN, 'agent', ...flags]).until(/^ready/);
  }

  /** Starts all callers. `getTarget` takes the name of a caller. */
  async startCallers(getTarget: (name: string) => Target): Promise<void> {
    const { envoy, grpcClient } = this.#installed!;
    await this.startClientAgent();
    const callers = CALLERS.flatMap(({ name, properties }) => {
      const { service, region } = getTarget(name);
      return properties ? [name, service, ADDRESSES[region], ...properties].join() : [];
    });
    const settings = { role: 'callers', rate: RATE, callers: callers.join(' ') };
    await this.untilDone(this.startJvm('client', settings), 'start');

    const prefix = this.#getPrefix('east');
    const proxy = { dir: this.directory, dnsPorts: [53], serverPort: 8080, prefix };
    startNginx({ ...proxy, port: 8001, service: getTarget('nginx').service });
    startHaproxy({ ...proxy, port: 8002, service: getTarget('haproxy').service });
    const envoyFile = this.write('envoy.json', await this.run('xds bootstrap --envoy'));
    this.exec('client', [...envoy, '-c', envoyFile, '--disable-hot-restart', '--concurrency', '1']);
    const bootstrap = `GRPC_XDS_BOOTSTRAP=${this.write('xds.json', await this.run('xds bootstrap'))}`;
    const grpcArgs = ['-running-time', 'rpc', `${RATE}`, '5s'];
    this.exec('client', ['env', bootstrap, ...grpcClient, ...grpcArgs]);

    const startCalling = (host: Host, ports: Readonly<Record<string, number>>) => {
      const args = Object.entries(ports).map(
        ([name, port]) => `${name}:${getTarget(name).service}:${port}`,
      );
      this.exec(host, [process.execPath, join(PROGRAMS, 'callers.mjs'), `${RATE}`, ...args]);
    };
    startCalling('east', { nginx: 8001, haproxy: 8002 });
    startCalling('client', { sdk: 0, proxy: 8658, getaddrinfo: 8080, envoy: 10000 });
    startCalling('neighbor', { 'getaddrinfo-neighbor': 8080 });
  }

  /** Waits until a program has printed `done COMMAND`. */
  async untilDone(program: Program, command: string): Promise<void> {
    const isDone = () => {
      if (program.child.exitCode !== null) throw new Error(`${command} failed: ${program.stderr}`);
      return this.#finishedCommands.delete(command);
    };
    await until(isDone, command, START_TIMEOUT_MS);
  }

  exec(host: Host, command: readonly string[], region: Region = 'east'): Program {
    const env = { PATH: process.env.PATH, ROLLCALL_ENDPOINTS: `${ADDRESSES[region]}:8655` };
    return this.#read(new Program([...this.#getPrefix(host), ...command], this.directory, env));
  }

  startJvm(host: Host, properties: Readonly<Record<string, string | number>>): Program {
    const common = {
      'user.home': this.directory,
      'jdk.net.hosts.file': this.write(`${host}.hosts`, `${ADDRESSES[host]} ${hostname()}\n`),
      'logging.level.root': 'off',
    };
    return this.#read(
      this.#installed!.startJvm({ ...common, ...properties }, this.#getPrefix(host)),
    );
  }

  write(name: string, text: string): string {
    const file = join(this.directory, name);
    writeFileSync(file, text);
    return file;
  }

  /** Returns the command that runs its arguments on a host, with that host's name server. */
  #getPrefix(host: Host): string[] {
    const nameServer = host === 'client' ? '127.0.0.1' : ADDRESSES.east;
    const file = this.write(`${host}.resolv.conf`, `nameserver ${nameServer}\n`);
    // `ip netns exec` also creates a mount namespace.
    const mount = ['sh', '-c', 'mount --bind "$0" /etc/resolv.conf && exec "$@"', file];
    return ['ip', 'netns', 'exec', this.hosts.getNamespaceName(host), ...mount];
  }

  /** Reads the lines `call CALLER ADDRESS`, `CALLER failed REASON` and `done COMMAND`. */
  #read(program: Program): Program {
    createInterface(program.child.stdout!).on('line', (line) => {
      const [first = '', second = '', address = ''] = line.split(' ');
      const atMs = performance.now();
      if (first === 'done') this.#finishedCommands.add(line.slice('done '.length));
      else if (second === 'failed') this.calls.get(first)?.push({ server: 'failed', atMs, line });
      else if (first === 'call')
        this.calls.get(second)!.push({ server: Number(address.split('.')[2]), atMs });
    });
    return program;
  }
}

async function install(context: TestContext): Promise<Installed> {
  skipIfMissing(context, describeMissingNamespaceSupport());
  skipIfMissing(context, describeMissingProxies(['haproxy', 'nginx']));
  skipIfMissing(context, hasCommand('curl') ? undefined : 'curl is not installed');
  const [envoy, grpcClient] = await Promise.all([
    installEnvoy(temporaryDirectory()),
    buildGoProgram(temporaryDirectory(), 'load'),
  ]);
  if (typeof envoy === 'string') return context.skip(envoy);
  if (typeof grpcClient === 'string') return context.skip(grpcClient);
  return { envoy, grpcClient, startJvm: await compileApplication(context, 'callers/jvm') };
}
