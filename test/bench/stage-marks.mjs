/**
 * Instrumentation preloaded into a member. It records when each processing stage ends, using the
 * monotonic clock that all processes on a machine share, and writes the timestamps to a file on
 * exit. The product code is unaware of it.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Raft } from '../../dist/raft/raft.js';
import { ClientConnection } from '../../dist/server/clients/connection.js';
import { Core } from '../../dist/server/core.js';

const marks = [];

function mark(prototype, method, stageOf, isAfter = true) {
  const original = prototype[method];
  prototype[method] = function (...given) {
    if (!isAfter) marks.push([monotonicMs(), stageOf(...given)]);
    const answer = original.apply(this, given);
    if (isAfter) marks.push([monotonicMs(), stageOf(answer)]);
    return answer;
  };
}

const monotonicMs = () => Number(process.hrtime.bigint()) / 1e6;
const typeOf = (each) => (each.type === 'raft' ? each.message.type : each.type);

mark(ClientConnection.prototype, 'submit', () => 'asked', false);
mark(Core.prototype, 'receive', (_, messages) => messages.map(typeOf).join(), false);
mark(Raft.prototype, 'persisted', () => 'durable', false);
mark(Core.prototype, 'settle', () => 'decided');
mark(Core.prototype, 'apply', (effects) => (effects === undefined ? 'idle' : 'applied'));
mark(Core.prototype, 'answer', () => 'told');

process.on('exit', () => {
  const file = join(process.env.STAGE_MARKS, `${process.pid}.json`);
  writeFileSync(file, JSON.stringify(marks));
});
