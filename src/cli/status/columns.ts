/** Columns and words about the members that several commands show alike: `status`, what it watches, and `members`. */
import type { ServiceSummary } from '../../client/index.js';
import {
  describeBehind,
  describeRole,
  isAbsent,
  isSound,
  type MemberView,
} from '../../format/member-health.js';
import { describeServiceHealth } from '../../format/service-health.js';
import { count, describeDuration, describeSize } from '../../format/units.js';
import { type Column, paint, paintRole } from '../output.js';

/** Narrow: with any IPv4 address it fits a terminal of 80 columns. `all`: who is shown. */
export const columnsOf = (all: readonly MemberView[]): readonly Column<MemberView>[] => [
  { title: 'NAME', value: ({ member }) => member.name },
  { title: 'ADDRESS', value: ({ member }) => member.address },
  { title: 'ROLE', value: describeRole, paint: paintStanding },
  { title: 'BEHIND', value: (row) => describeBehind(row, all), align: 'right' },
  {
    title: 'DISK',
    value: (row) => (isAbsent(row) ? '' : describeDisk(row.view ?? row.member)),
    paint: (text, row) => (isSound(row) ? text : paint('red', text)),
  },
];

/** Whoever reads it may be the one that is cut off. */
export const FROM_HERE: Column<MemberView> = {
  title: 'FROM HERE',
  value: ({ fromHere }) => fromHere,
};

export const USE_COLUMNS: readonly Column<MemberView>[] = [
  {
    title: 'UPTIME',
    value: ({ view }) => (view === undefined ? '' : describeDuration(view.uptimeMs)),
    align: 'right',
  },
  {
    title: 'CLIENTS',
    value: ({ view }) => (view === undefined ? '' : `${view.connections}`),
    align: 'right',
  },
];

export function describeDisk({
  disk,
  diskFreeBytes = 0,
}: {
  readonly disk: string;
  readonly diskFreeBytes?: number;
}): string {
  if (diskFreeBytes === 0) return disk;
  const free = `${describeSize(diskFreeBytes)} free`;
  return disk === 'ok' || disk === '' ? free : `${disk}, ${free}`;
}

function paintStanding(text: string, row: MemberView): string {
  const hasLeader = row.view?.leader !== undefined;
  return paintRole(text, hasLeader ? row.member.role : describeRole(row));
}

/** The worst few; `rollcall services` lists all. */
const UNHEALTHY_SHOWN_MAX = 5;

/** Returns one line for each service. */
export function describeUnhealthy(unhealthy: readonly ServiceSummary[]): string[] {
  const shown = unhealthy
    .slice(0, UNHEALTHY_SHOWN_MAX)
    .map((one) => describeServiceHealth(one.service, one));
  const more = unhealthy.length - shown.length;
  return [...shown, ...(more > 0 ? [`and ${count(more, 'more service')}`] : [])];
}
