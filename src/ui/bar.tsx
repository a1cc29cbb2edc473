/**
 * The top bar: the cluster name, navigation tabs, search box, connection status and settings menu.
 */

import { useLayoutEffect, useRef } from 'preact/hooks';
import { ask } from './api-client.js';
import { localZone, setZone, timeOfDay, type Zone, zone } from './clock.js';
import { frame, heardLast, isLive, refusal, tryNow } from './feed.js';
import type { Choosing } from './fields.js';
import { recall, remember } from './local-storage.js';
import { personOf } from './people.js';
import { go, hrefOf, type Page, place, refine } from './router.js';
import { storeSessionKey } from './session-keys.js';
import { Sign } from './status-icons.js';

const TABS: readonly (readonly [Exclude<Page, 'find'>, string])[] = [
  ['overview', 'Overview'],
  ['services', 'Services'],
  ['values', 'Tree'],
  ['events', 'Events'],
  ['cluster', 'Cluster'],
];

export function Tabs({ isBelow = false }: { readonly isBelow?: boolean }) {
  const { page } = place.value;
  return (
    <nav class={isBelow ? 'tabs below' : 'tabs'} aria-label={isBelow ? 'Pages (bottom bar)' : 'Pages'}>
      {TABS.map(([name, text]) => (
        <a key={name} href={hrefOf(name)} aria-current={page === name ? 'page' : undefined}>
          {isBelow && <Sign name={name} />}
          {text}
        </a>
      ))}
    </nav>
  );
}

export function Bar() {
  const { cluster = '', namespace = '' } = frame.value ?? {};
  return (
    <header class="bar">
      <a class="where" href={hrefOf('overview')}>
        <b>{cluster || 'Rollcall'}</b>
        {namespace !== '' && (
          <span class={namespace === 'default' ? 'wide' : ''}> {namespace}</span>
        )}
      </a>
      <Tabs />
      <Search />
      <Liveness />
      <Menu />
    </header>
  );
}

function Search() {
  const field = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    const focus = (event: KeyboardEvent) => {
      const isTyping =
        event.target instanceof Element && event.target.matches('input, textarea, select');
      if (event.key !== '/' || isTyping || event.ctrlKey || event.metaKey) return;
      event.preventDefault();
      field.current!.select();
    };
    addEventListener('keydown', focus);
    return () => removeEventListener('keydown', focus);
  }, []);
  const { page, query } = place.value;
  const find = (text: string) => {
    if (page === 'find') refine({ text });
    else if (text !== '') go(hrefOf('find', [], { text }));
  };
  return (
    <search class="search">
      <Sign name="find" />
      <input
        ref={field}
        type="search"
        aria-label="Search services, instances, hosts and nodes by name"
        placeholder="Search by name or host"
        value={page === 'find' ? (query.text ?? '') : ''}
        onInput={({ currentTarget }) => find(currentTarget.value)}
      />
      <span class="key" aria-hidden="true">
        /
      </span>
    </search>
  );
}

function Liveness() {
  const { member = '', leaderlessSince = 0 } = frame.value ?? {};
  if (refusal.value === undefined && isLive.value && leaderlessSince === 0) {
    return (
      <p
        class="live"
        title={`Time of the last message from ${member}. Changes appear immediately`}
      >
        <i />
        Live{' '}
        <span class="detail">
          {timeOfDay(heardLast.value)}, via {member}
        </span>
      </p>
    );
  }
  if (refusal.value !== undefined) return null;
  if (heardLast.value === 0) return <p class="live asking">Connecting …</p>;
  return (
    <p class="live not">
      <i />
      {isLive.value ? 'No leader' : 'Not live'}
    </p>
  );
}

const SCHEMES = [
  ['', 'System'],
  ['light', 'Light'],
  ['dark', 'Dark'],
] as const;

function setScheme(scheme: string): void {
  document.documentElement.dataset.scheme = scheme;
  remember('scheme', scheme);
}
setScheme(recall('scheme') ?? '');

function Menu() {
  const box = useRef<HTMLDetailsElement>(null);
  useLayoutEffect(() => {
    const close = ({ target }: Event) => {
      if (!box.current!.contains(target as Node)) box.current!.open = false;
    };
    addEventListener('pointerdown', close);
    return () => removeEventListener('pointerdown', close);
  }, []);
  const { who = '', may } = frame.value ?? {};
  const signOut = async () => {
    // Clear the session key even if the member is unreachable, since the session is unusable
    // without it.
    await ask('session', { method: 'DELETE' }).finally(() => storeSessionKey(''));
    tryNow();
  };
  return (
    <details
      class="menu"
      ref={box}
      onKeyDown={({ key }) => {
        if (key !== 'Escape') return;
        box.current!.open = false;
        box.current!.querySelector('summary')!.focus();
      }}
    >
      <summary aria-label="Settings">
        <Sign name="more" />
      </summary>
      <div class="card">
        {who !== '' && (
          <p>
            <b>{personOf(who)}</b>
            <br />
            <span class="faint">{may?.operate ? 'operator' : 'read-only'}</span>{' '}
            <button type="button" onClick={signOut}>
              Sign out
            </button>
          </p>
        )}
        <Choice
          label="Time zone"
          value={zone.value}
          options={[
            ['local', `Local, ${localZone}`],
            ['utc', 'UTC'],
          ]}
          choose={(value) => setZone(value as Zone)}
        />
        <Choice
          label="Theme"
          value={document.documentElement.dataset.scheme!}
          options={SCHEMES}
          choose={setScheme}
        />
      </div>
    </details>
  );
}

function Choice({ label, value, options, choose }: Choosing) {
  return (
    <fieldset>
      <legend>{label}</legend>
      {options.map(([option, text]) => (
        <label key={option}>
          <input
            type="radio"
            name={label}
            defaultChecked={option === value}
            onChange={() => choose(option)}
          />
          {text}
        </label>
      ))}
    </fieldset>
  );
}
