/**
 * Shares keys in a group, and prints when each function starts, is aborted and returns. It has no
 * signal handler. The times are those of the machine's monotonic clock, which all processes share.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../dist/client/index.js';

const [endpoints, path, firstKey, keyCount, finishMs] = process.argv.slice(2);
const client = connect(endpoints);
const keys = Array.from({ length: Number(keyCount) }, (_, i) => Number(firstKey) + i);
let lines = '';

/** Writes once for all events of a tick, and before the SDK sends what they cause. */
function print(event) {
  if (lines === '')
    queueMicrotask(() => {
      process.stdout.write(lines);
      lines = '';
    });
  lines += `${JSON.stringify({ ...event, atMs: Number(process.hrtime.bigint()) / 1e6 })}\n`;
}

await client.group(path).share(keys, async ({ key, stopped, fencingToken: token }) => {
  const session = client.describe().sessions[0].id;
  print({ type: 'start', key, token, session });
  await stopped;
  print({ type: 'abort', key, token, session });
  if (finishMs !== '0') await sleep(Number(finishMs));
  print({ type: 'return', key, token, session });
});
