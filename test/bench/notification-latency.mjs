/**
 * `node test/bench/notification-latency.mjs` breaks down the latency between a change to an
 * instance and its delivery to subscribers, stage by stage, on the leader and the followers. There
 * is no warm-up and one change per second, as with real registrations. Reports medians over all
 * changes.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { build } from '../../scripts/build.mjs';
import { buildIsCurrent } from '../../scripts/staleness.mjs';
import { quantile, startGenerator } from './generators/generator.mjs';
import { endEverything, endOnSignals, makeTempDir, removeTempDir } from './processes.mjs';
import { monotonicMs } from './usage.mjs';

const { values } = parseArgs({
  options: {
    subscribers: { type: 'string', default: '30' },
    changes: { type: 'string', default: '30' },
    rest: { type: 'string', default: '1000' },
  },
});
const COUNT = Number(values.subscribers);
const CHANGES = Number(values.changes);
const SUBSCRIBERS = fileURLToPath(new URL('./generators/subscribers.mjs', import.meta.url));

/** The leader's stages. Each ends at the first matching mark after the previous stage. */
const LEADER = [
  ['request received', /^submitted$/],
  ['entry sent to the followers', /^settled$/],
  ['entry durable on a majority', /appendResponse/],
  ['commit sent to the followers', /^settled$/],
  ['entry applied', /^applied$/],
  ['subscribers notified', /^notified$/],
];
const FOLLOWER = [
  ['entry received', /append(,|$)/],
  ['entry durable', /^durable$/],
  ['entry applied', /^applied$/],
  ['subscribers notified', /^notified$/],
];

if (!buildIsCurrent()) await build();
const { startSystem } = await import('./systems/index.mjs');

/** Makes the changes, and returns their arrival times and the stage marks of each member. */
async function runChanges(dir) {
  const system = await startSystem('rollcall', { marks: dir });
  const subscribers = startGenerator(SUBSCRIBERS);
  const { change, subscription, close } = await system.prepareFanout();
  const message = Buffer.from(subscription.message).toString('base64');
  const openRequest = { addresses: system.endpoints, count: COUNT };
  await subscribers.request({
    step: 'open',
    ...openRequest,
    subscription: { ...subscription, message },
  });
  const changes = [];
  for (let i = 0; i < CHANGES; i++) {
    await sleep(Number(values.rest));
    await subscribers.request({ step: 'expect', marker: `change-${i}-` });
    const delivered = subscribers.request({ step: 'collect' });
    const fromMs = monotonicMs();
    const [{ arrivals }] = await Promise.all([delivered, change(`change-${i}-`)]);
    changes.push({ fromMs, arrivals: arrivals.map((atMs) => atMs - fromMs).sort((a, b) => a - b) });
  }
  const { name: leader } = await system.leader();
  await Promise.all([subscribers.end(), close()]);
  const { members } = system;
  await system.stop();
  const readMarks = ({ pid }) => JSON.parse(readFileSync(join(dir, `${pid}.json`), 'utf8'));
  return { changes, members: members.map((item) => [item.name === leader, readMarks(item)]) };
}

/**
 * Returns the milliseconds from the change to the end of each stage, or NaN for a stage that was
 * not observed.
 */
function stageTimes(stages, marks, { fromMs }) {
  let markIndex = marks.findIndex(([atMs]) => atMs >= fromMs);
  return stages.map(([, pattern]) => {
    while (markIndex >= 0 && markIndex < marks.length && !pattern.test(marks[markIndex][1]))
      markIndex++;
    return (marks[markIndex++]?.[0] ?? Number.NaN) - fromMs;
  });
}

function medians(stages, members, changes) {
  const allTimes = members.flatMap((marks) =>
    changes.map((item) => stageTimes(stages, marks, item)),
  );
  return stages.map(([stage], i) => {
    const times = allTimes.map((stageMs) => stageMs[i]).filter((ms) => ms < Number(values.rest));
    return `| ${stage} | ${quantile(
      times.sort((a, b) => a - b),
      0.5,
    ).toFixed(2)} |`;
  });
}

endOnSignals();
const dir = makeTempDir();
try {
  const { changes, members } = await runChanges(dir);
  const marksByRole = (isLeader) =>
    members.filter(([isMemberLeader]) => isMemberLeader === isLeader).map(([, marks]) => marks);
  const medianArrivalMs = (fraction) =>
    quantile(
      changes.map(({ arrivals }) => quantile(arrivals, fraction)).sort((a, b) => a - b),
      0.5,
    );
  const lines = [
    '| At the leader | ms since the request |\n|---|---|',
    ...medians(LEADER, marksByRole(true), changes),
    '\n| At a follower | ms |\n|---|---|',
    ...medians(FOLLOWER, marksByRole(false), changes),
    '\n| Delivered to | ms |\n|---|---|',
    ...[
      ['the first subscriber', 0],
      ['half of the subscribers', 0.5],
      ['all subscribers', 1],
    ].map(([label, fraction]) => `| ${label} | ${medianArrivalMs(fraction).toFixed(2)} |`),
  ];
  process.stdout.write(`${lines.join('\n')}\n`);
} finally {
  await endEverything();
  removeTempDir(dir);
}
