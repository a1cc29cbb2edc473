/** Test harness with one member and its Consul-compatible API, queried as Consul clients do. */

import type { Client } from '../../../../src/client/index.js';
import type { Time } from '../../../../src/common/lib/environment.js';
import type { ProtocolSettings } from '../../../../src/protocols/api/protocol-adapter.js';
import { startConsulServer } from '../../../../src/protocols/consul/server.js';
import { connect } from '../../client/connect.js';
import { Harness } from '../grpc/harness.js';

export interface ConsulResponse {
  readonly status: number;
  readonly headers: Headers;
  /** The value of the `X-Consul-Index` header. */
  readonly index: number;
  // biome-ignore lint/suspicious/noExplicitAny: untyped JSON, as a real client sees it.
  readonly body: any;
}

export class ConsulHarness {
  readonly harness: Harness;
  readonly base: string;
  /** An SDK client connected to the same member. */
  readonly client: Client;

  private constructor(harness: Harness) {
    this.harness = harness;
    this.base = `http://${harness.member.protocolServers[1]!.address}`;
    this.client = connect(harness.address);
  }

  /**
   * Starts the harness. `clientAddress` is the client address that the member advertises. `checks`
   * lists the addresses that members may health-check.
   */
  static async start({
    clientAddress = '127.0.0.1:2',
    name,
    checks,
    time,
    settings,
  }: {
    readonly clientAddress?: string;
    readonly name?: string;
    readonly checks?: string;
    readonly time?: Time;
    readonly settings?: ProtocolSettings;
  } = {}): Promise<ConsulHarness> {
    const options = { name, clientAddress, time, checkNetworks: checks };
    return new ConsulHarness(
      await Harness.start({
        ...options,
        extraListeners: [(context) => startConsulServer({ ...context, settings })],
      }),
    );
  }

  async stop(): Promise<void> {
    await this.client.close();
    await this.harness.stop();
  }

  /** Sends a PUT request to a path below /v1, with a JSON body. */
  put(path: string, body?: unknown, headers: Record<string, string> = {}): Promise<ConsulResponse> {
    const text = body === undefined ? null : JSON.stringify(body);
    return this.request(`/v1/${path}`, { method: 'PUT', headers, body: text });
  }

  async request(path: string, options: RequestInit = {}): Promise<ConsulResponse> {
    const response = await fetch(this.base + path, options);
    const text = await response.text();
    const { status, headers } = response;
    const isJson = headers.get('content-type') === 'application/json';
    const index = Number(headers.get('x-consul-index'));
    return { status, headers, index, body: isJson ? JSON.parse(text) : text };
  }
}
