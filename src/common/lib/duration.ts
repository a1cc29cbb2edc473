/**
 * Parses human-readable durations such as 500ms, 10s, 2m, 1h, 7d and 1m30s. A bare number means
 * seconds, as in sleep, timeout and curl.
 */
const UNIT_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

const BARE_NUMBER_PATTERN = /^\d+(?:\.\d+)?$/;
const DURATION_PATTERN = /^(?:\d+(?:\.\d+)?(?:ms|s|m|h|d))+$/;
const COMPONENT_PATTERN = /(\d+(?:\.\d+)?)(ms|s|m|h|d)/g;

/** Returns the duration in milliseconds, or undefined if the text is not a valid duration. */
export function parseDuration(text: string): number | undefined {
  if (BARE_NUMBER_PATTERN.test(text)) return parseDuration(`${text}s`);
  if (!DURATION_PATTERN.test(text)) return undefined;
  let total = 0;
  for (const [, amount, unit] of text.matchAll(COMPONENT_PATTERN))
    total += Number(amount) * UNIT_MS[unit!]!;
  const ms = Math.round(total);
  return Number.isSafeInteger(ms) ? ms : undefined;
}
