/**
 * A client for three read-only routes of the Docker Engine API, which Podman also serves. The paths
 * have no API version, because no single version is accepted by both old and new engines.
 */
import { get, type IncomingMessage } from 'node:http';
import * as v from 'valibot';
import type { Time } from '../../common/lib/environment.js';
import { MESSAGE_LENGTH_MAX, REQUEST_TIMEOUT_MS } from './limits.js';

export const SERVICE_LABEL = 'rollcall.service';

const ID = v.pipe(v.string(), v.hexadecimal());
const LIST = v.array(v.object({ Id: ID }));
const BINDING = v.object({ HostIp: v.string(), HostPort: v.string() });
const CONTAINER = v.object({
  Id: ID,
  Name: v.string(),
  State: v.object({
    Status: v.string(),
    Running: v.boolean(),
    StartedAt: v.string(),
    ExitCode: v.number(),
    Health: v.nullish(v.object({ Status: v.string() })),
  }),
  Config: v.object({
    Labels: v.nullish(v.record(v.string(), v.string()), {}),
    ExposedPorts: v.nullish(v.record(v.string(), v.unknown())),
    StopSignal: v.nullish(v.string(), ''),
  }),
  NetworkSettings: v.object({
    Ports: v.nullish(v.record(v.string(), v.nullish(v.array(BINDING), [])), {}),
    Networks: v.nullish(v.record(v.string(), v.object({ IPAddress: v.nullish(v.string()) }))),
  }),
});
/** An event's attributes include the container's labels, so another value is not an error. */
const NUMBER = v.fallback(v.optional(v.pipe(v.string(), v.digits(), v.maxLength(3))), undefined);
const EVENT = v.object({
  Type: v.string(),
  Action: v.string(),
  Actor: v.object({
    // The ID of an overlay network is not hexadecimal.
    ID: v.string(),
    Attributes: v.nullish(
      v.object({
        signal: NUMBER,
        exitCode: NUMBER,
        container: v.optional(v.string()),
        [SERVICE_LABEL]: v.optional(v.string()),
      }),
      {},
    ),
  }),
  timeNano: v.number(),
});

export type Container = v.InferOutput<typeof CONTAINER>;
export type ContainerEvent = v.InferOutput<typeof EVENT>;

export class EngineClient {
  readonly #socketPath: string;
  readonly #time: Pick<Time, 'after'>;
  readonly #requests = new Set<ReturnType<typeof get>>();

  constructor(socketPath: string, time: Pick<Time, 'after'>) {
    this.#socketPath = socketPath;
    this.#time = time;
  }

  /** Returns the IDs of the running containers that have the service label. */
  async list(): Promise<string[]> {
    const query = toQuery({ label: [SERVICE_LABEL] });
    const response = await this.#get(`/containers/json?${query}`, REQUEST_TIMEOUT_MS);
    return parseMessage(LIST, await readBody(response)).map(({ Id }) => Id);
  }

  /** Returns undefined only if the engine itself states that the container does not exist. */
  async inspect(id: string): Promise<Container | undefined> {
    const response = await this.#get(
      `/containers/${encodeURIComponent(id)}/json`,
      REQUEST_TIMEOUT_MS,
    );
    if (response.statusCode !== 404) return parseMessage(CONTAINER, await readBody(response));
    const text = await readText(response);
    if (/no such container/i.test(text)) return undefined;
    throw toStatusError(response, text);
  }

  /**
   * Opens the event stream, which begins with the events since `sinceMs`. It covers all containers,
   * because Podman 4.3 sends nothing for a label filter without a value.
   */
  async openEvents(sinceMs: number): Promise<AsyncIterable<ContainerEvent>> {
    const query = toQuery({ type: ['container', 'network'] });
    const response = await this.#get(`/events?since=${Math.floor(sinceMs / 1_000)}&${query}`);
    if (response.statusCode !== 200) throw toStatusError(response, await readText(response));
    return readEvents(response);
  }

  /** Fails the requests in flight. */
  close(): void {
    for (const request of this.#requests) request.destroy();
  }

  /** The timeout also covers the body. */
  #get(path: string, timeoutMs?: number): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      const request = get({ socketPath: this.#socketPath, path, agent: false }, resolve);
      const expire = () => request.destroy(new Error(`no response within ${timeoutMs} ms`));
      const cancel = timeoutMs === undefined ? undefined : this.#time.after(timeoutMs, expire);
      this.#requests.add(request);
      request.on('error', reject).on('close', () => {
        cancel?.();
        this.#requests.delete(request);
      });
    });
  }
}

function toQuery(filters: object): string {
  return `filters=${encodeURIComponent(JSON.stringify(filters))}`;
}

async function readBody(response: IncomingMessage): Promise<string> {
  const text = await readText(response);
  if (response.statusCode !== 200) throw toStatusError(response, text);
  return text;
}

async function readText(response: IncomingMessage): Promise<string> {
  let text = '';
  for await (const chunk of response.setEncoding('utf8')) text = checkLength(text + chunk);
  return text;
}

async function* readEvents(response: IncomingMessage): AsyncIterable<ContainerEvent> {
  let rest = '';
  for await (const chunk of response.setEncoding('utf8')) {
    const lines = checkLength(rest + chunk).split('\n');
    rest = lines.pop()!;
    for (const line of lines) yield parseMessage(EVENT, line);
  }
}

function checkLength(text: string): string {
  if (text.length <= MESSAGE_LENGTH_MAX) return text;
  throw new Error(`the response has more than ${MESSAGE_LENGTH_MAX} characters`);
}

function toStatusError({ statusCode }: IncomingMessage, text: string): Error {
  return new Error(`HTTP status ${statusCode}: ${text.slice(0, 200).trim()}`);
}

/** The error quotes no value, because a container's environment may contain secrets. */
function parseMessage<Value>(schema: v.GenericSchema<unknown, Value>, text: string): Value {
  const result = v.safeParse(v.pipe(v.string(), v.parseJson(), schema), text);
  if (result.success) return result.output;
  throw new Error(`the response has an invalid ${v.getDotPath(result.issues[0]) ?? 'body'}`);
}
