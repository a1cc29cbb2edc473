/**
 * Converts requests recorded from real clients of a real ZooKeeper into steps that can be replayed
 * against any server.
 */

import {
  type CapturedFrame,
  readCapture,
} from '../../../support/protocols/zookeeper/jute/captures.js';
import { OPCODES, type ZkRequest } from '../../../support/zookeeper/requests.js';
import { WireReader } from '../../../support/zookeeper/wire.js';
import type { Step } from './steps.js';

/**
 * Opcodes that cannot be replayed, because their requests contain zxids of the server used for the
 * recording.
 */
const UNREPLAYABLE_OPCODES: ReadonlySet<number> = new Set([
  OPCODES.setWatches,
  OPCODES.setWatches2,
]);

const READS = ['exists', 'getData', 'getChildren', 'getChildren2'] as const;

export function loadRecordedSteps(client: string): readonly Step[] {
  const requests = readCapture(client).filter(
    ({ sender, isConnect }) => sender === 'client' && !isConnect,
  );
  return requests.filter(({ frame }) => !UNREPLAYABLE_OPCODES.has(readOpcode(frame))).map(toStep);
}

const readOpcode = (frame: Buffer): number => frame.readInt32BE(4);

function toStep({ connection, frame }: CapturedFrame): Step {
  const [client, opcode] = [Number(connection), readOpcode(frame)];
  if (opcode === OPCODES.closeSession) return { do: 'close', client };
  return { do: 'ask', client, asks: [decodeRequest(opcode, frame.subarray(8))] };
}

/**
 * Decodes read requests, because the differences allowed for them depend on their path. Other
 * requests are replayed as raw bytes.
 */
function decodeRequest(opcode: number, body: Buffer): ZkRequest {
  const op = READS.find((name) => OPCODES[name] === opcode);
  if (op === undefined) return { op: 'raw', opcode, body: body.toString('hex') };
  const reader = new WireReader(body);
  return { op, path: reader.text(), watch: reader.flag() };
}
