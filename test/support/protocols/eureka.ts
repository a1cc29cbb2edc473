/** A minimal JSON client for the Eureka API, and a member to run it against. */
import { onTestFinished } from 'vitest';
import { startEurekaServer } from '../../../src/protocols/eureka/server.js';
import { connect } from '../client/connect.js';
import { Harness } from './grpc/harness.js';

export interface InstanceInfo extends Readonly<Record<string, unknown>> {
  readonly app: string;
  readonly instanceId: string;
}

interface Applications {
  readonly apps__hashcode: string;
  readonly application: readonly { readonly instance: readonly InstanceInfo[] }[];
}

export class EurekaApi {
  readonly #url: string;
  readonly #headers: Record<string, string>;

  constructor(address: string, token?: string) {
    this.#url = `http://${address}/eureka`;
    this.#headers = {
      accept: 'application/json',
      ...(token !== undefined && { authorization: `Bearer ${token}` }),
    };
  }

  /** Sends a request such as "GET /apps". */
  async send(request: string, body?: object | string) {
    const [method, path] = request.split(' ') as [string, string];
    const text = typeof body === 'object' ? JSON.stringify(body) : (body ?? null);
    const response = await fetch(this.#url + path, { method, headers: this.#headers, body: text });
    return { status: response.status, text: await response.text() };
  }

  async getStatusCode(request: string): Promise<number> {
    return (await this.send(request)).status;
  }

  /** Sends a registration of WEB/a, in which `fields` replace the defaults. */
  post(fields: object = {}, app = 'WEB') {
    const defaults = { instanceId: 'a', hostName: 'h', ipAddr: '10.0.0.1', port: 80 };
    return this.send(`POST /apps/${app}`, { instance: { ...defaults, ...fields } });
  }

  /** Like `post`, but throws unless the registration is accepted. */
  async register(fields: object = {}, app = 'WEB'): Promise<void> {
    const { status, text } = await this.post(fields, app);
    if (status !== 204) throw new Error(`registration failed with ${status}: ${text}`);
  }

  async getInstance(path = '/apps/WEB/a'): Promise<InstanceInfo> {
    return JSON.parse((await this.send(`GET ${path}`)).text).instance;
  }

  async list(path: string) {
    const applications: Applications = JSON.parse(
      (await this.send(`GET ${path}`)).text,
    ).applications;
    const instances = applications.application.flatMap(({ instance }) => instance);
    return { hash: applications.apps__hashcode, instances };
  }
}

/** Starts a member with the Eureka API for the current test. */
export async function startEurekaMember() {
  const harness = await Harness.start({ extraListeners: [startEurekaServer] });
  const client = connect(harness.address);
  onTestFinished(async () => {
    await client.close();
    await harness.stop();
  });
  const { address } = harness.member.protocolServers[1]!;
  return { harness, client, address, eureka: new EurekaApi(address) };
}
