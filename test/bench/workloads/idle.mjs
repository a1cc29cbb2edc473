/**
 * Measures what it costs the members to keep many idle sessions that only send heartbeats, for any
 * protocol.
 */
const FIGURES = [
  { label: 'CPU, all members', unit: '% of a core', figureOf: processorShare },
  { label: 'memory, all members', unit: 'MB', figureOf: memory },
  { label: 'until all are open', unit: 'ms', figureOf: ({ openedMs }) => openedMs },
];

/**
 * Returns the idle-session cases. `holdSessions` keeps the sessions open for a while and returns
 * the measurements, which all cases share.
 */
export function idleCases(sessions, hold) {
  const held = new WeakMap();
  const heldOnce = (context) => {
    const { system } = context;
    if (!held.has(system)) held.set(system, hold(context));
    return held.get(system);
  };
  return FIGURES.map(({ label, unit, figureOf }) => ({
    label: `${sessions} sessions, ${label}`,
    unit,
    better: 'lower',
    run: async (context) => {
      const found = await heldOnce(context);
      return { ...found, value: figureOf(found) };
    },
  }));
}

export function lostNotes(lost, sessions) {
  return lost > 0 ? [`${lost} of ${sessions} sessions were lost`] : [];
}

const sumOf = (values) => values.reduce((sum, value) => sum + value, 0);

function processorShare({ costs, seconds }) {
  return (sumOf(costs.map(({ cpuSeconds }) => cpuSeconds)) / seconds) * 100;
}

function memory({ costs }) {
  return sumOf(costs.map(({ residentMb }) => residentMb));
}
