/** A plain gRPC server stream that can stop reading, to simulate a slow client. */
import { Client, type ClientReadableStream, credentials } from '@grpc/grpc-js';
import { onTestFinished } from 'vitest';
import type { Messages } from '../../../../src/common/gen/index.js';
import { codec } from '../../../../src/common/rpc/service-definitions.js';

type MessageName = keyof Messages & string;

export interface StreamCall<RequestName extends MessageName, ResponseName extends MessageName> {
  /** The method path, such as "/rollcall.v1.Tree/Watch". */
  readonly path: string;
  readonly request: RequestName;
  readonly response: ResponseName;
}

/** Opens a dedicated connection, which is closed when the test ends. */
export function connectRaw(address: string): Client {
  const client = new Client(address, credentials.createInsecure(), {
    'grpc.use_local_subchannel_pool': 1,
  });
  onTestFinished(() => client.close());
  return client;
}

export class RawStream<RequestName extends MessageName, ResponseName extends MessageName> {
  readonly #stream: ClientReadableStream<Messages[ResponseName]>;
  #failure: Error | undefined;

  /**
   * Starts the call on the given client, or on a dedicated connection if `target` is an address.
   */
  constructor(
    target: string | Client,
    call: StreamCall<RequestName, ResponseName>,
    message: object,
  ) {
    const client = typeof target === 'string' ? connectRaw(target) : target;
    const responseCodec = codec(call.response);
    this.#stream = client.makeServerStreamRequest(
      call.path,
      (requestMessage: object) => codec(call.request).encode(requestMessage as never) as Buffer,
      (bytes: Buffer) => responseCodec.decode(bytes) as Messages[ResponseName],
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
  read(onMessage: (message: Messages[ResponseName]) => void): void {
    this.#stream.removeAllListeners('data');
    this.#stream.on('data', onMessage);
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
