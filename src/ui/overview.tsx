/** The Overview page: current problems and when they began, call statistics, and recent changes. */
import { signal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';
import type { Counts, Happening, NowView, Problem } from '../model/ui-views.js';
import { memberClock, timeOfDay } from './clock.js';
import { Command } from './commands.js';
import { Happenings, signOf } from './event-list.js';
import { refusal, see } from './feed.js';
import { CallNumbers, countsOf } from './health.js';
import { counted, whole } from './numbers.js';
import { hrefOf, hrefTo, place } from './router.js';
import { Sign, type SignName } from './status-icons.js';
import { Since } from './times.js';

const SPAN_MS = 15 * 60_000;

/** The number of problems while the Overview page is shown, for the tab title and favicon. */
export const problemsSeen = signal(0);

export function NowPage() {
  const { view } = see('overview', {});
  const problems = view?.problemsInAll ?? 0;
  useLayoutEffect(() => {
    problemsSeen.value = problems;
    return () => {
      problemsSeen.value = 0;
    };
  }, [problems]);
  if (view === undefined) return <Loading />;
  if (view.services === 0) return <NobodyYet view={view} />;
  return (
    <>
      <h1 class="aloud">Overview</h1>
      {view.problems.length === 0 ? <AllWell view={view} /> : <Problems view={view} />}
      <div class="two">
        <section class="card">
          <h2>Instances</h2>
          <Proportions counts={view.counts} />
        </section>
        <section class="card">
          <h2>Calls</h2>
          <CallNumbers calls={view.calls} silent={view.callsSilent} />
        </section>
      </div>
      <section>
        <div class="head">
          <h2>Changes in the last 15 minutes</h2>
          <a href={hrefOf('events')}>
            All events
            <Sign name="next" />
          </a>
        </div>
        <Timeline view={view} />
        {view.happenings.length === 0 ? (
          <p class="faint">No registrations, departures or operator actions.</p>
        ) : (
          <Happenings list={view.happenings} subject="overview" />
        )}
        {view.unseen !== '' && <p class="faint">{view.unseen}</p>}
      </section>
    </>
  );
}

/**
 * The loading placeholder. It reserves space, so that the layout does not shift when the content
 * arrives.
 */
export function Loading() {
  const { page, names } = place.value;
  // The error itself is shown in a banner above.
  if (refusal.value !== undefined) return <h1 class="refused-place">{names.at(-1) ?? page}</h1>;
  return <div class="loading" role="status" aria-label="Loading" />;
}

function AllWell({ view }: { readonly view: NowView }) {
  const { services, survival } = view;
  return (
    <section class="verdict well">
      <Sign name="well" />
      <div>
        <h2>
          {services === 1
            ? 'The only service is healthy.'
            : `All ${whole(services)} services are healthy.`}
        </h2>
        <p>{survival}</p>
      </div>
    </section>
  );
}

const isOfMembers = ({ cause }: Problem): boolean => cause.startsWith('cluster');

function Problems({ view }: { readonly view: NowView }) {
  return (
    <section class="problems" aria-label={counted(view.problems.length, 'problem')}>
      {view.problems.map((problem) => (
        <ProblemLine key={`${problem.word} ${problem.text.split(' ')[0]}`} problem={problem} />
      ))}
      {view.problemsInAll > view.problems.length && (
        <p>
          <a href={hrefOf('services', [], { problems: 'true' })}>Show all {whole(view.problemsInAll)}</a>
        </p>
      )}
      {view.survival !== '' && !view.problems.some(isOfMembers) && (
        <p class="faint">The Rollcall cluster itself is healthy. {view.survival}</p>
      )}
    </section>
  );
}

function ProblemLine({ problem }: { readonly problem: Problem }) {
  const { level, word, text, since, cause, causeText } = problem;
  return (
    <a class={`problem ${level}`} href={hrefTo(cause)}>
      <Sign name={level} />
      <div>
        <h2>
          <bdi>{text}</bdi>
        </h2>
        <p>
          <span class="word">{word}</span> {since > 0 && <Since at={since} />}
        </p>
      </div>
      <span class="way">
        {causeText}
        <Sign name="next" />
      </span>
    </a>
  );
}

function Proportions({ counts }: { readonly counts: Counts }) {
  const shown = countsOf(counts);
  return (
    <>
      <dl class="numbers">
        {shown.map(([key, count, word, sign]) => (
          <div key={key} class={`state ${key}`}>
            <dt>
              <Sign name={sign} />
              {word}
            </dt>
            <dd>
              {key === 'up' ? (
                whole(count)
              ) : (
                <a href={hrefOf('services', [], { problems: 'true' })}>{whole(count)}</a>
              )}
            </dd>
          </div>
        ))}
      </dl>
      <div class="proportions" aria-hidden="true">
        {shown.map(([key, count]) => (
          <i key={key} class={key} style={{ flexGrow: count }} />
        ))}
      </div>
    </>
  );
}

/**
 * The time span of one timeline bucket, wide enough for a marker and its count. Narrow screens need
 * a longer one.
 */
const PIECE_MS = 45_000;
const PIECE_MS_NARROW = 150_000;
const isNarrow = matchMedia('(max-width: 640px)');
const GRAVEST: readonly SignName[] = [
  'broken',
  'gone',
  'risk',
  'suspect',
  'down',
  'draining',
  'act',
];

/**
 * Groups nearby events into one marker with the icon of the most severe, because overlapping icons
 * are unreadable.
 */
function marksOf(happenings: readonly Happening[], start: number) {
  const pieceMs = isNarrow.matches ? PIECE_MS_NARROW : PIECE_MS;
  const pieces = new Map<number, SignName[]>();
  for (const { time, kind } of happenings) {
    const middle = (Math.floor(time / pieceMs) + 0.5) * pieceMs;
    const piece = Math.min(middle, start + SPAN_MS);
    if (piece > start) pieces.set(piece, [...(pieces.get(piece) ?? []), signOf(kind)]);
  }
  return [...pieces].map(([time, signs]) => {
    const sign = GRAVEST.find((one) => signs.includes(one)) ?? signs[0]!;
    return { time, sign, count: signs.length };
  });
}

/**
 * A timeline of recent events. It is hidden from screen readers, because the list below has the
 * same content.
 */
function Timeline({ view }: { readonly view: NowView }) {
  const end = memberClock.value;
  const start = end - SPAN_MS;
  const at = (time: number) => `${((time - start) / SPAN_MS) * 100}%`;
  const minutes = Array.from({ length: 3 }, (_, i) => Math.ceil(start / 300_000 + i) * 300_000);
  return (
    <svg class="timeline" aria-hidden="true">
      <line x1="0" x2="100%" y1="26" y2="26" />
      {minutes.map((time) => (
        <g key={time}>
          <line x1={at(time)} x2={at(time)} y1="26" y2="31" />
          <text x={at(time)} y="44">
            {timeOfDay(time).slice(0, 5)}
          </text>
        </g>
      ))}
      {marksOf(view.happenings, start).map(({ time, sign, count }) => (
        <svg key={time} x={at(time)} y="4" class="mark" aria-hidden="true">
          <g transform="translate(-8)">
            <Sign name={sign} />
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

function NobodyYet({ view }: { readonly view: NowView }) {
  return (
    <section class="start">
      <h1>No services are registered.</h1>
      <p>To register one, run this in a terminal on this machine:</p>
      <Command text="npx --no rollcall register hello --port 8000 -- python3 -m http.server 8000" />
      <p>It will appear on this page within a second.</p>
      <p class="faint">
        From code, in Node.js: <code>await connect().register('hello', server)</code>. In any other
        language, use a single gRPC call or a single <code>PUT</code> over HTTP.
      </p>
      <p class="faint">{view.survival}</p>
    </section>
  );
}
