/**
 * Instrumentation preloaded into a member. It records when each processing stage ends, using the
 * monotonic clock that all processes on a machine share, and writes the timestamps to a file on
 * exit. The product code is unaware of it.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ClientConnection } from '../../dist/server/member/clients/connection.js';
import { Core } from '../../dist/server/member/member-core.js';
import { Raft } from '../../dist/server/raft/raft.js';

const marks = [];

function instrument(prototype, method, getStage, isAfter = true) {
  const original = prototype[method];
  if (original === undefined)
    throw new Error(`${prototype.constructor.name} has no method ${method} to instrument`);
  prototype[method] = function (...args) {
    if (!isAfter) marks.push([monotonicMs(), getStage(...args)]);
    const result = original.apply(this, args);
    if (isAfter) marks.push([monotonicMs(), getStage(result)]);
    return result;
  };
}

const monotonicMs = () => Number(process.hrtime.bigint()) / 1e6;
const messageType = (peerMessage) =>
  peerMessage.type === 'raft' ? peerMessage.message.type : peerMessage.type;

instrument(ClientConnection.prototype, 'submit', () => 'submitted', false);
instrument(Core.prototype, 'receive', (_, messages) => messages.map(messageType).join(), false);
instrument(Raft.prototype, 'persisted', () => 'durable', false);
instrument(Core.prototype, 'settle', () => 'settled');
instrument(Core.prototype, 'apply', (effects) => (effects === undefined ? 'idle' : 'applied'));
instrument(Core.prototype, 'respondToClients', () => 'notified');

process.on('exit', () => {
  const file = join(process.env.STAGE_MARKS, `${process.pid}.json`);
  writeFileSync(file, JSON.stringify(marks));
});
