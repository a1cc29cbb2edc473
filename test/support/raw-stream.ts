/** A plain gRPC server stream that can stop reading, to simulate a slow client. */
import { Client, type ClientReadableStream, credentials } from '@grpc/grpc-js';
import { onTestFinished } from 'vitest';
import type { Messages } from '../../src/gen/index.js';
import { codec } from '../../src/rpc/definitions.js';

type Name = keyof Messages & string;

export interface StreamCall<Asked extends Name, Answer extends Name> {
  /** The method path, such as "/rollcall.v1.Tree/Watch". */
  readonly path: string;
  readonly request: Asked;
  readonly response: Answer;
}

/** Opens a dedicated connection, which is closed when the test ends. */
export function connectRaw(address: string): Client {
  const client = new Client(address, credentials.createInsecure(), {
    'grpc.use_local_subchannel_pool': 1,
  });
  onTestFinished(() => client.close());
  return client;
}

export class RawStream<Asked extends Name, Answer extends Name> {
  readonly #stream: ClientReadableStream<Messages[Answer]>;
  #failure: Error | undefined;

  /**
   * Starts the call on the given client, or on a dedicated connection if `target` is an address.
   */
  constructor(at: string | Client, call: StreamCall<Asked, Answer>, message: object) {
    const client = typeof at === 'string' ? connectRaw(at) : at;
    const answer = codec(call.response);
    this.#stream = client.makeServerStreamRequest(
      call.path,
      (asked: object) => codec(call.request).encode(asked as never) as Buffer,
      (bytes: Buffer) => answer.decode(bytes) as Messages[Answer],
      message,
    );
    this.#stream.on('error', (error) => {
      this.#failure = error;
    });
    onTestFinished(() => this.#stream.cancel());
  }

  get failure(): Error | undefined {
    return this.#failure;
  }

  /**
   * Passes every message to `onMessage`, starting with those that arrived while the stream was
   * paused.
   */
  read(take: (message: Messages[Answer]) => void): void {
    this.#stream.removeAllListeners('data');
    this.#stream.on('data', take);
    this.#stream.resume();
  }

  /**
   * Stops reading. Messages then queue up in this client, then in the network, and finally on the
   * member.
   */
  stop(): void {
    this.#stream.pause();
  }
}
