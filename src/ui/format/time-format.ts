/**
 * Formats times for the web UI. One time zone is used throughout, and times follow the member's
 * clock rather than the browser's.
 */
import { computed, signal } from '@preact/signals';
import { loadPreference, savePreference } from '../data/local-storage.js';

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
const memberOffsetMs = signal(0);

export function setMemberTime(time: number): void {
  memberOffsetMs.value = time - now();
}

export const memberClock = computed(() => clock.value + memberOffsetMs.value);

export type Zone = 'local' | 'utc';
export const zone = signal<Zone>(loadPreference('zone') === 'utc' ? 'utc' : 'local');

export function setZone(newZone: Zone): void {
  zone.value = newZone;
  savePreference('zone', newZone);
}

export const localZone = new Intl.DateTimeFormat().resolvedOptions().timeZone;

/**
 * Cached date formatters for local time and UTC. Creating a formatter takes longer than formatting
 * all the timestamps on a page.
 */
const formats = { local: createFormat(), utc: createFormat('UTC') };

function createFormat(timeZone?: string): Intl.DateTimeFormat {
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

function toDateParts(time: number): Record<string, string> {
  const parts = formats[zone.value].formatToParts(time);
  return Object.fromEntries(parts.map(({ type, value }) => [type, value]));
}

/** Formats a time of day, such as "12:04:31". */
export function formatTimeOfDay(time: number): string {
  const { hour, minute, second } = toDateParts(time);
  return `${hour}:${minute}:${second}`;
}

/** Formats a day relative to now: "today", "yesterday", "12 Dec" or "12 Dec 2025". */
export function formatDay(time: number, nowMs: number): string {
  const [target, today, yesterday] = [time, nowMs, nowMs - DAY].map(toDateParts);
  const isSameDay = (a = target, b = today) =>
    a!.day === b!.day && a!.month === b!.month && a!.year === b!.year;
  if (isSameDay()) return 'today';
  if (isSameDay(target, yesterday)) return 'yesterday';
  const date = `${target!.day} ${target!.month}`;
  return target!.year === today!.year ? date : `${date} ${target!.year}`;
}

/**
 * Formats a time, adding the day unless it is today: "12:04:31", "yesterday 16:02" or "12 Dec
 * 09:11".
 */
export function formatMoment(time: number, nowMs: number): string {
  return formatDay(time, nowMs) === 'today'
    ? formatTimeOfDay(time)
    : formatMomentToMinute(time, nowMs);
}

/** Formats a time without seconds: "12:04", "yesterday 16:02" or "12 Dec 09:11". */
export function formatMomentToMinute(time: number, nowMs: number): string {
  const day = formatDay(time, nowMs);
  const minute = formatTimeOfDay(time).slice(0, 5);
  return day === 'today' ? minute : `${day} ${minute}`;
}

/** Formats a duration in its largest unit: "21 s", "7 min", "3 h" or "12 days". */
export function formatDuration(ms: number): string {
  if (ms < MINUTE) return `${Math.max(0, Math.floor(ms / SECOND))} s`;
  if (ms < HOUR) return `${Math.floor(ms / MINUTE)} min`;
  if (ms < 2 * DAY) return `${Math.floor(ms / HOUR)} h`;
  return `${Math.floor(ms / DAY)} days`;
}
