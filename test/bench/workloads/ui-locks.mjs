/**
 * Measures the pages of locks and groups as `ui-pages` does the others, with one large group and one
 * long queue. It writes their nodes itself, because the reconnection of real workers to the
 * restarted member would be measured too.
 */
import { runConcurrently } from '../run-concurrently.mjs';
import { createViewWorkload } from './ui-pages.mjs';

const GROUP = '/groups/big';
const LOCK = '/locks/busy';
const KEYS_PER_WORKER = 200;
const SESSION_TIMEOUT_MS = 600_000;

const VIEWS = [
  'locks?',
  'locks?find=absent-UNIQUE',
  `lock?path=${GROUP}`,
  `lock?path=${GROUP}&find=shard-7`,
  `lock?path=${LOCK}`,
  `tree?path=${GROUP}`,
  'find?text=shard-7',
  'overview?',
];

export const uiLocks = createViewWorkload('ui-locks', VIEWS, createNodes);

async function createNodes(client, { uiLocks: { keys, waiters } }) {
  const session = await client.session({ timeoutMs: SESSION_TIMEOUT_MS });
  const options = { parents: true };
  const toLabel = (i) => `worker.js pid ${i} on node${i}`;
  const toId = (i) => `participant-seq-${String(i).padStart(10, '0')}`;
  const names = Array.from({ length: keys }, (_, i) => `shard-${i}`);
  const list = `${GROUP}/shares/${'0'.repeat(32)}`;
  const workers = Math.ceil(keys / KEYS_PER_WORKER);
  await client.create(list, JSON.stringify(names.toSorted()), { kind: 'container', parents: true });
  for (let i = 0; i < workers; i++) {
    await session.create(`${GROUP}/${toId(i)}`, toLabel(i), options);
    await session.create(`${list}/${toId(i)}`, '', options);
  }
  await runConcurrently(keys, (i) =>
    session.create(`${GROUP}/keys/${names[i]}`, toId(i % workers), options),
  );
  await runConcurrently(waiters + 1, (i) =>
    session.create(`${LOCK}/lock-0000000000__lock__`, toLabel(i), { ...options, sequential: true }),
  );
}
