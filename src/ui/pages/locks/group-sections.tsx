/** The sections of a group's page: the counts of its keys, a list of them, and who owns which. */
import { describeUnservedKeys, KEY_STATE_HINTS } from '../../../common/format/queues.js';
import { KEY_PROBLEMS_MAX } from '../../../common/model/limits.js';
import { lastPathSegment } from '../../../common/model/path.js';
import type { KeyCounts, KeyStatus } from '../../../common/model/queues.js';
import type {
  ContenderRow,
  KeySample,
  QueueDetails,
} from '../../../common/model/ui-queue-views.js';
import { formatCommand } from '../../components/cli-command.js';
import { Filter, Pager } from '../../components/list-filter.js';
import { Icon } from '../../components/status-icons.js';
import { Age, Since } from '../../components/time-display.js';
import { frame, type Listing } from '../../data/view-feed.js';
import { formatCount, formatInteger } from '../../format/number-format.js';
import { currentRoute } from '../../router.js';
import {
  ClientName,
  getKeyIcon,
  HostLink,
  KEY_STATE_NAMES,
  KeyBar,
  type QueueSummary,
  toQueueHref,
} from './queue-display.js';

/** A key that got its owner this recently is highlighted, so that a handover can be followed. */
const MOVED_MS = 5_000;

interface GroupProps extends Listing<QueueDetails> {
  readonly queue: QueueSummary;
}

export function GroupSections(props: GroupProps) {
  const { view, queue } = props;
  const counts = queue.keyCounts!;
  return (
    <>
      {counts.unserved > 0 && <UnservedNotice queue={queue} />}
      <KeyNumbers counts={counts} />
      <div class="filters">
        <Filter label="Find a key" />
      </div>
      <KeyList {...props} />
      <section>
        <h2>Participants and their keys</h2>
        <Assignment view={view} path={queue.path} />
        <Pager position={view.contenders} />
      </section>
    </>
  );
}

function UnservedNotice({ queue }: { readonly queue: QueueSummary }) {
  const counts = queue.keyCounts!;
  const text = describeUnservedKeys(counts);
  return (
    <div class="issue broken">
      <Icon name="broken" />
      <div>
        <h2>{text[0]!.toUpperCase() + text.slice(1)}</h2>
        <p>
          <span class="label">UNSERVED</span> <Since at={counts.since} />
        </p>
        {queue.holderCount === 0 && (
          <p>
            No worker is left. Start one or, if the group is no longer needed, run{' '}
            <code>{formatCommand(['tree', 'remove', queue.path, '--recursive'])}</code>.
          </p>
        )}
      </div>
    </div>
  );
}

function KeyNumbers({ counts }: { readonly counts: KeyCounts }) {
  const { total, stuck, failing, unowned, isLowerBound } = counts;
  const numbers = { Stuck: stuck, Failing: failing, 'No owner': unowned };
  return (
    <section class="card" aria-label="Keys by state">
      <dl class="numbers key-numbers">
        <div>
          <dt>Running</dt>
          <dd>{formatInteger(total - stuck - failing - unowned)}</dd>
        </div>
        {Object.entries(numbers).map(([name, count]) => (
          <div key={name} class={count > 0 ? 'bad' : 'faint'}>
            <dt>{name}</dt>
            <dd>{formatInteger(count)}</dd>
          </div>
        ))}
      </dl>
      {isLowerBound && (
        <p class="faint">
          Only {KEY_PROBLEMS_MAX} stuck and {KEY_PROBLEMS_MAX} failing keys are recorded for each
          participant, so fewer keys may be running.
        </p>
      )}
      <KeyBar counts={counts} />
    </section>
  );
}

/** The keys that the user has asked for, or else those without a running owner. */
function KeyList({ view, queue, isPrevious }: GroupProps) {
  const { find = '', owner = '' } = currentRoute.value.query;
  const { rows, matching } = view.keys;
  const isFiltered = find !== '' || owner !== '';
  // Keys that are only moving would make the list come and go, and the page jump.
  const { stuck, failing, unserved } = queue.keyCounts!;
  if (!isFiltered && stuck + failing + unserved === 0) return null;
  const states = new Set(rows.map(({ state }) => state));
  return (
    <section class={isPrevious ? 'outdated' : ''} aria-label="Keys">
      <div class="head">
        <h2>
          {formatCount(matching, 'key')}
          {owner !== '' && <bdi> of {owner}</bdi>}
          {find !== '' && <bdi> with “{find}”</bdi>}
          {!isFiltered && ' without a running owner'}
        </h2>
        {isFiltered && <a href={toQueueHref(queue.path)}>Clear</a>}
      </div>
      {rows.length > 0 && <KeyTable rows={rows} />}
      <Pager position={view.keys} param="keysFrom" />
      {Object.entries(KEY_STATE_HINTS).map(
        ([state, hint]) =>
          states.has(state as KeyStatus['state']) && (
            <p key={state} class="health-note key-hint">
              <b>{KEY_STATE_NAMES[state as KeyStatus['state']]}:</b> {hint}
            </p>
          ),
      )}
    </section>
  );
}

