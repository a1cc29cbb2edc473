/**
 * Runs two regions, the servers and all callers in network namespaces, and logs each caller's calls.
 *
 * A server has a number N, and the address 10.2.N.1 to .4 according to its service. The even ones
 * of `web` register with Spring Cloud Zookeeper, and the odd ones and those of `rpc` with the
 * SDK. Servers 6 to 8 run in the processes that crash, and 11 and 12 register in `west`.
 */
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
import { CALLERS, DUBBO_SERVICES, SERVICES, type Service } from './callers.js';

const PROGRAMS = fileURLToPath(new URL('../../support/programs/callers', import.meta.url));
/** The calls per second of each caller. */
const RATE = 20;
/** Includes the startup of a JVM with several applications on a busy machine. */
const START_TIMEOUT_MS = 300_000;
const ADDRESSES = {
  east: '10.1.0.1',
  west: '10.1.0.2',
  client: '10.1.0.3',
  /** It is in the subnet of the servers, and shares the longest prefix with server 1. */
  neighbor: '10.2.1.9',
  servers: '10.2.0.1',
};
type Host = keyof typeof ADDRESSES;

/** A call that a server has received, or that has failed. `atMs` is from `performance.now`. */
export interface Call {
  readonly server: number | 'failed';
  readonly atMs: number;
  /** The output of the caller, for a call that has failed. */
  readonly line?: string;
}

interface Installed {
  readonly startJvm: StartApplication;
  readonly envoy: readonly string[];
  readonly grpcClient: readonly string[];
}

const getRegion = (server: number) => (server > 10 ? 'west' : 'east');
const getAddress = (service: Service, server: number) =>
  `10.2.${server}.${SERVICES.indexOf(service) + 1}`;
const getId = (service: Service, server: number) =>
  DUBBO_SERVICES.some((name) => name === service)
    ? `${getAddress(service, server)}:20880`
    : `s${server}`;
const formatIds = (service: Service, servers: readonly number[]) =>
  servers.map((server) => `${service}/${getId(service, server)}`).join(' ');
const usesSdk = (service: Service, server: number) =>
  service === 'rpc' || (service === 'web' && server % 2 === 1);

export class Site {
  /** The calls of each caller, by its name. */
  readonly calls = new Map<string, Call[]>(CALLERS.map(({ name }) => [name, []]));
  readonly #installed: Installed;
  readonly #directory = temporaryDirectory();
  readonly #hosts = new Hosts();
  readonly #finishedCommands = new Set<string>();
  readonly #stable: Readonly<Record<'sdk' | 'jvm', Program>>;
  readonly #crashing: Readonly<Record<'sdk' | 'jvm', Program>>;

