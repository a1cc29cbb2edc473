/** Decoders for values that the product reads only as parts of larger records. */
import { type ByteReader, decodeWith, tryRead } from '../../../src/common/codec/byte-buffer.js';
import { readOutcome } from '../../../src/common/codec/command-outcome.js';
import { readLogBatch } from '../../../src/common/codec/log-batch.js';
import { readMessage } from '../../../src/common/codec/peer-messages.js';

/** Decodes an outcome that exactly fills `bytes`. */
export function decodeOutcome(bytes: Uint8Array) {
  return decodeWith(bytes, readOutcome);
}

/**
 * Decodes one log batch, or returns `undefined` if the bytes are malformed. More bytes may follow
 * the batch.
 */
export function decodeLogBatch(reader: ByteReader) {
  return tryRead(reader, readLogBatch);
}

export function decodeMessage(bytes: Uint8Array) {
  return decodeWith(bytes, readMessage);
}
