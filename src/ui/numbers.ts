/** Number formatting for the web UI. */

const WHOLE = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const SHORT = new Intl.NumberFormat('en-US', { maximumFractionDigits: 1 });
const TWO_DIGITS = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 2 });

export const whole = (value: number): string => WHOLE.format(value);

/** Formats a count with its noun: "41 services", "1 service". */
export function counted(count: number, noun: string, plural = `${noun}s`): string {
  return `${whole(count)} ${count === 1 ? noun : plural}`;
}

/** Formats a per-second rate: "1,204", "0.3". */
export const rate = (perSecond: number): string => short(perSecond);

/**
 * Formats a number with about two significant digits: no decimals from 10 up, and one from 1 up.
 */
function short(value: number): string {
  if (value >= 10) return whole(value);
  return value >= 1 ? SHORT.format(value) : TWO_DIGITS.format(value);
}

/**
 * Formats a fraction as a percentage, such as "0.02 %". A non-zero value is never displayed as
 * zero.
 */
export function share(part: number): string {
  if (part > 0 && part < 0.0001) return '<\u00a00.01\u00a0%';
  return `${(part * 100).toFixed(part < 0.01 && part > 0 ? 2 : part === 0 ? 0 : 1)}\u00a0%`;
}