  private constructor(installed: Installed) {
    this.#installed = installed;
    onTestFinished(() => this.#hosts.close());
    for (const [host, address] of Object.entries(ADDRESSES)) {
      this.#hosts.add(host, `${address}/16`);
      this.#hosts.ip(host, 'route', 'add', 'default', 'dev', 'eth0');
    }
    const startServers = () => ({
      sdk: this.#exec('servers', [process.execPath, join(PROGRAMS, 'servers.mjs')]),
      jvm: this.#startJvm('servers', { role: 'servers' }),
    });
    this.#stable = startServers();
    this.#crashing = startServers();
  }

  /** Starts `east`, servers 1 and 2 of each service, and the callers. */
  static async open(context: TestContext): Promise<Site> {
    const site = new Site(await install(context));
    await site.#startMember('east');
    await Promise.all(SERVICES.flatMap((service) => [1, 2].map((n) => site.start(service, n))));
    await site.#startCallers();
    return site;
  }

  /** Runs a command line, without the word `rollcall`, and returns its output. */
  async run(line: string, region: Host = 'east'): Promise<string> {
    const args = [...line.split(' '), '--endpoints', `${ADDRESSES[region]}:8655`];
    const { code, out, err } = await this.#hosts.runToCompletion('client', MAIN, ...args);
    expect(code, `rollcall ${line}: ${err}`).toBe(0);
    return out;
  }

  /** Starts a server. Its tag `build` is the version, and only the SDK can register a `state`. */
  start(service: Service, server: number, { build = 1, state = 'UP' } = {}): Promise<void> {
    this.#hosts.addAddress('servers', `${getAddress(service, server)}/16`);
    const args = [service, getId(service, server), ADDRESSES[getRegion(server)], build, state];
    return this.#send(service, server, 'start', args.join(' '));
  }

  deregister(service: Service, server: number): Promise<void> {
    return this.#send(service, server, 'deregister', '');
  }

  setSpringStatus(server: number, status: string): Promise<void> {
    return this.#send('web', server, 'status', status);
  }

  /** Reports a check. An instance of a ZooKeeper client has none, so its host gets the check. */
  async setCheck(service: Service, server: number, status: string): Promise<void> {
    if (usesSdk(service, server)) return this.#send(service, server, 'check', status);
    const address = getAddress(service, server);
    const node = { Node: address, Address: address, Check: { Name: 'disk', Status: status } };
    const url = `${ADDRESSES.east}:8500/v1/catalog/register`;
    const curl = ['curl', '-fsS', '--noproxy', '*', '-XPUT', '-d', JSON.stringify(node), url];
    const program = this.#exec('client', curl);
    expect(await program.ended, program.stderr).toBe(0);
  }

  drain(service: Service, servers: readonly number[], ...flags: string[]): Promise<string> {
    const words = ['drain', formatIds(service, servers), '--reason=test', ...flags];
    return this.run(words.join(' '), getRegion(servers[0]!));
  }

  undrain(service: Service, servers: readonly number[]): Promise<string> {
    return this.run(`undrain ${formatIds(service, servers)}`);
  }

  async crash(): Promise<void> {
    await Promise.all(Object.values(this.#crashing).map((program) => program.kill()));
  }

  /** Starts `west` with its servers, and waits until `east` has their copies. */
  async importWest(): Promise<void> {
    await this.#startMember('west');
    await Promise.all(SERVICES.flatMap((service) => [11, 12].map((n) => this.start(service, n))));
    await this.run(`regions add west --from ${ADDRESSES.west}:8655 --services ${SERVICES.join()}`);
    for (const service of SERVICES) {
      const list = () => this.run(`instances ${service} --region west -o json`).then(JSON.parse);
      await expect.poll(list).toHaveLength(2);
    }
  }

  async #startMember(region: 'east' | 'west'): Promise<void> {
    const address = ADDRESSES[region];
    const flags = [
      `--name r1 --region ${region} --data-dir ${region} --initial-members r1=${address}:8656`,
      `--listen 0.0.0.0 --advertise ${address} --insecure --log-level warn`,
      '--zookeeper --consul --eureka --xds --dns --dns-port 53',
    ];
    this.#exec(region, [process.execPath, MAIN, 'serve', ...flags.join(' ').split(' ')]);
    await this.run('status --wait --timeout 2m', region);
  }

  async #startCallers(): Promise<void> {
    const { envoy, grpcClient } = this.#installed;
    const agentFlags = '--name client --data-dir agent --dns-port 53'.split(' ');
    await this.#exec('client', [process.execPath, MAIN, 'agent', ...agentFlags]).until(/^ready/);
    const callers = CALLERS.flatMap(({ name, properties }) =>
      properties === undefined ? [] : [name, ...properties].join(),
    );
    const settings = { member: ADDRESSES.east, rate: RATE, callers: callers.join(' ') };
    await this.#untilDone(this.#startJvm('client', { role: 'callers', ...settings }), 'start');

    const proxy = { dir: this.#directory, dnsPorts: [53], serverPort: 8080 };
    startNginx({ ...proxy, port: 8001, prefix: this.#getPrefix('east') });
    startHaproxy({ ...proxy, port: 8002, prefix: this.#getPrefix('east') });
    const envoyFile = this.#write('envoy.json', await this.run('xds bootstrap --envoy'));
    this.#exec('client', [
      ...envoy,
      '-c',
      envoyFile,
      '--disable-hot-restart',
      '--concurrency',
      '1',
    ]);
    const bootstrap = `GRPC_XDS_BOOTSTRAP=${this.#write('xds.json', await this.run('xds bootstrap'))}`;
    this.#exec('client', ['env', bootstrap, ...grpcClient, 'rpc', `${RATE}`, '5s']);

    const call = [process.execPath, join(PROGRAMS, 'callers.mjs'), `${RATE}`];
    this.#exec('east', [...call, 'nginx:8001', 'haproxy:8002']);
    this.#exec('client', [...call, 'sdk', 'proxy:8658', 'getaddrinfo:8080', 'envoy:10000']);
    this.#exec('neighbor', [...call, 'getaddrinfo-neighbor:8080']);
  }

  /** Sends `COMMAND ADDRESS ARGS` to the process of a server, and waits until it has run. */
  #send(service: Service, server: number, command: string, args: string): Promise<void> {
    const programs = server >= 6 && server <= 8 ? this.#crashing : this.#stable;
    const program = usesSdk(service, server) ? programs.sdk : programs.jvm;
    const line = `${command} ${getAddress(service, server)} ${args}`;
    program.writeLine(line);
    return this.#untilDone(program, line);
  }

  async #untilDone(program: Program, command: string): Promise<void> {
    const isDone = () => {
      if (program.child.exitCode !== null) throw new Error(`${command} failed: ${program.stderr}`);
      return this.#finishedCommands.delete(command);
    };
    await until(isDone, command, START_TIMEOUT_MS);
  }

  #exec(host: Host, command: readonly string[]): Program {
    const env = { PATH: process.env.PATH, ROLLCALL_ENDPOINTS: `${ADDRESSES.east}:8655` };
    return this.#read(new Program([...this.#getPrefix(host), ...command], this.#directory, env));
  }

  #startJvm(host: Host, properties: Readonly<Record<string, string | number>>): Program {
    const common = {
      'user.home': this.#directory,
      'jdk.net.hosts.file': this.#write(`${host}.hosts`, `${ADDRESSES[host]} ${hostname()}\n`),
      'logging.level.root': 'off',
    };
    return this.#read(
      this.#installed.startJvm({ ...common, ...properties }, this.#getPrefix(host)),
    );
  }

  /** Returns the command that runs its arguments on a host, with that host's name server. */
  #getPrefix(host: Host): string[] {
    const nameServer = host === 'client' ? '127.0.0.1' : ADDRESSES.east;
    const file = this.#write(`${host}.resolv.conf`, `nameserver ${nameServer}\n`);
    // `ip netns exec` also creates a mount namespace.
    const mount = ['sh', '-c', 'mount --bind "$0" /etc/resolv.conf && exec "$@"', file];
    return ['ip', 'netns', 'exec', this.#hosts.getNamespaceName(host), ...mount];
  }

  #write(name: string, text: string): string {
    const file = join(this.#directory, name);
    writeFileSync(file, text);
    return file;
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
