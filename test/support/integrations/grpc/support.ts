/**
 * Real grpc-js servers that respond with their name, and clients for both supported grpc-js
 * versions that call them.
 */
import * as current from '@grpc/grpc-js';
import { HealthImplementation, type ServingStatus } from 'grpc-health-check';
import * as older from 'grpc-js-1.13';
import type { GrpcLibrary } from '../../../../src/integrations/grpc/index.js';

export type GrpcJs = typeof current;

/**
 * The grpc-js versions to test. The same suite runs against each, because their differences must
 * not be visible to users.
 */
export const GENERATIONS: readonly (readonly [string, GrpcJs])[] = [
  ['the current grpc-js', current],
  ['grpc-js 1.13', older satisfies GrpcLibrary as unknown as GrpcJs],
];

const same = (bytes: Buffer): Buffer => bytes;
const WHO = '/test.Names/Who';
const METHOD = {
  path: WHO,
  requestStream: false,
  responseStream: false,
  requestSerialize: same,
  requestDeserialize: same,
  responseSerialize: same,
  responseDeserialize: same,
} as const;

export interface NamedServer extends AsyncDisposable {
  readonly name: string;
  readonly port: number;
  readonly answered: number;
  setHealth(status: ServingStatus): void;
  /** Holds all responses until `releaseResponses` is called. */
  hold(): void;
  letGo(): void;
  readonly held: number;
  /** Makes calls fail with this gRPC status code. Pass 0 to make them succeed again. */
  fail(code: number): void;
  /** Simulates `kill -9`: closes all connections and aborts their calls. */
  cut(): void;
}

export async function startServer(
  name: string,
  options: { readonly port?: number; readonly health?: ServingStatus } = {},
): Promise<NamedServer> {
  const server = new current.Server();
  let answered = 0;
  let failure = 0;
  let waiting: (() => void)[] | undefined;
  server.addService(
    { who: METHOD },
    {
      who: (_call: unknown, answer: current.sendUnaryData<Buffer>) => {
        const reply = () => {
          answered++;
          if (failure === 0) answer(null, Buffer.from(name));
          else answer({ code: failure, details: name });
        };
        if (waiting === undefined) reply();
        else waiting.push(reply);
      },
    },
  );
  const health = options.health && new HealthImplementation({ '': options.health });
  if (health !== undefined) health.addToServer(server as never);
  const port = await new Promise<number>((resolve, reject) => {
    const credentials = current.ServerCredentials.createInsecure();
    server.bindAsync(`127.0.0.1:${options.port ?? 0}`, credentials, (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    );
  });
  return {
    name,
    port,
    get answered() {
      return answered;
    },
    get held() {
      return waiting?.length ?? 0;
    },
    setHealth: (status) => health!.setStatus('', status),
    hold: () => {
      waiting = [];
    },
    letGo: () => {
      const replies = waiting ?? [];
      waiting = undefined;
      for (const reply of replies) reply();
    },
    fail: (code) => {
      failure = code;
    },
    cut: () => server.forceShutdown(),
    [Symbol.asyncDispose]: async () => server.forceShutdown(),
  };
}

export interface Caller extends Disposable {
  /** Makes one call and resolves with the name of the server that responded. */
  who(options?: {
    readonly withinMs?: number;
    readonly waitForReady?: boolean;
    readonly key?: string;
  }): Promise<string>;
  /** Makes `times` calls and returns how many each server handled. */
  spread(times: number): Promise<Record<string, number>>;
}

export function createCaller(
  grpc: GrpcJs,
  target: string,
  options: current.ChannelOptions = {},
): Caller {
  const client = new grpc.Client(target, grpc.credentials.createInsecure(), options);
  const who: Caller['who'] = ({ withinMs = 3_000, waitForReady = false, key } = {}) =>
    new Promise((resolve, reject) => {
      const metadata = new grpc.Metadata({ waitForReady });
      if (key !== undefined) metadata.set('key', key);
      const deadline = Date.now() + withinMs;
      const ask = Buffer.alloc(0);
      client.makeUnaryRequest(WHO, same, same, ask, metadata, { deadline }, (error, answer) =>
        error === null ? resolve(String(answer)) : reject(error),
      );
    });
  return {
    who,
    spread: async (times) => {
      const counts: Record<string, number> = {};
      for (let i = 0; i < times; i++) {
        const name = await who();
        counts[name] = (counts[name] ?? 0) + 1;
      }
      return counts;
    },
    [Symbol.dispose]: () => client.close(),
  };
}
