/**
 * Fuzz targets for ZooKeeper client input: the framing of the byte stream, and the content of the
 * frames.
 */

import { FrameDecoder } from '../../../src/protocols/zookeeper/jute/framing.js';
import type { RequestPacket } from '../../../src/protocols/zookeeper/jute/messages.js';
import { decodeConnect, decodeRequest } from '../../../src/protocols/zookeeper/jute/requests.js';
import { encodeConnectRequest, encodeRequest, frame } from '../../support/jute.js';
import {
  CLIENTS,
  readCapture,
  readCapturedRequests,
} from '../../support/protocols/zookeeper/jute/said.js';
import { roundTrip, type Target } from '../target.js';

const BYTES_MAX = 512;

const request: Target = {
  name: 'zookeeper-request',
  about: 'a request of a ZooKeeper client',
  seeds: CLIENTS.flatMap(readCapturedRequests),
  run: roundTrip(
    (bytes) => {
      const read = decodeRequest(bytes);
      if (read === undefined && bytes.length >= 8) throw new Error('a request with a complete header would get no response');
      return read !== undefined && 'request' in read ? read : undefined;
    },
    (asked: RequestPacket) => encodeRequest(asked),
  ),
};

const connect: Target = {
  name: 'zookeeper-connect',
  about: 'the first message of a ZooKeeper client',
  seeds: readCapture('java').flatMap((one) =>
    one.sender === 'client' && one.isConnect ? [one.frame] : [],
  ),
  run: roundTrip(decodeConnect, encodeConnectRequest),
};

/**
 * Checks that framing does not depend on chunking. The first input byte sets the chunk size for the
 * rest.
 */
const frames: Target = {
  name: 'zookeeper-frames',
  about: 'the byte stream from a ZooKeeper client',
  seeds: [3, 200].map((size) =>
    Buffer.concat([Buffer.of(size), ...readCapturedRequests('kazoo').map((one) => frame(one))]),
  ),
  run: (input) => {
    const bytes = input.subarray(1);
    const whole = framesOf(bytes, bytes.length);
    const pieces = framesOf(bytes, 1 + (input[0] ?? 0));
    if (whole !== pieces) throw new Error('the frames differ when the input arrives in chunks');
  },
};

function framesOf(bytes: Uint8Array, size: number): string {
  const cutter = new FrameDecoder(BYTES_MAX);
  const found: string[] = [];
  for (let at = 0; at < bytes.length; at += size) {
    cutter.add(bytes.subarray(at, at + size));
    for (let one = cutter.next(); one !== undefined; one = cutter.next())
      found.push(Buffer.from(one).toString('hex'));
  }
  return `${found.join()} ${cutter.rejectedLength}`;
}

export const ZOOKEEPER: readonly Target[] = [request, connect, frames];
