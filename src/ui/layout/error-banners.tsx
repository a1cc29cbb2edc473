/**
 * Banners for errors that affect every page, each shown once at the top with what to do. The last
 * data stays visible below, marked as stale.
 */

import { signal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { asSentence } from '../../common/format/sentence-case.js';
import { splitInlineCode } from '../../common/lib/shell-quote.js';
import { Command } from '../components/cli-command.js';
import { Icon } from '../components/status-icons.js';
import { Moment } from '../components/time-display.js';
import type { ApiError } from '../data/api-client.js';
import { loadPreference, savePreference } from '../data/local-storage.js';
import { frame, isLive, lastContactTime, retryAt, retryNow, viewError } from '../data/view-feed.js';
import { clock, formatDuration, memberClock } from '../format/time-format.js';
import { currentRoute } from '../router.js';

export function ErrorBanners() {
  const metadata = frame.value;
  if (viewError.value !== undefined) return <RequestErrorBanner error={viewError.value} />;
  if (metadata === undefined) return lastContactTime.value === 0 ? <UnreachableBanner /> : null;
  if (!isLive.value) return <NotLiveBanner />;
  if (metadata.leaderlessSince > 0) return <NoLeaderBanner since={metadata.leaderlessSince} />;
  return metadata.isOpen ? <OpenAccessBanner /> : null;
}

interface BannerProps {
  readonly kind: 'broken' | 'risk' | 'note';
  readonly children: ComponentChildren;
}

function Banner({ kind, children }: BannerProps) {
  return (
    <aside class={`banner ${kind}`}>
      <Icon name={kind} />
      <div role={kind === 'note' ? undefined : 'alert'}>{children}</div>
    </aside>
  );
}

/**
 * Links to the same page on the other members. The route is in the URL fragment, so a plain link
 * preserves it.
 */
function OtherMemberLinks() {
  const otherMembers = frame.value?.others ?? [];
  // Read the signal, so that the links update when the route changes.
  currentRoute.value;
  if (otherMembers.length === 0) return null;
  return (
    <p>
      Open this page on{' '}
      {otherMembers.map(({ name, url }, i) => (
        <span key={name}>
          {i > 0 && ' · '}
          <a href={`${url}${location.hash}`}>{name}</a>
        </span>
      ))}
    </p>
  );
}

function Retry() {
  const secondsLeft = Math.ceil((retryAt.value - clock.value) / 1_000);
  return (
    <>
      {secondsLeft > 0 ? `Retrying in ${secondsLeft} s. ` : 'Retrying … '}
      <button type="button" onClick={retryNow}>
        Retry now
      </button>
    </>
  );
}

function UnreachableBanner() {
  if (retryAt.value === 0) return null;
  return (
    <Banner kind="broken">
      <p>
        <b>The member that served this page is not responding.</b> <Retry />
      </p>
    </Banner>
  );
}

function NotLiveBanner() {
  const since = lastContactTime.value;
  return (
    <Banner kind="broken">
      <p>
        <b>
          Not live since <Moment at={since} key={since} /> (
          {formatDuration(memberClock.value - since)}).
        </b>{' '}
        {frame.value!.member} is not responding. The data below may be stale. <Retry />
      </p>
      <OtherMemberLinks />
    </Banner>
  );
}

function NoLeaderBanner({ since }: { readonly since: number }) {
  const { member } = frame.value!;
  return (
    <Banner kind="broken">
      <p>
        <b>
          {member} has had no leader since <Moment at={since} key={since} /> (
          {formatDuration(memberClock.value - since)}).
        </b>{' '}
        Writes are unavailable, and this data may be stale. Callers keep using their cached lists.
        Run <code>systemctl status rollcall</code> on the members that are not responding.
      </p>
      <OtherMemberLinks />
    </Banner>
  );
}

const ERROR_HEADLINES: Readonly<Record<string, string>> = {
  DENIED: 'Permission denied.',
  NO_NODE: 'Not found.',
};

/**
 * Shows a failed request. Authentication errors are skipped, because the sign-in form appears
 * instead.
 */
function RequestErrorBanner({ error }: { readonly error: ApiError }) {
  const { code, message } = error;
  if (code === 'UNAUTHENTICATED') return null;
  return (
    <Banner kind="risk">
      <p>
        <b>{ERROR_HEADLINES[code] ?? 'The member cannot serve this view right now.'}</b>{' '}
        {renderInlineCode(asSentence(message))}
      </p>
    </Banner>
  );
}

/** Renders the parts of a member's message that are between backticks as code. */
export function renderInlineCode(text: string): ComponentChildren {
  return splitInlineCode(text).map((part, i) =>
    i % 2 === 0 ? part : <code key={part}>{part}</code>,
  );
}

const isDismissed = signal(loadPreference('open') === 'noted');

function OpenAccessBanner() {
  if (isDismissed.value) return null;
  const { may } = frame.value!;
  return (
    <Banner kind="note">
      <p>
        Access control is not enforced: any client that can reach this cluster can change anything.
        {!may.write &&
          ' The web UI is read-only from this machine. Open it on the member’s own machine to make changes.'}
      </p>
      <details class="access-help">
        <summary>How to restrict access or grant read-only access</summary>
        <p>First create an admin token, and store it in ROLLCALL_TOKEN:</p>
        <Command text="rollcall access token create ann --role admin" />
        <p>Then enforce access control, which rejects clients without a role:</p>
        <Command text="rollcall access mode enforce" />
        <p>Read-only users, such as a support team, sign in with a token like this:</p>
        <Command text="rollcall access token create support --role caller" />
      </details>
      <button
        type="button"
        class="quiet"
        onClick={() => {
          isDismissed.value = true;
          savePreference('open', 'noted');
        }}
      >
        Dismiss
      </button>
    </Banner>
  );
}
