/**
 * Measures the time from the start of a registration or deregistration until the last caller knows,
 * with each system's Node.js client. Changes are rare and nothing is warmed up, as in production.
 * Each caller has its own connection, and all run in one process.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { quantile, startGenerator } from '../generators/generator.mjs';
import { sharedCases } from '../shared-cases.mjs';
import { totalCpuSeconds } from '../usage.mjs';

const GENERATOR = fileURLToPath(new URL('../generators/notify.mjs', import.meta.url));
const PAUSE_MS = 250;

export const notify = {
  name: 'notify',
  systems: ['rollcall', 'etcd'],
  listeners: [],
  isCold: true,
  cases: ({ callers }) =>
    callers.flatMap((count) =>
      sharedCases(
        (context) => measure(context, count),
        [
          {
            label: `${count} callers, until the last knows`,
            unit: 'ms',
            select: (result) => result,
          },
          {
            label: `${count} callers, members' CPU per change`,
            unit: 'ms',
            select: (result) => ({
              ...result,
              value: (1000 * totalCpuSeconds(result)) / result.changes,
            }),
          },
        ],
      ),
    ),
};

async function measure({ system: { sdk, endpoints }, settings, metered }, count) {
  const [callers, registrars] = [startGenerator(GENERATOR), startGenerator(GENERATOR)];
  const changes = (2_000 * settings.seconds) / PAUSE_MS;
  try {
    await callers.request({ step: 'subscribe', sdk, endpoints, count });
    await registrars.request({ step: 'openRegistrars', sdk, endpoints });
    await sleep(1_000);
    return await metered(async () => {
      const { startsMs } = await registrars.request({ step: 'change', changes, pauseMs: PAUSE_MS });
      const { lastArrivalsMs } = await callers.request({ step: 'collect', total: count * changes });
      const times = startsMs.map((atMs, i) => lastArrivalsMs[i] - atMs).sort((a, b) => a - b);
      return { value: quantile(times, 0.5), changes, details: { longestMs: times.at(-1) } };
    });
  } finally {
    await Promise.all([callers.end(), registrars.end()]);
  }
}
