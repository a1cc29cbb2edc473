/**
 * Measures what it costs the members to keep many idle sessions that only send heartbeats, for any
 * protocol.
 */
import { sharedCases } from '../shared-cases.mjs';
import { cpuPercent, totalResidentMb } from '../usage.mjs';

const METRICS = [
  { label: 'CPU, all members', unit: '% of a core', figureOf: cpuPercent },
  { label: 'memory, all members', unit: 'MB', figureOf: totalResidentMb },
  { label: 'until all are open', unit: 'ms', figureOf: ({ openedMs }) => openedMs },
];

/**
 * Returns the idle-session cases. `holdSessions` keeps the sessions open for a while and returns
 * the measurements, which all cases share.
 */
export function idleCases(sessions, holdSessions) {
  return sharedCases(
    holdSessions,
    METRICS.map(({ label, unit, figureOf }) => ({
      label: `${sessions} sessions, ${label}`,
      unit,
      select: (result) => ({ ...result, value: figureOf(result) }),
    })),
  );
}

export function lostNotes(lost, sessions) {
  return lost > 0 ? [`${lost} of ${sessions} sessions were lost`] : [];
}
