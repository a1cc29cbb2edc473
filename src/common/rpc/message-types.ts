/**
 * Base types for the generated protobuf message types. A decoded message has every field: 64-bit
 * fields and enums are numbers, bytes are views of the received buffer, and absent messages and
 * oneof members are undefined. Defaults are inherited from the prototype, so a decoded message must
 * not be spread or cloned; read its fields instead. An outgoing message may omit any field.
 */
import type { MessageWriter } from './protobuf-writer.js';

/** A message to send. Omitted fields take their protobuf defaults. */
export type Outgoing<T> = T extends Uint8Array | string | number | boolean | null | undefined
  ? T
  : T extends readonly (infer Item)[]
    ? readonly Outgoing<Item>[]
    : { readonly [Key in keyof T]?: Outgoing<T[Key]> | undefined };

/** Lets an encoded message be a field of an outgoing one. Only `encode` and `append` accept it. */
export function asMessage<Message>(encoded: Buffer): Outgoing<Message> {
  return encoded as Outgoing<Message>;
}

/**
 * A method definition in the form that grpc-js expects. The serializers treat a Buffer as already
 * encoded.
 */
export interface Method<Request, Response> {
  readonly path: string;
  readonly originalName: string;
  readonly requestStream: boolean;
  readonly responseStream: boolean;
  readonly requestSerialize: (message: Buffer | Outgoing<Request>) => Buffer;
  /**
   * Validates an outgoing request. Returns an error of the form `.field: expectation`, or undefined
   * if the request is valid.
   */
  readonly validateRequest: (message: Outgoing<Request>) => string | undefined;
  readonly requestDeserialize: (bytes: Buffer) => Request;
  readonly responseSerialize: (message: Buffer | Outgoing<Response>) => Buffer;
  readonly responseDeserialize: (bytes: Buffer) => Response;
}

export interface Codec<Message> {
  /** Encodes a message. A Buffer is treated as already encoded and returned unchanged. */
  encode(message: Buffer | Outgoing<Message>): Buffer;
  /**
   * Encodes a message after those that the writer has. A reader merges them, and joins their
   * repeated fields. If it throws, the writer is unchanged.
   */
  append(message: Outgoing<Message>, writer: MessageWriter): void;
  /** Returns the size of a valid message's encoding. */
  readonly measure: (message: Outgoing<Message>) => number;
  /**
   * Validates an outgoing message, which `encode` does not do. Returns an error of the form
   * `.field: expectation`, or undefined if the message is valid.
   */
  readonly validate: (message: Outgoing<Message>) => string | undefined;
  /** Decodes a message. Throws on malformed input and on 64-bit numbers above 2^53 − 1. */
  decode(bytes: Uint8Array): Message;
}
