/**
 * Measures what it costs the members to keep many idle sessions that only send heartbeats, for any
 * protocol.
 */
const METRICS = [
  { label: 'CPU, all members', unit: '% of a core', figureOf: cpuPercent },
  { label: 'memory, all members', unit: 'MB', figureOf: memory },
  { label: 'until all are open', unit: 'ms', figureOf: ({ openedMs }) => openedMs },
];

/**
 * Returns the idle-session cases. `holdSessions` keeps the sessions open for a while and returns
 * the measurements, which all cases share.
 */
export function idleCases(sessions, holdSessions) {
  const measurements = new WeakMap();
  const measureOnce = (context) => {
    const { system } = context;
    if (!measurements.has(system)) measurements.set(system, holdSessions(context));
    return measurements.get(system);
  };
  return METRICS.map(({ label, unit, figureOf }) => ({
    label: `${sessions} sessions, ${label}`,
    unit,
    better: 'lower',
    run: async (context) => {
      const result = await measureOnce(context);
      return { ...result, value: figureOf(result) };
    },
  }));
}

export function lostNotes(lost, sessions) {
  return lost > 0 ? [`${lost} of ${sessions} sessions were lost`] : [];
}

const total = (values) => values.reduce((sum, value) => sum + value, 0);

function cpuPercent({ costs, seconds }) {
  return (total(costs.map(({ cpuSeconds }) => cpuSeconds)) / seconds) * 100;
}

function memory({ costs }) {
  return total(costs.map(({ residentMb }) => residentMb));
}
