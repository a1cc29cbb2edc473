/** What real clients said to a real ZooKeeper once, as steps that can be played at any server. */

import { type CapturedFrame, readCapture } from '../../../support/protocols/zookeeper/jute/said.js';
import { OPCODES, type ZkRequest } from '../../../support/zookeeper/asks.js';
import { WireReader } from '../../../support/zookeeper/wire.js';
import type { Step } from './steps.js';

/** They name zxids of the server that was there. */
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

/** Reads are understood, because what they may find differently depends on their path. */
function askOf(opcode: number, body: Buffer): ZkRequest {
  const op = READS.find((one) => OPCODES[one] === opcode);
  if (op === undefined) return { op: 'raw', opcode, body: body.toString('hex') };
  const reader = new WireReader(body);
  return { op, path: reader.text(), watch: reader.flag() };
}
