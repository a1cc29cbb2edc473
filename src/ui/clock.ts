/**
 * Formats times for the web UI. One time zone is used throughout, and times follow the member's
 * clock rather than the browser's.
 */
import { computed, signal } from '@preact/signals';
import { recall, remember } from './local-storage.js';

const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

export const now = (): number => Date.now();

/** A signal with the browser's current time, updated every second. */
export const clock = signal(now());
setInterval(() => {
  clock.value = now();
}, SECOND);

/** How far the member's clock is ahead of the browser's. */
let aheadMs = 0;

export function setMemberTime(time: number): void {
  aheadMs = time - now();
}

export const memberClock = computed(() => clock.value + aheadMs);

export type Zone = 'local' | 'utc';
export const zone = signal<Zone>(recall('zone') === 'utc' ? 'utc' : 'local');

export function setZone(chosen: Zone): void {
  zone.value = chosen;
  remember('zone', chosen);
}

export const localZone = new Intl.DateTimeFormat().resolvedOptions().timeZone;

/**
 * The formatters are cached, because creating one takes longer than formatting every time on a
 * page.
 */
const formats = { local: formatIn(), utc: formatIn('UTC') };

function formatIn(timeZone?: string): Intl.DateTimeFormat {
  return new Intl.DateTimeFormat('en-GB', {
    ...(timeZone === undefined ? {} : { timeZone }),
    year: 'numeric',
    month: 'short',
    day: 'numeric',
    hour: '2-digit',
    minute: '2-digit',
    second: '2-digit',
    hourCycle: 'h23',
  });
}

function partsOf(time: number): Record<string, string> {
  const parts = formats[zone.value].formatToParts(time);
  return Object.fromEntries(parts.map(({ type, value }) => [type, value]));
}

/** Formats a time of day, such as "12:04:31". */
export function timeOfDay(time: number): string {
  const { hour, minute, second } = partsOf(time);
  return `${hour}:${minute}:${second}`;
}

/** Formats a day relative to now: "today", "yesterday", "12 Dec" or "12 Dec 2025". */
export function dayOf(time: number, present: number): string {
  const [then, today, yesterday] = [time, present, present - DAY].map(partsOf);
  const isSame = (a = then, b = today) =>
    a!.day === b!.day && a!.month === b!.month && a!.year === b!.year;
  if (isSame()) return 'today';
  if (isSame(then, yesterday)) return 'yesterday';
  const date = `${then!.day} ${then!.month}`;
  return then!.year === today!.year ? date : `${date} ${then!.year}`;
}

/**
 * Formats a time, adding the day unless it is today: "12:04:31", "yesterday 16:02" or "12 Dec
 * 09:11".
 */
export function moment(time: number, present: number): string {
  return dayOf(time, present) === 'today' ? timeOfDay(time) : momentToMinute(time, present);
}

/** Formats a time without seconds: "12:04", "yesterday 16:02" or "12 Dec 09:11". */
export function momentToMinute(time: number, present: number): string {
  const day = dayOf(time, present);
  const minute = timeOfDay(time).slice(0, 5);
  return day === 'today' ? minute : `${day} ${minute}`;
}

/** Formats a duration in its largest unit: "21 s", "7 min", "3 h" or "12 days". */
export function span(ms: number): string {
  if (ms < MINUTE) return `${Math.max(0, Math.floor(ms / SECOND))} s`;
  if (ms < HOUR) return `${Math.floor(ms / MINUTE)} min`;
  if (ms < 2 * DAY) return `${Math.floor(ms / HOUR)} h`;
  return `${Math.floor(ms / DAY)} days`;
}
