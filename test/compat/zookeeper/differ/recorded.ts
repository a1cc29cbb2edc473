/**
 * Converts requests recorded from real clients of a real ZooKeeper into steps that can be replayed
 * against any server.
 */

import { type CapturedFrame, readCapture } from '../../../support/protocols/zookeeper/jute/said.js';
import { OPCODES, type ZkRequest } from '../../../support/zookeeper/asks.js';
import { WireReader } from '../../../support/zookeeper/wire.js';
import type { Step } from './steps.js';

/**
 * Opcodes that cannot be replayed, because their requests contain zxids of the server used for the
 * recording.
 */
const BOUND: ReadonlySet<number> = new Set([OPCODES.setWatches, OPCODES.setWatches2]);

const READS = ['exists', 'getData', 'getChildren', 'getChildren2'] as const;

export function stepsSaid(client: string): readonly Step[] {
  const asked = readCapture(client).filter(
    ({ sender, isConnect }) => sender === 'client' && !isConnect,
  );
  return asked.filter(({ frame }) => !BOUND.has(opcodeIn(frame))).map(stepOf);
}

const opcodeIn = (frame: Buffer): number => frame.readInt32BE(4);

function stepOf({ connection, frame }: CapturedFrame): Step {
  const [client, opcode] = [Number(connection), opcodeIn(frame)];
  if (opcode === OPCODES.closeSession) return { do: 'close', client };
  return { do: 'ask', client, asks: [askOf(opcode, frame.subarray(8))] };
}

/**
 * Decodes read requests, because the differences allowed for them depend on their path. Other
 * requests are replayed as raw bytes.
 */
function askOf(opcode: number, body: Buffer): ZkRequest {
  const op = READS.find((one) => OPCODES[one] === opcode);
  if (op === undefined) return { op: 'raw', opcode, body: body.toString('hex') };
  const reader = new WireReader(body);
  return { op, path: reader.text(), watch: reader.flag() };
}
