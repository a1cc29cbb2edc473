/** Numbers as people read them. */

const WHOLE = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const SHORT = new Intl.NumberFormat('en-US', { maximumFractionDigits: 1 });
const TWO_DIGITS = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 2 });

export const whole = (value: number): string => WHOLE.format(value);

/** "41 services", "1 service" */
export function counted(count: number, noun: string, plural = `${noun}s`): string {
  return `${whole(count)} ${count === 1 ? noun : plural}`;
}

/** "1,204", "0.3" */
export const rate = (perSecond: number): string => short(perSecond);

/** One digit behind the point where there is one before it: more is noise. */
function short(value: number): string {
  if (value >= 10) return whole(value);
  return value >= 1 ? SHORT.format(value) : TWO_DIGITS.format(value);
}

/** "0.02 %". What is not nothing never reads as nothing. */
export function share(part: number): string {
  if (part > 0 && part < 0.0001) return '<\u00a00.01\u00a0%';
  return `${(part * 100).toFixed(part < 0.01 && part > 0 ? 2 : part === 0 ? 0 : 1)}\u00a0%`;
}
