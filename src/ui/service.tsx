/** The page of one service: its instances, recent departures, callers and settings. */
import type { GoneRow, InstanceRow, ServiceView } from '../model/ui-views.js';
import { askDrain } from './actions.js';
import { Command, command } from './commands.js';
import { Act } from './confirm-dialog.js';
import { CopyButton } from './copy.js';
import { type Listing, see } from './feed.js';
import { Filter, Pick } from './filter.js';
import { CallNumbers, healthText, levelOf } from './health.js';
import { Instances, marked, Nobody } from './instances.js';
import { counted, whole } from './numbers.js';
import { Loading } from './overview.js';
import { personOf } from './people.js';
import { hrefOf, place } from './router.js';
import { Sign } from './status-icons.js';
import { Age, Moment, Since } from './times.js';

export function ServicePage({ name }: { readonly name: string }) {
  const { find, state, tag, zone, from, tab = '' } = place.value.query;
  const { view, isEarlier } = see('service', { name, find, state, tag, zone, from }, name);
  if (view === undefined) return <Loading />;
  const { service, gone, callers } = view;
  const level = levelOf(service);
  const tabs: readonly (readonly [string, string])[] = [
    ['', `Instances ${whole(service.instances)}`],
    ['left', `Recent departures ${whole(gone.length)}`],
    ...(callers === undefined ? [] : [['callers', `Callers ${whole(callers.length)}`] as const]),
    ['settings', 'Settings'],
  ];
  return (
    <>
      <p class="crumbs">
        <a href={hrefOf('services')}>Services</a>
      </p>
      <div class={`head service ${level}`}>
        <h1>
          <Sign name={level} />
          <bdi>{name}</bdi>
        </h1>
        <p>
          {healthText(service)} {service.since > 0 && <Since at={service.since} />}
        </p>
        {view.rollout && (
          <p>
            Rollout: {view.rollout.text}, <Since at={view.rollout.since} />
          </p>
        )}
        {view.rollout?.details.map((line) => (
          <p key={line} class="faint">
            {line}
          </p>
        ))}
      </div>
      {(service.calls || view.callsSilent.length > 0) && (
        <section class="card">
          <h2 class="aloud">Calls</h2>
          <CallNumbers calls={service.calls} silent={view.callsSilent} />
        </section>
      )}
      <nav class="parts" aria-label={`Sections of ${name}`}>
        {tabs.map(([value, text]) => (
          <a
            key={value}
            href={hrefOf('services', [name], { tab: value })}
            aria-current={tab === value ? 'page' : undefined}
          >
            {text}
          </a>
        ))}
      </nav>
      {view.unseen !== '' && <p class="faint">{view.unseen}</p>}
      {tab === '' && <InstancesPart view={view} isEarlier={isEarlier} />}
      {tab === 'left' && <Left view={view} />}
      {tab === 'callers' && callers && <Callers view={view} />}
      {tab === 'settings' && <Settings view={view} />}
    </>
  );
}

const STATES = [
  ['', 'any'],
  ...(['UP', 'STARTING', 'DRAINING', 'DOWN', 'SUSPECT'] as const).map(
    (word) => [word, word] as const,
  ),
] as const;

const GROUPS = [
  ['', 'none'],
  ['zone', 'zone'],
  ['version', 'version'],
  ['address', 'host'],
] as const;

const COPIES: readonly (readonly [string, (row: InstanceRow) => string])[] = [
  ['names', ({ id }) => id],
  ['URLs', ({ url }) => url],
];

function InstancesPart({ view, isEarlier }: Listing<ServiceView>) {
  const { instances, matching, service, frame } = view;
  return (
    <>
      <div class="filters">
        <Filter label="Filter by name, address or tag" />
        <Pick label="State" name="state" options={STATES} />
        <Pick label="Group by" name="group" options={GROUPS} />
        <span class="right">
          {COPIES.map(([what, textOf]) => (
            <CopyButton
              key={what}
              text={() => instances.map(textOf).join('\n')}
              what={`of these instances`}
              label={`Copy ${what}`}
            />
          ))}
        </span>
      </div>
      {service.instances === 0 && <Nobody name={service.name} />}
      {frame.may.operate && <Marked view={view} />}
      <Instances view={view} isEarlier={isEarlier} />
      {matching > instances.length && (
        <p class="pages">
          {whole(instances.length)} of {whole(matching)} shown. Narrow the filter, or run{' '}
          <code>{command(['instances', service.name])}</code> to list all.
        </p>
      )}
    </>
  );
}