function KeyTable({ rows }: { readonly rows: readonly KeyStatus[] }) {
  return (
    <table class="key-table">
      <thead>
        <tr>
          <th>Key</th>
          <th>State</th>
          <th>Owner</th>
          <th class="number">For</th>
          <th class="number wide">Fencing token</th>
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr key={row.key}>
            <th scope="row" class="code">
              <bdi>{row.key}</bdi>
            </th>
            <td>
              <Icon name={getKeyIcon(row)} />
              {KEY_STATE_NAMES[row.state]}
              <p class="split-note">
                <bdi>{row.error}</bdi>
              </p>
            </td>
            <td>
              <bdi>{row.host || row.owner}</bdi>
              {row.host !== '' && <p class="health-note wide">{row.owner}</p>}
            </td>
            <td class="number">
              <Age of={row.since} key={row.since} />
            </td>
            <td class="number wide faint">{row.fencingToken || ''}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** The picture of the assignment: for each participant, a bar for its load, and its keys. */
function Assignment({ view, path }: { readonly view: QueueDetails; readonly path: string }) {
  const { contenders, unowned } = view;
  const mostKeys = Math.max(unowned.count, ...contenders.rows.map(({ keyCount }) => keyCount));
  return (
    <ul class="assignment">
      {contenders.rows.map((row) => (
        <Participant key={row.node} row={row} path={path} mostKeys={mostKeys} />
      ))}
      {unowned.count > 0 && (
        <li class="ownerless">
          <div>
            <h3>No owner</h3>
          </div>
          <Load
            counts={{ stuck: 0, failing: 0, unowned: unowned.count }}
            mostKeys={mostKeys}
            total={unowned.count}
          />
          <Keys sample={unowned} />
        </li>
      )}
    </ul>
  );
}

interface ParticipantProps {
  readonly row: ContenderRow;
  readonly path: string;
  readonly mostKeys: number;
}

function Participant({ row, path, mostKeys }: ParticipantProps) {
  const { host, node, since, keyCount, stuckKeys, failingKeys, sample } = row;
  const failing = failingKeys.filter(({ key }) => !stuckKeys.includes(key)).length;
  const counts = { stuck: stuckKeys.length, failing, unowned: 0 };
  return (
    <li>
      <div>
        <h3>
          <HostLink host={host} />{' '}
          <span class="since">
            joined <Age of={since} key={since} /> ago
          </span>
        </h3>
        <div class="health-note">
          <ClientName contender={row} />
        </div>
      </div>
      <Load counts={counts} total={keyCount} mostKeys={mostKeys} />
      <Keys sample={sample!} moreHref={toQueueHref(path, { owner: lastPathSegment(node) })} />
    </li>
  );
}

interface LoadProps {
  readonly counts: Pick<KeyCounts, 'stuck' | 'failing' | 'unowned'>;
  readonly total: number;
  /** The number of keys that fills the bar. */
  readonly mostKeys: number;
}

function Load({ counts, total, mostKeys }: LoadProps) {
  return (
    <div class="load">
      {formatCount(total, 'key')}
      <div style={{ width: `${(100 * total) / Math.max(1, mostKeys)}%` }}>
        <KeyBar counts={{ ...counts, total }} />
      </div>
    </div>
  );
}

function Keys({ sample, moreHref }: { readonly sample: KeySample; readonly moreHref?: string }) {
  const { keys, count } = sample;
  const text = (currentRoute.value.query.find ?? '').trim().toLowerCase();
  const more = `and ${formatInteger(count - keys.length)} more`;
  const toClass = ({ key, state, since }: KeySample['keys'][number]) => {
    const isMoved = state === 'owned' && (frame.peek()?.time ?? 0) - since < MOVED_MS;
    const isOther = !key.toLowerCase().includes(text);
    return `code ${state} ${isMoved ? 'moved' : ''} ${text === '' ? '' : isOther ? 'other' : 'match'}`;
  };
  return (
    <ul class="keys">
      {keys.map((it) => (
        <li key={it.key} class={toClass(it)} title={`${it.key}: ${KEY_STATE_NAMES[it.state]}`}>
          {(it.state === 'stuck' || it.state === 'failing') && (
            <>
              <Icon name={it.state === 'stuck' ? 'risk' : 'broken'} />
              <span class="visually-hidden">{it.state}: </span>
            </>
          )}
          <bdi>{it.key}</bdi>
        </li>
      ))}
      {count > keys.length && (
        <li class="more">{moreHref === undefined ? more : <a href={moreHref}>{more}</a>}</li>
      )}
    </ul>
  );
}
