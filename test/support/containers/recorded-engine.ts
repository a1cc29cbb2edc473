/**
 * Serves the Docker Engine API from responses that were recorded from Docker 20.10 and Podman 4.3,
 * and abridged. The container ran with `-l rollcall.service=web -p 80 -p 127.0.0.1:81:81` and a
 * health check, received SIGHUP, and was then stopped.
 */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import type { Container, ContainerEvent } from '../../../src/agent/containers/engine-client.js';
import { temporaryDirectory } from '../runner/temporary-directory.js';

type Phase = 'starting' | 'healthy' | 'stopping' | 'stopped';

export const RECORDED: Record<
  'docker' | 'podman',
  Record<Phase, Container> & { kill: ContainerEvent }
> = JSON.parse(readFileSync(new URL('recorded.json', import.meta.url), 'utf8'));

export function withLabels(container: Container, labels: Record<string, string>): Container {
  const { Config } = container;
  return { ...container, Config: { ...Config, Labels: { ...Config.Labels, ...labels } } };
}

export class RecordedEngine {
  readonly socketPath = join(temporaryDirectory(), 'engine.sock');
  readonly containers = new Map<string, Container>();
  /** Handles the requests whose path matches, instead of the engine. */
  fault: { readonly path: RegExp; respond(response: ServerResponse): unknown } | undefined;
  inspections = 0;
  readonly #streams: ServerResponse[] = [];
  #history = '';
  readonly #server = createServer(({ url = '' }, response) => this.#respond(url, response));

  async start(): Promise<void> {
    onTestFinished(() => this.stop());
    await once(this.#server.listen(this.socketPath), 'listening');
  }

  stop(): void {
    this.#server.close().closeAllConnections();
  }

  emit(event: ContainerEvent): void {
    const line = `${JSON.stringify(event)}\n`;
    this.#history += line;
    for (const stream of this.#streams) stream.write(line);
  }

  #respond(url: string, response: ServerResponse): unknown {
    if (this.fault?.path.test(url)) return this.fault.respond(response);
    if (url.startsWith('/events')) {
      // Podman 4.3 sends no event for a label filter without a value.
      if (url.includes('label')) return response.write('');
      this.#streams.push(response);
      return response.write(url.includes('since=') ? this.#history : '');
    }
    if (url.startsWith('/containers/json')) {
      const running = [...this.containers.values()].filter(
        ({ State }) => State.Status === 'running',
      );
      return response.end(JSON.stringify(running.map(({ Id }) => ({ Id }))));
    }
    this.inspections++;
    const id = url.split('/')[2]!;
    const container = this.containers.get(id);
    const body = container ?? { message: `No such container: ${id}` };
    return response.writeHead(container ? 200 : 404).end(JSON.stringify(body));
  }
}
