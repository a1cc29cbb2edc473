/** The table of a service's instances, with expandable rows and per-instance actions. */

import { signal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import { describeLatency } from '../format/units.js';
import type { GoneRow, InstanceRow, ServiceRow, ServiceView } from '../model/ui-views.js';
import { askDrain, askTakeOff, undrain } from './actions.js';
import { Command, command } from './commands.js';
import { Act } from './confirm-dialog.js';
import { CopyButton } from './copy.js';
import type { Listing } from './feed.js';
import { isHealthyRow } from './health.js';
import { share, whole } from './numbers.js';
import { personOf } from './people.js';
import { hrefOf, place, refine } from './router.js';
import { type SteadyRow, useSteady } from './stable-list.js';
import { Sign, type SignName } from './status-icons.js';
import { Age, Moment } from './times.js';

/** The IDs of the instances selected to be drained together. */
export const marked = signal<ReadonlySet<string>>(new Set());

const SIGNS: Readonly<Record<InstanceRow['state'], SignName>> = {
  UP: 'up',
  STARTING: 'starting',
  DRAINING: 'draining',
  DOWN: 'down',
};

export function Instances({ view, isEarlier }: Listing<ServiceView>) {
  const box = useRef<HTMLTableElement>(null);
  const { find, state, group = '' } = place.value.query;
  const subject = `${view.service.name} ${find} ${state}`;
  const { rows, news } = useSteady(box, view.instances, ({ id }) => id, subject);
  const gone = view.gone.filter(({ isBack }) => !isBack);
  const isFiltered = view.matching < view.service.instances;
  if (rows.length === 0 && isFiltered) return <NoneMatches service={view.service} />;
  if (rows.length === 0 && gone.length === 0) return null;
  const groups = group === '' ? new Map([['', rows]]) : grouped(rows, group as Grouping);
  const hasCalls = view.instances.some(({ calls }) => calls !== undefined);
  return (
    <>
      {news}
      <table ref={box} class={isEarlier ? 'earlier' : ''}>
        <thead>
          <tr>
            <th>State</th>
            <th>Instance</th>
            <th class="wide">Address</th>
            <th class="wide">Zone</th>
            <th class="wide">Version</th>
            <th class="wide">Registered</th>
            {hasCalls && <th class="wide number">Failed</th>}
            {hasCalls && <th class="wide number">p99</th>}
            <th>
              <span class="aloud">Actions</span>
            </th>
          </tr>
        </thead>
        {!isFiltered && group === '' && gone.length > 0 && (
          <tbody>
            {gone.map((one) => (
              <Gone key={`${one.id} ${one.time}`} gone={one} view={view} hasCalls={hasCalls} />
            ))}
          </tbody>
        )}
        {[...groups].map(([name, members]) => (
          <tbody key={name}>
            {group !== '' && (
              <tr class="group">
                <th colSpan={9} scope="rowgroup">
                  {group === 'address' ? 'host' : group} {name || 'not set'}{' '}
                  <span class="faint">{groupText(members)}</span>
                  {view.frame.may.operate && <DrainGroup view={view} rows={members} />}
                </th>
              </tr>
            )}
            {members.map(({ row, isGone }) => (
              <Row key={row.id} row={row} isGone={isGone} view={view} hasCalls={hasCalls} />
            ))}
          </tbody>
        ))}
      </table>
    </>
  );
}

function NoneMatches({ service }: { readonly service: ServiceRow }) {
  return (
    <p class="empty">
      <b>No instance matches.</b>{' '}
      <a href={hrefOf('services', [service.name])}>Show all {whole(service.instances)}</a>
    </p>
  );
}

export function Nobody({ name }: { readonly name: string }) {
  return (
    <div class="empty">
      <p>
        <b>{name} has no instances.</b> If the service is no longer needed, delete it:
      </p>
      <Command text={command(['tree', 'rm', `/services/${name}`])} />
    </div>
  );
}

type Grouping = 'zone' | 'version' | 'address';
type Rows = readonly SteadyRow<InstanceRow>[];

function grouped(rows: Rows, by: Grouping): Map<string, Rows> {
  const names = [...new Set(rows.map(({ row }) => row[by]))].sort();
  return new Map(names.map((name) => [name, rows.filter(({ row }) => row[by] === name)]));
}

function groupText(rows: Rows): string {
  const up = rows.filter(({ row, isGone }) => isHealthyRow(row) && !isGone).length;
  return `${up} of ${rows.length} UP`;
}

/**
 * A button that drains all instances of a group, such as a host or zone that is due for
 * maintenance.
 */
function DrainGroup({ view, rows }: { readonly view: ServiceView; readonly rows: Rows }) {
  const able = rows.filter(({ row, isGone }) => !isGone && row.override === undefined);
  if (able.length < 2) return null;
  const instances = able.map(({ row }) => row);
  return <Act go={() => askDrain(view.service, instances)}>Drain these {able.length}</Act>;
}

/** The props shared by all rows of the table. */
interface InTable {
  readonly view: ServiceView;
  readonly hasCalls: boolean;
}

function Gone({ gone, view, hasCalls }: InTable & { readonly gone: GoneRow }) {
  const { id, address, port, time, reason } = gone;
  return (
    <tr class="gone">
      <td>
        <Sign name="gone" />
        gone
      </td>
      <th scope="row">
        <bdi>{id}</bdi>
      </th>
      <td class="wide code">{`${address}:${port}`}</td>
      <td colSpan={hasCalls ? 5 : 3} class="wide">
        {reason} <Moment at={time} />
      </td>
      <td class="does">
        <a href={hrefOf('services', [view.service.name], { tab: 'left' })}>
          Why<span class="aloud"> did {id} leave</span>
          <Sign name="next" />
        </a>
      </td>
    </tr>
  );
}

function Row({ row, isGone, view, hasCalls }: InTable & SteadyRow<InstanceRow>) {
  const { id, state, isSuspect, address, port, zone, version, joined, calls } = row;
  const isOpen = place.value.query.open === id;
  return (
    <>
      <tr class={isGone ? 'gone' : `is-${state}`}>
        <td>
          <Sign name={isGone ? 'gone' : isSuspect ? 'suspect' : SIGNS[state]} />
          {isGone ? 'gone' : isSuspect ? 'SUSPECT' : state}
        </td>
        <th scope="row">
          <button
            type="button"
            class="open"
            aria-expanded={isOpen}
            onClick={() => refine({ open: isOpen ? '' : id })}
          >
            <bdi>{id}</bdi>
            <Sign name="next" />
          </button>
          {row.override && <Word override={row.override} />}
        </th>
        <td class="wide code">{`${address}:${port}`}</td>
        <td class="wide">{zone}</td>
        <td class="wide">{version}</td>
        <td class="wide faint">
          <Age of={joined} key={joined} /> ago
        </td>
        {hasCalls && <td class="wide number">{calls && share(calls.failedShare)}</td>}
        {hasCalls && <td class="wide number">{calls && describeLatency(calls.p99Ms)}</td>}
        <td class="does">{!isGone && <Doing row={row} view={view} />}</td>
      </tr>
      {isOpen && (
        <tr class="opened">
          <td colSpan={9}>
            <Details row={row} view={view} />
          </td>
        </tr>
      )}
    </>
  );
}

/** Shows who set an instance's override, why, and until when. */
function Word({ override }: { readonly override: NonNullable<InstanceRow['override']> }) {
  const { action, who, why, until } = override;
  return (
    <p class="word-of">
      {action === 'drain' ? 'drained' : 'blocked'} by {personOf(who)}
      {why && <>: “{why}”</>}
      {until > 0 && (
        <>
          , until <Moment at={until} key={until} />
        </>
      )}
    </p>
  );
}

function Doing({ row, view }: { readonly row: InstanceRow; readonly view: ServiceView }) {
  const { id, override } = row;
  const { service, frame } = view;
  if (!frame.may.operate) return null;
  if (override !== undefined) {
    return (
      <Act go={() => void undrain(service.name, [id])}>
        Undrain<span class="aloud"> {id}</span>
      </Act>
    );
  }
  return (
    <Act go={() => askDrain(service, [row])}>
      Drain<span class="aloud"> {id}</span>
    </Act>
  );
}

function Details({ row, view }: { readonly row: InstanceRow; readonly view: ServiceView }) {
  const { id, address, port, url, zone, version, weight, tags, joined, session } = row;
  const { service, frame } = view;
  const otherTags = Object.entries(tags).filter(([name]) => name !== 'version');
  const toggle = () => {
    const next = new Set(marked.value);
    if (!next.delete(id)) next.add(id);
    marked.value = next;
  };
  return (
    <div class="details">
      <dl class="facts">
        <Fact name="Address" text={`${address}:${port}`} canCopy />
        <Fact name="URL" text={url} canCopy />
        <Fact name="Zone" text={zone} />
        <Fact name="Version" text={version} />
        <Fact name="Weight" text={String(weight)} />
        <div>
          <dt>Registered</dt>
          <dd>
            <Moment at={joined} key={joined} />
          </dd>
        </div>
        <Fact
          name="Session"
          text={session === 0 ? 'none (static registration)' : `0x${session.toString(16)}`}
        />
        {otherTags.map(([name, text]) => (
          <Fact key={name} name={name} text={text} />
        ))}
      </dl>
      {frame.may.operate && (
        <p class="buttons">
          <label class="switch">
            <input type="checkbox" checked={marked.value.has(id)} onChange={toggle} />
            Select for bulk drain
          </label>
          <Act go={() => askTakeOff(service, row)}>Deregister</Act>
        </p>
      )}
    </div>
  );
}

interface Said {
  readonly name: string;
  readonly text: string;
  readonly canCopy?: boolean;
}

function Fact({ name, text, canCopy = false }: Said) {
  if (text === '') return null;
  return (
    <div>
      <dt>
        <bdi>{name}</bdi>
      </dt>
      <dd class="code">
        <bdi>{text}</bdi>
        {canCopy && <CopyButton text={text} what={name} />}
      </dd>
    </div>
  );
}
