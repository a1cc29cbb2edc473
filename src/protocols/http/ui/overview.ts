/** Builds the web UI's overview: current problems, when they began, and recent changes. */
import { compareHealth } from '../../../model/service-health.js';
import type { NowView, Problem, ServiceRow } from '../../../model/ui-views.js';
import { callsOf, failingSince, slowProblems } from './calls.js';
import type { Sight } from './data-source.js';
import { LATELY_MS } from './departures.js';
import { asHappening, pastSince } from './events.js';
import { memberProblems, pictureOf, survivalIn } from './members.js';
import { allServices, healthProblem, sumOf } from './services.js';

const LINES_MAX = 50;

export async function nowView(sight: Sight): Promise<Omit<NowView, 'frame'>> {
  const [services, calls, picture, past] = await Promise.all([
    allServices(sight),
    callsOf(sight),
    pictureOf(sight),
    pastSince(sight, sight.time - LATELY_MS),
  ]);
  const unhealthy = services.filter(({ health }) => health !== 'healthy').sort(compareHealth);
  const failing = unhealthy.filter(({ reason }) => reason === 'calls_failing');
  const [began, slow] = await Promise.all([
    failingSince(
      sight,
      failing.map(({ name }) => name),
    ),
    slowProblems(sight, calls),
  ]);
  const ofMembers = picture === undefined ? [] : memberProblems(sight, picture);
  const ofServices = unhealthy.map((row) =>
    healthProblem({ ...row, since: began.get(row.name) ?? row.since }),
  );
  const problems = worstFirst(ofMembers, [...ofServices, ...slow]);
  return {
    problems: problems.slice(0, LINES_MAX),
    problemsInAll: problems.length,
    services: services.length,
    // Draining and starting instances are counted under their own states, not as missing.
    counts: { ...sumOf(services), missing: sum(services.map(absentIn)) },
    ...(calls.all && { calls: calls.all }),
    callsSilent: calls.silent,
    survival: survivalIn(picture),
    happenings: past.events.slice(0, LINES_MAX).map(asHappening),
    unseen: past.unseen,
  };
}

const sum = (counts: readonly number[]) => counts.reduce((all, count) => all + count, 0);

function absentIn({ expected, instances }: ServiceRow): number {
  return Math.max(0, expected - instances);
}

/**
 * Orders problems by severity: a broken cluster comes first, and a cluster that is only at risk
 * comes last.
 */
function worstFirst(ofMembers: readonly Problem[], ofServices: readonly Problem[]): Problem[] {
  const broken = [...ofMembers, ...ofServices].filter(({ level }) => level === 'broken');
  return [...broken, ...[...ofServices, ...ofMembers].filter(({ level }) => level === 'risk')];
}
