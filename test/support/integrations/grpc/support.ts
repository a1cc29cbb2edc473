/**
 * Real grpc-js servers that respond with their name, and clients of two copies of grpc-js that
 * call them.
 */
import * as current from '@grpc/grpc-js';
import { HealthImplementation, type ServingStatus } from 'grpc-health-check';
import * as oldest from 'grpc-js-oldest';
import type { GrpcLibrary } from '../../../../src/client/integrations/grpc/index.js';

export type GrpcJs = typeof current;

/**
 * The grpc-js versions to test: Rollcall's own copy, and the oldest supported version as a second
 * copy. The same suite runs against each, because their differences must not be visible to users.
 */
export const GRPC_JS_VERSIONS: readonly (readonly [string, GrpcJs])[] = [
  ['the current grpc-js', current],
  ['the oldest grpc-js', oldest satisfies GrpcLibrary as unknown as GrpcJs],
];

const identity = (bytes: Buffer): Buffer => bytes;
const METHOD_PATH = '/test.Names/Who';
const METHOD = {
  path: METHOD_PATH,
  requestStream: false,
  responseStream: false,
  requestSerialize: identity,
  requestDeserialize: identity,
  responseSerialize: identity,
  responseDeserialize: identity,
} as const;

export interface NamedServer extends AsyncDisposable {
  readonly name: string;
  readonly port: number;
  readonly responseCount: number;
  /** The time that the latest call had left when it arrived, in milliseconds. */
  readonly lastTimeoutMs: number;
  setHealth(status: ServingStatus): void;
  /** Holds all responses until `releaseResponses` is called. */
  holdResponses(): void;
  releaseResponses(): void;
  readonly heldCount: number;
  /** Makes calls fail with this gRPC status code. Pass 0 to make them succeed again. */
  fail(code: number): void;
  /** Simulates `kill -9`: closes all connections and aborts their calls. */
  crash(): void;
}

export async function startServer(
  name: string,
  options: { readonly port?: number; readonly health?: ServingStatus } = {},
): Promise<NamedServer> {
  const server = new current.Server();
  let responseCount = 0;
  let lastTimeoutMs = Number.NaN;
  let failureCode = 0;
  let heldReplies: (() => void)[] | undefined;
  server.addService(
    { who: METHOD },
    {
      who: (
        call: current.ServerUnaryCall<Buffer, Buffer>,
        callback: current.sendUnaryData<Buffer>,
      ) => {
        lastTimeoutMs = Number(call.getDeadline()) - Date.now();
        const reply = () => {
          responseCount++;
          if (failureCode === 0) callback(null, Buffer.from(name));
          else callback({ code: failureCode, details: name });
        };
        if (heldReplies === undefined) reply();
        else heldReplies.push(reply);
      },
    },
  );
  const health = options.health && new HealthImplementation({ '': options.health });
  if (health !== undefined) health.addToServer(server as never);
  const port = await new Promise<number>((resolve, reject) => {
    const credentials = current.ServerCredentials.createInsecure();
    server.bindAsync(`127.0.0.1:${options.port ?? 0}`, credentials, (error, boundPort) =>
      error === null ? resolve(boundPort) : reject(error),
    );
  });
  return {
    name,
    port,
    get responseCount() {
      return responseCount;
    },
    get lastTimeoutMs() {
      return lastTimeoutMs;
    },
    get heldCount() {
      return heldReplies?.length ?? 0;
    },
    setHealth: (status) => health!.setStatus('', status),
    holdResponses: () => {
      heldReplies = [];
    },
    releaseResponses: () => {
      const replies = heldReplies ?? [];
      heldReplies = undefined;
      for (const reply of replies) reply();
    },
    fail: (code) => {
      failureCode = code;
    },
    crash: () => server.forceShutdown(),
    [Symbol.asyncDispose]: async () => server.forceShutdown(),
  };
}

export interface Caller extends Disposable {
  /** Makes one call and resolves with the name of the server that responded. */
  fetchServerName(options?: {
    readonly timeoutMs?: number;
    readonly waitForReady?: boolean;
    readonly key?: string;
  }): Promise<string>;
  /** Makes `times` calls and returns how many each server handled. */
  countByServer(times: number): Promise<Record<string, number>>;
}

export function createCaller(
  grpc: GrpcJs,
  target: string,
  options: current.ChannelOptions = {},
): Caller {
  const client = new grpc.Client(target, grpc.credentials.createInsecure(), options);
  const fetchServerName: Caller['fetchServerName'] = ({
    timeoutMs = 3_000,
    waitForReady = false,
    key,
  } = {}) =>
    new Promise((resolve, reject) => {
      const metadata = new grpc.Metadata({ waitForReady });
      if (key !== undefined) metadata.set('key', key);
      const deadline = Date.now() + timeoutMs;
      const request = Buffer.alloc(0);
      client.makeUnaryRequest(
        METHOD_PATH,
        identity,
        identity,
        request,
        metadata,
        { deadline },
        (error, response) => (error === null ? resolve(String(response)) : reject(error)),
      );
    });
  return {
    fetchServerName,
    countByServer: async (times) => {
      const counts: Record<string, number> = {};
      for (let i = 0; i < times; i++) {
        const name = await fetchServerName();
        counts[name] = (counts[name] ?? 0) + 1;
      }
      return counts;
    },
    [Symbol.dispose]: () => client.close(),
  };
}
