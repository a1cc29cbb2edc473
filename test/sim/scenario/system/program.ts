/** A process on a simulated host, with its clock and its connections to the members. */

import type { AgentClientOptions } from '../../../../src/agent/context.js';
import type { InternalClient } from '../../../../src/client/api/internal.js';
import { RollcallClient } from '../../../../src/client/client.js';
import { Endpoints } from '../../../../src/client/core/endpoints.js';
import type { ClientOptions } from '../../../../src/client/index.js';
import { resolveClientConfig } from '../../../../src/client/options.js';
import type { Logger, Time } from '../../../../src/common/lib/environment.js';
import { type Caller, type ClientNet, clientNetOf } from '../../clients/net/client-net.js';
import { SimChannel } from '../../clients/sdk/channel.js';
import type { StreamTap } from '../../clients/sdk/tap.js';
import { createProcessTime } from '../../clock.js';
import type { SimCluster } from '../../interfaces.js';
import { SimProcess } from '../../process.js';
import type { SeededRandom, World } from '../../world.js';
import type { Host } from '../truth/servers.js';

export type GetToken = () => string | undefined;

const NO_TAP: StreamTap = { sent() {}, received() {}, closed() {}, lost() {} };
const NO_NETWORK_INTERFACES = { addresses: () => [], findRoutesTo: async () => [] };

/** Adds a line to the trace, and prints it if SIM_SHOW is set. */
export function trace(world: World, text: string): void {
  world.note(text);
  if (process.env.SIM_SHOW !== undefined) console.log((world.nowMs() / 1_000).toFixed(3), text);
}

export function createTime(world: World, process: SimProcess): Time {
  const clock = { nowMs: () => world.nowMs(), wallMs: () => world.wallMs(), rate: 1 };
  return createProcessTime(process, clock);
}

export class Program {
  readonly net: ClientNet;
  readonly process: SimProcess;
  readonly time: Time;
  readonly random: SeededRandom;
  readonly logger: Logger;
  readonly #host: Pick<Host, 'name' | 'address'>;
  readonly #name: string;
  /** The functions that end the program's connections. */
  readonly #exitListeners: ((mode: 'exit' | 'vanish') => void)[] = [];

  constructor(cluster: SimCluster, host: Pick<Host, 'name' | 'address'>, name: string) {
    const { world } = cluster;
    this.net = clientNetOf(cluster);
    this.process = new SimProcess(world);
    this.time = createTime(world, this.process);
    this.random = world.stream(`${name} on ${host.name} at ${world.nowMs()}`);
    this.#host = host;
    this.#name = name;
    const log = (_: object, message: string) => trace(world, `${name}: ${message}`);
    this.logger = { debug() {}, info: log, warn: log, error: log };
  }

  /** All programs of a host have the same routes. */
  toCaller(getToken: GetToken): Caller {
    const { name, address } = this.#host;
    return { name, process: this.process, peer: `${address}:9999`, getToken };
  }

  openChannel(endpoint: string, getToken: GetToken): SimChannel {
    const { net, time } = this;
    const caller = this.toCaller(getToken);
    const channel = new SimChannel(endpoint, { net, caller, time, tap: () => NO_TAP });
    this.onExit((mode) => channel.abandon(mode));
    return channel;
  }

  /** Creates a client of the production SDK. */
  connect(getToken: GetToken, { delegator, ...options }: AgentClientOptions = {}): InternalClient {
    const { time, random, logger } = this;
    const config = resolveClientConfig({ label: this.#name, logger, ...options } as ClientOptions);
    const deps = {
      endpoints: new Endpoints([...this.net.endpoints], random, config.backoff),
      open: (endpoint: string) => this.openChannel(endpoint, getToken),
      entropy: (count: number) =>
        Buffer.from(Array.from({ length: count }, () => random.below(256))),
      machine: NO_NETWORK_INTERFACES,
      delegator,
    };
    return new RollcallClient({ ...deps, time, random, checkTimers: time }, config);
  }

  onExit(listener: (mode: 'exit' | 'vanish') => void): void {
    this.#exitListeners.push(listener);
  }

  /** Ends the process. With `vanish` its host has lost power, so its connections are not closed. */
  exit(mode: 'exit' | 'vanish'): void {
    for (const listener of this.#exitListeners.splice(0)) listener(mode);
    this.process.kill();
  }
}
