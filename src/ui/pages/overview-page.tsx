/** The Overview page: current problems and when they began, call statistics, and recent changes. */
import { signal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';
import type {
  EventRow,
  HealthIssue,
  InstanceStateCounts,
  OverviewView,
} from '../../common/model/ui-views.js';
import { Command, formatCommand } from '../components/cli-command.js';
import { EventList, getEventIcon } from '../components/event-list.js';
import {
  CallStatsPanel,
  describeNoServices,
  getVisibleCounts,
} from '../components/health-display.js';
import { Icon, type IconName } from '../components/status-icons.js';
import { Since } from '../components/time-display.js';
import { useView, viewError } from '../data/view-feed.js';
import { formatCount, formatInteger, formatPercent } from '../format/number-format.js';
import { formatTimeOfDay, memberClock } from '../format/time-format.js';
import { buildHref, currentRoute, routeToHref } from '../router.js';

const TIMELINE_WINDOW_MS = 15 * 60_000;

/** The number of problems while the Overview page is shown, for the tab title and favicon. */
export const issueCount = signal(0);

export function OverviewPage() {
  const { view } = useView('overview', {});
  const issues = view?.totalIssues ?? 0;
  useLayoutEffect(() => {
    issueCount.value = issues;
    return () => {
      issueCount.value = 0;
    };
  }, [issues]);
  if (view === undefined) return <Loading />;
  const hasGroupIssue = view.issues.some(({ cause }) => cause.startsWith('locks'));
  if (view.services === 0 && !hasGroupIssue) return <GettingStarted view={view} />;
  return (
    <>
      <h1 class="visually-hidden">Overview</h1>
      {view.issues.length === 0 ? <AllHealthy view={view} /> : <Issues view={view} />}
      <div class="two-columns">
        <section class="card">
          <h2>Instances</h2>
          <InstanceStateBar counts={view.counts} />
        </section>
        <section class="card">
          <h2>Calls</h2>
          <CallStatsPanel calls={view.calls} unreachableMembers={view.callsUnreachableMembers} />
          <MostFailures services={view.mostFailures} />
        </section>
      </div>
      <section>
        <div class="head">
          <h2>Changes in the last 15 minutes</h2>
          <a href={buildHref('events')}>
            All events
            <Icon name="next" />
          </a>
        </div>
        <Timeline view={view} />
        {view.events.length === 0 ? (
          <p class="faint">
            {view.accessNotice === ''
              ? 'No registrations, departures or operator actions.'
              : 'No events that you may see.'}
          </p>
        ) : (
          <EventList list={view.events} subject="overview" />
        )}
        {view.totalEvents > view.events.length && (
          <p class="pages">
            The timeline and the list have the latest {view.events.length} of{' '}
            {formatInteger(view.totalEvents)} events.
            <a href={buildHref('events')}>Show all</a>
          </p>
        )}
        {view.accessNotice !== '' && <p class="faint">{view.accessNotice}</p>}
      </section>
    </>
  );
}

/**
 * The loading placeholder. It reserves space, so that the layout does not shift when the content
 * arrives.
 */
export function Loading() {
  const { page, names } = currentRoute.value;
  // The error itself is shown in a banner above.
  if (viewError.value !== undefined)
    return (
      <h1 class={names.length === 0 ? 'error-title' : ''}>
        <bdi>{names.at(-1) ?? page}</bdi>
      </h1>
    );
  return <div class="loading" role="status" aria-label="Loading" />;
}

function AllHealthy({ view }: { readonly view: OverviewView }) {
  const { services, failureTolerance } = view;
  return (
    <section class="summary healthy">
      <Icon name="healthy" />
      <div>
        <h2>
          {services === 1
            ? 'The only service is healthy.'
            : `All ${formatInteger(services)} services are healthy.`}
        </h2>
        <p>{failureTolerance}</p>
      </div>
    </section>
  );
}

const isMemberIssue = ({ cause }: HealthIssue): boolean => cause.startsWith('cluster');

function Issues({ view }: { readonly view: OverviewView }) {
  return (
    <section class="issues" aria-label={formatCount(view.issues.length, 'problem')}>
      {view.issues.map((issue) => (
        <IssueLine key={`${issue.label} ${issue.text.split(' ')[0]}`} issue={issue} />
      ))}
      {view.totalIssues > view.issues.length && (
        <p>
          <a href={buildHref('services', [], { problems: 'true' })}>
            Show all {formatInteger(view.unhealthyServices)} unhealthy services
          </a>
        </p>
      )}
      {view.failureTolerance !== '' && !view.issues.some(isMemberIssue) && (
        <p class="faint">The Rollcall cluster itself is healthy. {view.failureTolerance}</p>
      )}
    </section>
  );
}

function IssueLine({ issue }: { readonly issue: HealthIssue }) {
  const { level, label, text, since, cause, causeText } = issue;
  return (
    <a class={`issue ${level}`} href={routeToHref(cause)}>
      <Icon name={level} />
      <div>
        <h2>
          <bdi>{text}</bdi>
        </h2>
        <p>
          <span class="label">{label}</span> {since > 0 && <Since at={since} />}
        </p>
      </div>
      <span class="cause-link">
        {causeText}
        <Icon name="next" />
      </span>
    </a>
  );
}

function MostFailures({ services }: { readonly services: OverviewView['mostFailures'] }) {
  if (services.length === 0) return null;
  return (
    <p class="most-failures">
      Most failed calls:
      {services.map(({ name, failedShare }) => (
        <a key={name} href={buildHref('services', [name])}>
          <bdi>{name}</bdi> ({formatPercent(failedShare)})
        </a>
      ))}
    </p>
  );
}

function InstanceStateBar({ counts }: { readonly counts: InstanceStateCounts }) {
  const visibleCounts = getVisibleCounts(counts);
  return (
    <>
      <dl class="numbers">
        {visibleCounts.map(([key, count, label, icon]) => (
          <div key={key} class={`state ${key}`}>
            <dt>
              <Icon name={icon} />
              {label}
            </dt>
            <dd>
              {key === 'up' ? (
                formatInteger(count)
              ) : (
                <a href={buildHref('services', [], { state: key })}>{formatInteger(count)}</a>
              )}
            </dd>
          </div>
        ))}
      </dl>
      <div class="proportions" aria-hidden="true">
        {visibleCounts
          .filter(([, count]) => count > 0)
          .map(([key, count]) => (
            <i key={key} class={key} style={{ flexGrow: count }} />
          ))}
      </div>
    </>
  );
}

/**
 * The time span that one icon on the event timeline covers, chosen so that the icon and its event
 * count fit. Narrow screens use a longer span.
 */
const BUCKET_MS = 45_000;
const BUCKET_MS_NARROW = 150_000;
const isNarrow = matchMedia('(max-width: 640px)');
const ICONS_BY_SEVERITY: readonly IconName[] = [
  'broken',
  'gone',
  'risk',
  'suspect',
  'down',
  'draining',
  'edit',
];

/**
 * Groups events that are close in time into one timeline marker, because overlapping icons are
 * unreadable. The marker shows the icon of the most severe event.
 */
function toTimelineMarkers(events: readonly EventRow[], windowStartMs: number) {
  const bucketMs = isNarrow.matches ? BUCKET_MS_NARROW : BUCKET_MS;
  const buckets = new Map<number, IconName[]>();
  for (const event of events) {
    const bucketMidpointMs = (Math.floor(event.time / bucketMs) + 0.5) * bucketMs;
    const bucketTime = Math.min(bucketMidpointMs, windowStartMs + TIMELINE_WINDOW_MS);
    if (bucketTime > windowStartMs)
      buckets.set(bucketTime, [...(buckets.get(bucketTime) ?? []), getEventIcon(event)]);
  }
  return [...buckets].map(([time, icons]) => {
    const icon = ICONS_BY_SEVERITY.find((candidate) => icons.includes(candidate)) ?? icons[0]!;
    return { time, icon, count: icons.length };
  });
}

/**
 * A timeline of recent events. It is hidden from screen readers, because the list below has the
 * same content.
 */
function Timeline({ view }: { readonly view: OverviewView }) {
  const windowEndMs = memberClock.value;
  const windowStartMs = windowEndMs - TIMELINE_WINDOW_MS;
  const toX = (time: number) => `${((time - windowStartMs) / TIMELINE_WINDOW_MS) * 100}%`;
  const tickTimes = Array.from(
    { length: 3 },
    (_, i) => Math.ceil(windowStartMs / 300_000 + i) * 300_000,
  );
  return (
    <svg class="timeline" aria-hidden="true">
      <line x1="0" x2="100%" y1="26" y2="26" />
      {tickTimes.map((time) => (
        <g key={time}>
          <line x1={toX(time)} x2={toX(time)} y1="26" y2="31" />
          <text x={toX(time)} y="44">
            {formatTimeOfDay(time).slice(0, 5)}
          </text>
        </g>
      ))}
      {toTimelineMarkers(view.events, windowStartMs).map(({ time, icon, count }) => (
        <svg key={time} x={toX(time)} y="4" class="marker" aria-hidden="true">
          <g transform="translate(-8)">
            <Icon name={icon} />
          </g>
          {count > 1 && (
            <text x="15" y="12">
              {count}
            </text>
          )}
        </svg>
      ))}
    </svg>
  );
}

function GettingStarted({ view }: { readonly view: OverviewView }) {
  const register = formatCommand(['register', 'hello'], { port: '8000' });
  return (
    <section class="start">
      <h1>{describeNoServices(view.frame)}</h1>
      <p>To register one, run this in a terminal on this machine:</p>
      <Command text={`npx --no ${register} -- python3 -m http.server 8000 --bind 127.0.0.1`} />
      <p>It will appear on this page within a second.</p>
      <p class="faint">
        From code, in Node.js: <code>await connect().register('hello', server)</code>. In any other
        language, use a single gRPC call or a single <code>PUT</code> over HTTP.
      </p>
      <p class="faint">{view.failureTolerance}</p>
    </section>
  );
}
