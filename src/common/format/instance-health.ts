/**
 * Formats an instance's failing checks and maintenance mode. Check output is untrusted, so the
 * caller must escape the text for its medium.
 */
import type { HealthCheck } from '../model/health-check.js';
import { listHostChecks } from '../model/host-checks.js';
import { NO_SESSION } from '../model/id-types.js';
import { type Instance, isHealthy } from '../model/instance.js';

type Health = Pick<Instance, 'checks' | 'maintenance' | 'annotations'>;

const SUMMARY_CHARACTERS_MAX = 60;

/** Returns the checks that are not passing, critical ones first. */
export function listFailingChecks({ checks = [] }: Health): HealthCheck[] {
  return ['critical', 'warning'].flatMap((wanted) =>
    checks.filter(({ status }) => status === wanted),
  );
}

/** Describes maintenance mode and each failing check in one line, the most severe first. */
export function describeHealthFailures(health: Health): string[] {
  const join = (label: string, text: string) => (text === '' ? label : `${label}: ${text}`);
  return [
    ...(health.maintenance ?? []).map(({ scope, reason }) =>
      join(scope === 'host' ? 'host maintenance' : 'maintenance', toOneLine(reason)),
    ),
    ...listHostChecks(health).flatMap(({ id, status }) =>
      status === 'critical' ? `host check ${id} critical` : [],
    ),
    ...listFailingChecks(health).map(({ id, status, output }) =>
      join(`${id} ${status}`, toOneLine(output)),
    ),
  ];
}

/** Describes the most severe failure briefly, for a table. Empty if nothing fails. */
export function summarizeHealth(health: Health, max = SUMMARY_CHARACTERS_MAX): string {
  const [first = '', ...others] = describeHealthFailures(health);
  const text = shorten(first, max);
  return others.length === 0 ? text : `${text} (+${others.length} more)`;
}

/**
 * Returns whether an instance is healthy without a session or a check that could show otherwise.
 * `session` is the owner of its node, or undefined if the node is gone.
 */
export function isUnchecked(instance: Instance, session: number | undefined): boolean {
  return session === NO_SESSION && !instance.checks?.length && isHealthy(instance);
}

/** Says what `isUnchecked` means for `subject`, such as "it" or "web/a, web/b". */
export function describeUnchecked(subject: string): string {
  return `Nothing checks ${subject}: without a session or a check, an instance stays UP even if its server is dead.`;
}

/** Shortens a text to at most `max` characters, ending it with an ellipsis if it was longer. */
export function shorten(text: string, max: number): string {
  const characters = [...text];
  return characters.length > max ? `${characters.slice(0, max - 1).join('')}…` : text;
}

/** Replaces each run of white space, including line breaks, with one space. */
export function toOneLine(text: string): string {
  return text.replace(/\s+/g, ' ').trim();
}