function Marked({ view }: { readonly view: ServiceView }) {
  const chosen = view.instances.filter(({ id }) => marked.value.has(id));
  if (chosen.length === 0) return null;
  return (
    <p class="chosen">
      {counted(chosen.length, 'instance')} selected
      <Act go={() => askDrain(view.service, chosen)}>Drain {chosen.length}</Act>
      <button
        type="button"
        class="quiet"
        onClick={() => {
          marked.value = new Set();
        }}
      >
        Clear selection
      </button>
    </p>
  );
}

function Left({ view }: { readonly view: ServiceView }) {
  const { gone, service } = view;
  const { name, instances, expected } = service;
  if (gone.length === 0) {
    return (
      <div class="empty">
        <p>
          <b>No instance has left {name} in the last 15 minutes.</b>
        </p>
        {expected > instances && (
          <>
            <p>
              {counted(instances, 'instance')} {instances === 1 ? 'is' : 'are'} registered, but{' '}
              {whole(expected)} are expected to be UP. If {whole(instances)} is enough, change the expected count:
            </p>
            <Command text={command(['services', 'set', name], { expect: String(instances) })} />
          </>
        )}
        <p>To see earlier departures and their reasons:</p>
        <Command text={command(['why', name])} />
      </div>
    );
  }
  return (
    <ul class="left">
      {together(gone).map((rows) => (
        <Departed key={`${rows[0]!.id} ${rows[0]!.time}`} rows={rows} />
      ))}
    </ul>
  );
}

/**
 * Groups the instances that left at the same time for the same reason, so that they are shown as
 * one event.
 */
function together(gone: readonly GoneRow[]): readonly (readonly GoneRow[])[] {
  const groups = Map.groupBy(gone, ({ time, reason, who, isBack }) =>
    [time, reason, who, isBack].join(' '),
  );
  return [...groups.values()];
}

function Departed({ rows }: { readonly rows: readonly GoneRow[] }) {
  const [{ time, reason, text, who, isBack }] = rows as readonly [GoneRow];
  return (
    <li>
      <Sign name={isBack ? 'up' : 'gone'} />
      <div>
        {rows.map(({ id, address, port }) => (
          <h3 key={id}>
            <bdi>{id}</bdi> <span class="faint">{`${address}:${port}`}</span>
          </h3>
        ))}
        <p>
          {isBack && <b>{rows.length === 1 ? 'It has registered again.' : 'They have registered again.'}</b>} {text}
        </p>
        <p class="faint">
          {reason}, <Moment at={time} /> (<Age of={time} /> ago)
          {who && <> by {personOf(who)}</>}
        </p>
      </div>
    </li>
  );
}

function Callers({ view }: { readonly view: ServiceView }) {
  const { silent, service, callers } = view;
  return (
    <>
      {silent.length > 0 && (
        <p class="refused">
          <Sign name="risk" />
          {silent.join(', ')} did not respond: there may be more callers.
        </p>
      )}
      {callers.length === 0 ? (
        <p class="empty">
          <b>No client is watching {service.name}.</b> Clients that use HTTP, DNS or a proxy are
          not listed here.
        </p>
      ) : (
        <table>
          <thead>
            <tr>
              <th>Caller</th>
              <th>Address</th>
              <th class="wide">Instance list</th>
            </tr>
          </thead>
          <tbody>
            {callers.map(({ name, address, isBehind }) => (
              <tr key={`${name} ${address}`}>
                <th scope="row">
                  <bdi>{name || 'unnamed'}</bdi>
                </th>
                <td class="code">{address}</td>
                <td class="wide faint">{isBehind ? 'lagging (slow client)' : 'current'}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </>
  );
}

function Settings({ view }: { readonly view: ServiceView }) {
  const { settings, service } = view;
  const isSet = settings !== '' && settings !== '{}';
  return (
    <>
      {isSet ? (
        <pre class="value">{settings}</pre>
      ) : (
        <p class="empty">
          <b>{service.name} has no settings of its own.</b> Its callers use the load balancing configured in their
          code.
        </p>
      )}
      <p class="faint">To change the settings, use the CLI:</p>
      <Command text={command(['services', 'set', service.name], { expect: '3' })} />
    </>
  );
}
