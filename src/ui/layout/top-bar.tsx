/**
 * The top bar: the cluster name, navigation tabs, search box, connection status and settings menu.
 */

import { useLayoutEffect, useRef } from 'preact/hooks';
import { UI_RELAY_HEADER } from '../../common/model/ui-headers.js';
import type { SelectProps } from '../components/form-controls.js';
import { Icon } from '../components/status-icons.js';
import { formatActor } from '../data/actor-name.js';
import { loadPreference, savePreference } from '../data/local-storage.js';
import { getSessionKey, keyHeaders } from '../data/session-keys.js';
import { isSignInRequested, showsSignIn, signOut } from '../data/sign-in.js';
import { frame, isLive, lastContactTime, viewError } from '../data/view-feed.js';
import { formatTimeOfDay, localZone, setZone, type Zone, zone } from '../format/time-format.js';
import { buildHref, currentRoute, navigate, type Page, updateQuery } from '../router.js';

const TABS: readonly (readonly [Exclude<Page, 'find' | 'docs'>, string])[] = [
  ['overview', 'Overview'],
  ['services', 'Services'],
  ['hosts', 'Hosts'],
  ['locks', 'Locks'],
  ['tree', 'Tree'],
  ['events', 'Events'],
  ['cluster', 'Cluster'],
];

export function Tabs({ isBottom = false }: { readonly isBottom?: boolean }) {
  const { page } = currentRoute.value;
  return (
    <nav
      class={isBottom ? 'tabs below' : 'tabs'}
      aria-label={isBottom ? 'Pages (bottom bar)' : 'Pages'}
    >
      {TABS.map(([name, text]) => (
        <a key={name} href={buildHref(name)} aria-current={page === name ? 'page' : undefined}>
          {isBottom && <Icon name={name} />}
          {text}
        </a>
      ))}
    </nav>
  );
}

export function TopBar() {
  const { cluster = '', namespace = '' } = frame.value ?? {};
  return (
    <header class="bar">
      <a class="cluster-name" href={buildHref('overview')}>
        <b>Rollcall</b> {cluster !== 'rollcall' && cluster}
        {namespace !== '' && (
          <span class={namespace === 'default' ? 'wide' : ''}> {namespace}</span>
        )}
      </a>
      <Tabs />
      <Search />
      <ConnectionStatus />
      <Menu />
    </header>
  );
}

function Search() {
  const inputRef = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    const focusSearchOnSlash = (event: KeyboardEvent) => {
      const isTyping =
        event.target instanceof Element && event.target.matches('input, textarea, select');
      if (event.key !== '/' || isTyping || event.ctrlKey || event.metaKey) return;
      event.preventDefault();
      inputRef.current!.select();
    };
    addEventListener('keydown', focusSearchOnSlash);
    return () => removeEventListener('keydown', focusSearchOnSlash);
  }, []);
  const { page, query } = currentRoute.value;
  const search = (text: string) => {
    if (page === 'find') updateQuery({ text, list: '', from: '' });
    else if (text !== '') navigate(buildHref('find', [], { text }));
  };
  return (
    <search class="search">
      <Icon name="find" />
      <input
        ref={inputRef}
        type="search"
        aria-label="Search services, instances, hosts, locks, keys and nodes by name"
        placeholder="Search by name or host"
        value={page === 'find' ? (query.text ?? '') : ''}
        onInput={({ currentTarget }) => search(currentTarget.value)}
      />
      <span class="key" aria-hidden="true">
        /
      </span>
    </search>
  );
}

function ConnectionStatus() {
  const { member = '', leaderlessSince = 0 } = frame.value ?? {};
  if (viewError.value === undefined && isLive.value && leaderlessSince === 0) {
    return (
      <p class="live" title={`Time of the last message from ${member}. Changes appear immediately`}>
        <i />
        Live{' '}
        <span class="detail">
          {formatTimeOfDay(lastContactTime.value)}, via {member}
        </span>
      </p>
    );
  }
  if (viewError.value !== undefined) return null;
  if (lastContactTime.value === 0) return <p class="live connecting">Connecting …</p>;
  return (
    <p class="live disconnected">
      <i />
      {isLive.value ? 'No leader' : 'Not live'}
    </p>
  );
}

const COLOR_SCHEMES = [
  ['', 'System'],
  ['light', 'Light'],
  ['dark', 'Dark'],
] as const;

function setScheme(scheme: string): void {
  document.documentElement.dataset.scheme = scheme;
  savePreference('scheme', scheme);
}
setScheme(loadPreference('scheme') ?? '');

function Menu() {
  const detailsRef = useRef<HTMLDetailsElement>(null);
  useLayoutEffect(() => {
    const closeOnOutsideClick = ({ target }: Event) => {
      if (!detailsRef.current!.contains(target as Node)) detailsRef.current!.open = false;
    };
    addEventListener('pointerdown', closeOnOutsideClick);
    return () => removeEventListener('pointerdown', closeOnOutsideClick);
  }, []);
  return (
    <details
      class="menu"
      ref={detailsRef}
      onKeyDown={({ key }) => {
        if (key !== 'Escape') return;
        detailsRef.current!.open = false;
        detailsRef.current!.querySelector('summary')!.focus();
      }}
    >
      <summary aria-label="Settings">
        <Icon name="more" />
      </summary>
      <div class="card">
        <Account />
        <RadioGroup
          label="Time zone"
          value={zone.value}
          options={[
            ['local', `Local, ${localZone}`],
            ['utc', 'UTC'],
          ]}
          onSelect={(value) => setZone(value as Zone)}
        />
        <RadioGroup
          label="Theme"
          value={document.documentElement.dataset.scheme!}
          options={COLOR_SCHEMES}
          onSelect={setScheme}
        />
      </div>
    </details>
  );
}

/** Shows the user, and the button to sign in or out. `rollcall ui` uses the CLI's credentials. */
function Account() {
  const { actor = '', roles = [], isOpen } = frame.value ?? {};
  const errorCode = viewError.value?.code;
  // The key may have outlived its cookie. A user without a role gets no frame, and so no actor.
  const isAnonymous =
    errorCode === 'UNAUTHENTICATED' || (frame.value !== undefined && actor === '');
  const isSignedIn = getSessionKey() !== '' && !isAnonymous;
  const maySignIn = !isOpen && !showsSignIn.value && !(UI_RELAY_HEADER in keyHeaders());
  const signInOrOut = ({ currentTarget }: Event) => {
    (currentTarget as Element).closest('details')!.open = false;
    if (isSignedIn) void signOut();
    else isSignInRequested.value = true;
  };
  if (actor === '' && !isSignedIn && !maySignIn) return null;
  return (
    <p>
      {actor !== '' && (
        <>
          <b>{formatActor(actor)}</b>
          <br />
          <span class="faint">{roles.join(', ')}</span>{' '}
        </>
      )}
      {(isSignedIn || maySignIn) && (
        <button type="button" onClick={signInOrOut}>
          {isSignedIn ? 'Sign out' : 'Sign in'}
        </button>
      )}
    </p>
  );
}

function RadioGroup({ label, value, options, onSelect }: SelectProps) {
  return (
    <fieldset>
      <legend>{label}</legend>
      {options.map(([option, text]) => (
        <label key={option}>
          <input
            type="radio"
            name={label}
            defaultChecked={option === value}
            onChange={() => onSelect(option)}
          />
          {text}
        </label>
      ))}
    </fieldset>
  );
}
