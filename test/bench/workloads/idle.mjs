/** What it costs the members to keep many sessions that do nothing but say that they live; over any protocol. */
const FIGURES = [
  { label: 'processor, all members', unit: '% of a core', figureOf: processorShare },
  { label: 'memory, all members', unit: 'MB', figureOf: memory },
  { label: 'until all are open', unit: 'ms', figureOf: ({ openedMs }) => openedMs },
];

/** `hold` keeps them for a while and answers what was metered; all figures are of the same sessions. */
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
