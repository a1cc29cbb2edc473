/** Sends each request to both servers and compares the responses field by field. */
import { Client, type EurekaRequest } from './client.js';
import type { ServerPorts } from './servers.js';

export interface Mismatch {
  readonly request: EurekaRequest;
  /** The instance that the field belongs to, as "APP/ID", or '' for a field of the response. */
  readonly instance: string;
  readonly field: string;
  /** The field's value, or undefined if the response does not have it. */
  readonly eureka: unknown;
  readonly rollcall: unknown;
}

export class Differ {
  readonly #eureka: Client;
  readonly #rollcall: Client;
  /** The number of responses with each method and status code. */
  readonly responseCounts = new Map<string, number>();

  constructor(ports: ServerPorts) {
    this.#eureka = new Client(ports.eureka);
    this.#rollcall = new Client(ports.rollcall);
  }

  close(): void {
    this.#eureka.close();
    this.#rollcall.close();
  }

  async compare(request: EurekaRequest): Promise<Mismatch[]> {
    const [expected, found] = await Promise.all([
      this.#eureka.send(request),
      this.#rollcall.send(request),
    ]);
    const kind = `${request.method} ${expected.get('statusCode')}`;
    this.responseCounts.set(kind, (this.responseCounts.get(kind) ?? 0) + 1);
    const paths = [...new Set([...expected.keys(), ...found.keys()])];
    return paths
      .filter((path) => expected.get(path) !== found.get(path))
      .map((path) => {
        const [, instance = '', field = path] = /^\[(.*?)\]\.(.*)$/.exec(path) ?? [];
        return { request, instance, field, eureka: expected.get(path), rollcall: found.get(path) };
      });
  }
}
