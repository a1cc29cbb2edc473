/** Number formatting for the web UI. */

const INTEGER_FORMAT = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const ONE_DECIMAL_FORMAT = new Intl.NumberFormat('en-US', { maximumFractionDigits: 1 });
const TWO_DIGIT_FORMAT = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 2 });

export const formatInteger = (value: number): string => INTEGER_FORMAT.format(value);

/** Formats a count with its noun: "41 services", "1 service". */
export function formatCount(count: number, noun: string, plural = `${noun}s`): string {
  return `${formatInteger(count)} ${count === 1 ? noun : plural}`;
}

/** Formats a per-second rate: "1,204", "0.3". */
export const formatRate = (perSecond: number): string => formatShort(perSecond);

/**
 * Formats a number with about two significant digits: no decimals from 10 up, and one from 1 up.
 */
function formatShort(value: number): string {
  if (value >= 10) return formatInteger(value);
  return value >= 1 ? ONE_DECIMAL_FORMAT.format(value) : TWO_DIGIT_FORMAT.format(value);
}

/**
 * Formats a fraction as a percentage, such as "0.02 %". A non-zero value is never displayed as
 * zero.
 */
export function formatPercent(fraction: number): string {
  if (fraction > 0 && fraction < 0.0001) return '<\u00a00.01\u00a0%';
  return `${(fraction * 100).toFixed(fraction < 0.01 && fraction > 0 ? 2 : fraction === 0 ? 0 : 1)}\u00a0%`;
}
