/**
 * Measures the time from the start of a registration or deregistration until the last caller knows,
 * with each system's Node.js client. Changes are rare. The members have either just started, or
 * are warm: they have handled thousands of changes, as those of a production cluster have.
 * Each caller has its own connection, and all run in one process.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { quantile, startGenerator } from '../generators/generator.mjs';
import { sharedCases } from '../shared-cases.mjs';
import { cpuPercent, cpuSeconds, totalCpuSeconds } from '../usage.mjs';

const GENERATOR = fileURLToPath(new URL('../generators/notify.mjs', import.meta.url));
const PAUSE_MS = 250;

/** etcd has only the watch, so the views of `discover` compare with that. */
const VARIANTS = [
  { api: 'watchInstances', isSecured: false },
  { api: 'watchInstances', isSecured: true },
  { api: 'watchInstances', isSecured: false, isWarm: true },
  { api: 'discover', isSecured: false, systems: ['rollcall'] },
  { api: 'discover', isSecured: true, systems: ['rollcall'] },
];

const METRICS = [
  { text: 'until the last knows', unit: 'ms', figureOf: ({ value }) => value },
  {
    text: "members' CPU per change",
    unit: 'ms',
    figureOf: (result) => (1000 * totalCpuSeconds(result)) / result.changes,
  },
  {
    text: "callers' CPU per change",
    unit: 'ms',
    figureOf: ({ callersCpuSeconds, changes }) => (1000 * callersCpuSeconds) / changes,
  },
];
const IDLE_METRIC = {
  text: "members' CPU while idle",
  unit: '% of a core',
  figureOf: ({ idle }) => cpuPercent(idle),
};

export const notify = {
  name: 'notify',
  systems: ['rollcall', 'etcd'],
  listeners: [],
  isCold: true,
  cases: ({ callers }) =>
    VARIANTS.flatMap(({ api, isSecured, isWarm, systems }, variantIndex) =>
      callers.flatMap((count, countIndex) => {
        const measuresIdle = variantIndex === 0 && countIndex === 0;
        const members = isWarm ? 'warm members' : 'new members';
        const prefix = `${members}, ${api}, ${isSecured ? 'TLS' : 'plaintext'}, ${count} callers`;
        return sharedCases(
          (context) => measure(context, { api, count, isWarm, measuresIdle }),
          [...METRICS, ...(measuresIdle ? [IDLE_METRIC] : [])].map(({ text, unit, figureOf }) => ({
            label: `${prefix}, ${text}`,
            unit,
            systems,
            isSecured,
            select: (result) => ({ ...result, value: figureOf(result) }),
          })),
        );
      }),
    ),
};

/** Makes changes without pauses, for one caller at each member, and then closes those callers. */
async function warmUp({ callers, registrars, target, changes }) {
  const count = target.endpoints.length;
  await callers.request({ step: 'subscribe', ...target, api: 'watchInstances', count });
  await registrars.request({ step: 'change', changes, pauseMs: 0 });
  await callers.request({ step: 'collect', total: count * changes });
  await callers.request({ step: 'closeCallers' });
}

async function measure({ system, settings, metered }, { api, count, isWarm, measuresIdle }) {
  const [callers, registrars] = [startGenerator(GENERATOR), startGenerator(GENERATOR)];
  const changes = (2_000 * settings.seconds) / PAUSE_MS;
  const [credentials] = (await system.createCredentials(['notify'])) ?? [];
  const target = { sdk: system.sdk, endpoints: system.endpoints, credentials };
  try {
    await registrars.request({ step: 'openRegistrars', ...target });
    if (isWarm) await warmUp({ callers, registrars, target, changes: settings.warmUpChanges });
    await callers.request({ step: 'subscribe', ...target, api, count });
    await sleep(1_000);
    const callersStartSeconds = cpuSeconds(callers.pid);
    const result = await metered(async () => {
      const { startsMs } = await registrars.request({ step: 'change', changes, pauseMs: PAUSE_MS });
      const { lastArrivalsMs } = await callers.request({ step: 'collect', total: count * changes });
      const times = startsMs.map((atMs, i) => lastArrivalsMs[i] - atMs).sort((a, b) => a - b);
      return { value: quantile(times, 0.5), changes, details: { longestMs: times.at(-1) } };
    });
    const callersCpuSeconds = cpuSeconds(callers.pid) - callersStartSeconds;
    const idle = measuresIdle ? await metered(() => sleep(2_000 * settings.seconds)) : undefined;
    return { ...result, callersCpuSeconds, idle };
  } finally {
    await Promise.all([callers.end(), registrars.end()]);
  }
}
