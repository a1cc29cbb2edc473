/**
 * Fuzz targets for ZooKeeper client input: the framing of the byte stream, and the content of the
 * frames.
 */

import { FrameDecoder } from '../../../src/protocols/zookeeper/jute/framing.js';
import type { RequestPacket } from '../../../src/protocols/zookeeper/jute/messages.js';
import {
  decodeConnect,
  decodeRequest,
} from '../../../src/protocols/zookeeper/jute/request-decoder.js';
import {
  CLIENTS,
  readCapture,
  readCapturedRequests,
} from '../../support/protocols/zookeeper/jute/captures.js';
import {
  encodeConnectRequest,
  encodeRequest,
  frame,
} from '../../support/protocols/zookeeper/jute.js';
import { roundTrip, type Target } from '../target.js';

const BYTES_MAX = 512;

const request: Target = {
  name: 'zookeeper-request',
  description: 'a request of a ZooKeeper client',
  seeds: CLIENTS.flatMap(readCapturedRequests),
  run: roundTrip(
    (bytes) => {
      const decoded = decodeRequest(bytes);
      if (decoded === undefined && bytes.length >= 8)
        throw new Error('a request with a complete header would get no response');
      return decoded !== undefined && 'request' in decoded ? decoded : undefined;
    },
    (decodedRequest: RequestPacket) => encodeRequest(decodedRequest),
  ),
};

const connect: Target = {
  name: 'zookeeper-connect',
  description: 'the first message of a ZooKeeper client',
  seeds: readCapture('java').flatMap((item) =>
    item.sender === 'client' && item.isConnect ? [item.frame] : [],
  ),
  run: roundTrip(decodeConnect, encodeConnectRequest),
};

/**
 * Checks that framing does not depend on chunking. The first input byte sets the chunk size for the
 * rest.
 */
const frames: Target = {
  name: 'zookeeper-frames',
  description: 'the byte stream from a ZooKeeper client',
  seeds: [3, 200].map((size) =>
    Buffer.concat([Buffer.of(size), ...readCapturedRequests('kazoo').map((item) => frame(item))]),
  ),
  run: (input) => {
    const bytes = input.subarray(1);
    const unchunked = splitFrames(bytes, bytes.length);
    const chunked = splitFrames(bytes, 1 + (input[0] ?? 0));
    if (unchunked !== chunked)
      throw new Error('the frames differ when the input arrives in chunks');
  },
};

function splitFrames(bytes: Uint8Array, size: number): string {
  const splitter = new FrameDecoder(BYTES_MAX);
  const hexFrames: string[] = [];
  for (let offset = 0; offset < bytes.length; offset += size) {
    splitter.add(bytes.subarray(offset, offset + size));
    for (let item = splitter.next(); item !== undefined; item = splitter.next())
      hexFrames.push(Buffer.from(item).toString('hex'));
  }
  return `${hexFrames.join()} ${splitter.rejectedLength}`;
}

export const ZOOKEEPER: readonly Target[] = [request, connect, frames];
