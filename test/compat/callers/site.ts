/**
 * Runs the two regions and the servers of the matrix.
 *
 * A server has a number N, and the address 10.2.N.1 to .4 according to its service. The even ones
 * of `web` register with Spring Cloud Zookeeper, and the odd ones and those of `rpc` with the
 * SDK. Servers 6 to 8 run in the processes that crash, and 11 and 12 register in `west`.
 */
import { join } from 'node:path';
import { expect, type TestContext } from 'vitest';
import type { Program } from '../../support/system/languages.js';
import { CALLERS, DUBBO_SERVICES, SERVICES, type Service } from './callers.js';
import { ADDRESSES, Network, PROGRAMS } from './network.js';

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
  readonly network: Network;
  readonly #stable: Readonly<Record<'sdk' | 'jvm', Program>>;
  readonly #crashing: Readonly<Record<'sdk' | 'jvm', Program>>;

  private constructor(network: Network) {
    this.network = network;
    const startServers = () => ({
      sdk: this.network.exec('servers', [process.execPath, join(PROGRAMS, 'servers.mjs')]),
      jvm: this.network.startJvm('servers', { role: 'servers' }),
    });
    this.#stable = startServers();
    this.#crashing = startServers();
  }

  /** Starts `east`, servers 1 and 2 of each service, and the callers. */
  static async open(context: TestContext): Promise<Site> {
    const site = new Site(await Network.open(context));
    await site.network.startMember('east');
    await Promise.all(SERVICES.flatMap((service) => [1, 2].map((n) => site.start(service, n))));
    await site.network.startCallers((name) => ({
      service: CALLERS.find((caller) => caller.name === name)!.service,
      region: 'east',
    }));
    return site;
  }

  /** Starts a server. Its tag `build` is the version, and only the SDK can register a `state`. */
  start(service: Service, server: number, { build = 1, state = 'UP' } = {}): Promise<void> {
    this.network.hosts.addAddress('servers', `${getAddress(service, server)}/16`);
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
    const program = this.network.exec('client', curl);
    expect(await program.ended, program.stderr).toBe(0);
  }

  drain(service: Service, servers: readonly number[], ...flags: string[]): Promise<string> {
    const words = ['drain', formatIds(service, servers), '--reason=test', ...flags];
    return this.network.run(words.join(' '), getRegion(servers[0]!));
  }

  undrain(service: Service, servers: readonly number[]): Promise<string> {
    return this.network.run(`undrain ${formatIds(service, servers)}`);
  }

  async crash(): Promise<void> {
    await Promise.all(Object.values(this.#crashing).map((program) => program.kill()));
  }

  /** Starts `west` with its servers, and waits until `east` has their copies. */
  async importWest(): Promise<void> {
    await this.network.startMember('west');
    await Promise.all(SERVICES.flatMap((service) => [11, 12].map((n) => this.start(service, n))));
    await this.network.run(
      `regions add west --from ${ADDRESSES.west}:8655 --services ${SERVICES.join()}`,
    );
    for (const service of SERVICES) {
      const list = () =>
        this.network.run(`instances ${service} --region west -o json`).then(JSON.parse);
      await expect.poll(list).toHaveLength(2);
    }
  }

  /** Sends `COMMAND ADDRESS ARGS` to the process of a server, and waits until it has run. */
  #send(service: Service, server: number, command: string, args: string): Promise<void> {
    const programs = server >= 6 && server <= 8 ? this.#crashing : this.#stable;
    const program = usesSdk(service, server) ? programs.sdk : programs.jvm;
    const line = `${command} ${getAddress(service, server)} ${args}`;
    program.writeLine(line);
    return this.network.untilDone(program, line);
  }
}
