/**
 * The web UI's application shell. Around every view it shows the navigation, whether the data is
 * current, and any errors that block actions.
 */
import { useLayoutEffect } from 'preact/hooks';
import { Bar, Tabs } from './bar.js';
import { ClusterPage } from './cluster.js';
import { OpenQuestion } from './confirm-dialog.js';
import { Troubles } from './error-banners.js';
import { EventsPage } from './events.js';
import { canAct, frame, isLive, refusal } from './feed.js';
import { FindPage } from './find.js';
import { NowPage, problemsSeen } from './overview.js';
import { type Page, place } from './router.js';
import { ServicePage } from './service.js';
import { ServicesPage } from './services.js';
import { SignIn } from './sign-in.js';
import { Notes } from './toasts.js';
import { ValuesPage } from './values.js';

const NAMES: Readonly<Record<Page, string>> = {
  overview: 'Overview',
  services: 'Services',
  values: 'Tree',
  events: 'Events',
  cluster: 'Cluster',
  find: 'Search',
};

export function App() {
  const { page, names } = place.value;
  const where = [page, ...names].join('/');
  const cluster = frame.value?.cluster;
  const problems = problemsSeen.value;
  // Update the tab title together with the page. `useEffect` would wait for an animation frame,
  // which is late on a busy machine.
  useLayoutEffect(() => {
    const what = names.at(-1) ?? NAMES[page];
    const count = problems > 0 ? `(${problems}) ` : '';
    document.title = count + [what, cluster, 'Rollcall'].filter(Boolean).join(' · ');
    showIcon(problems > 0);
  }, [where, cluster, problems]);
  // Scroll to the top when the route changes, but not when the current view updates.
  useLayoutEffect(() => scrollTo(0, 0), [where]);
  const mustSignIn = refusal.value?.code === 'UNAUTHENTICATED';
  // Without a leader, the member serves its last known state, which may be stale.
  const isOld = frame.value !== undefined && !(isLive.value && frame.value.leaderlessSince === 0);
  const age = isOld ? (isLive.value ? 'old heard' : 'old') : '';
  return (
    <>
      <button type="button" class="skip" onClick={() => document.getElementById('main')!.focus()}>
        Skip to content
      </button>
      <Bar />
      <Troubles />
      <main id="main" tabIndex={-1} class={age} data-can-act={canAct.value}>
        {mustSignIn ? <SignIn /> : <Contents />}
      </main>
      <Tabs isBelow />
      <Notes />
      <OpenQuestion />
    </>
  );
}

const icon = document.querySelector<HTMLLinkElement>('link[rel=icon]')!;
const calm = icon.getAttribute('href')!;

/** Switches the favicon, so that a tab with a problem stands out among many. */
function showIcon(isAlarm: boolean): void {
  const wanted = isAlarm ? icon.dataset.alarm! : calm;
  if (icon.getAttribute('href') !== wanted) icon.href = wanted;
}

function Contents() {
  const { page, names } = place.value;
  if (page === 'overview') return <NowPage />;
  if (page === 'services' && names.length > 0)
    return <ServicePage key={names[0]} name={names[0]!} />;
  if (page === 'services') return <ServicesPage />;
  if (page === 'values') return <ValuesPage />;
  if (page === 'events') return <EventsPage />;
  if (page === 'cluster') return <ClusterPage />;
  return <FindPage />;
}
