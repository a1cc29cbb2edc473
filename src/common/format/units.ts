/**
 * Parses and formats sizes, counts, durations and times. Sizes use multiples of 1024: 512, 10K,
 * 1.5M, 2GiB.
 */
import { inlineCommand } from '../lib/shell-quote.js';

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'] as const;
const UNIT_FACTOR = 1024;
const SIZE_PATTERN = /^(\d+(?:\.\d+)?)\s*(?:([KMGT])(?:i?B)?|B)?$/i;

/** Parses a size into bytes. Returns undefined if the text is not a valid size. */
export function parseSize(text: string): number | undefined {
  const match = SIZE_PATTERN.exec(text.trim());
  if (match === null) return undefined;
  const [, amount, unit] = match;
  const power = unit === undefined ? 0 : 'KMGT'.indexOf(unit.toUpperCase()) + 1;
  const bytes = Math.round(Number(amount) * UNIT_FACTOR ** power);
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}

/** Formats a size with about three significant digits: 17 B, 3.4 KiB, 120 MiB. */
export function describeSize(bytes: number): string {
  let value = bytes;
  let unitIndex = 0;
  while (value >= UNIT_FACTOR && unitIndex < UNITS.length - 1) {
    value /= UNIT_FACTOR;
    unitIndex++;
  }
  const digits = unitIndex === 0 || value >= 100 ? 0 : 1;
  return `${value.toFixed(digits)} ${UNITS[unitIndex]}`;
}

/** Formats a request latency with two or three significant digits: "0.25 ms", "42 ms", "1.2 s". */
export function describeLatency(ms: number | undefined): string {
  if (ms === undefined) return '-';
  const round = (value: number) => (value >= 10 ? Math.round(value) : Number(value.toPrecision(2)));
  return ms < 999.5 ? `${round(ms)} ms` : `${round(ms / 1_000)} s`;
}

/** Formats a count with its noun: "1 node", "2 nodes". */
export function count(number: number, singular: string, plural = `${singular}s`): string {
  return `${number} ${number === 1 ? singular : plural}`;
}

/** Formats a duration in its two largest units: 850ms, 12s, 3m20s, 5h4m, 2d3h. */
export function describeDuration(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)}ms`;
  const seconds = Math.floor(ms / 1_000);
  if (seconds < 60) return `${seconds}s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return formatTwoUnits(minutes, 'm', seconds % 60, 's');
  const hours = Math.floor(minutes / 60);
  if (hours < 24) return formatTwoUnits(hours, 'h', minutes % 60, 'm');
  return formatTwoUnits(Math.floor(hours / 24), 'd', hours % 24, 'h');
}

function formatTwoUnits(
  ...[large, largeUnit, small, smallUnit]: [number, string, number, string]
): string {
  return small === 0 ? `${large}${largeUnit}` : `${large}${largeUnit}${small}${smallUnit}`;
}

/**
 * Formats a local time, adding the date unless it is today: 14:02:11 or 2026-11-21 14:02:11. The
 * time 0 means that none was recorded, as for the root node.
 */
export function describeTime(time: number, now: number): string {
  if (time === 0) return '-';
  const date = new Date(time);
  const timeOfDay = date.toTimeString().slice(0, 8);
  return formatDate(date) === formatDate(new Date(now))
    ? timeOfDay
    : `${formatDate(date)} ${timeOfDay}`;
}

/**
 * Formats a past time, such as "3m20s ago (14:02:11)". A future time, caused by clock skew, counts
 * as now.
 */
export function describeAgo(time: number, now: number): string {
  if (time === 0) return '-';
  return `${describeAge(time, now)} ago (${describeTime(time, now)})`;
}

export function describeAge(time: number, now: number): string {
  return describeDuration(Math.max(0, now - time));
}

/**
 * Formats when an operator's drain or block of an instance expires. `until` is 0 if it lasts until
 * it is removed. `host` is the name of the host, if the drain is a host's.
 */
export function describeUntil(until: number, now: number, host?: string): string {
  if (until === 0)
    return host
      ? `until ${inlineCommand`rollcall undrain --host ${host}`}`
      : 'until `rollcall undrain`';
  const remainingText = until > now ? ` (${describeDuration(until - now)})` : '';
  return `until ${describeTime(until, now)}${remainingText}`;
}

function formatDate(date: Date): string {
  const padTwo = (n: number) => String(n).padStart(2, '0');
  return `${date.getFullYear()}-${padTwo(date.getMonth() + 1)}-${padTwo(date.getDate())}`;
}
