/**
 * The web UI's application shell. Around every view it shows the navigation, whether the data is
 * current, and any errors that block actions.
 */
import { useLayoutEffect, useRef } from 'preact/hooks';
import { ActiveConfirmDialog } from './components/confirm-dialog.js';
import { lazy } from './components/lazy.js';
import { ToastList } from './components/toasts.js';
import { identityChanges } from './data/identity.js';
import { isSignInRequested, showsSignIn } from './data/sign-in.js';
import { canAct, frame, isLive } from './data/view-feed.js';
import { ErrorBanners } from './layout/error-banners.js';
import { pageTitleOverride } from './layout/page-title.js';
import { SignIn } from './layout/sign-in.js';
import { Tabs, TopBar } from './layout/top-bar.js';
import { EventsPage } from './pages/events-page.js';
import { issueCount, OverviewPage } from './pages/overview-page.js';
import { ServicesPage } from './pages/services/service-list-page.js';
import { buildHref, currentRoute, type Page } from './router.js';
import { useScrollPosition } from './scroll-position.js';

const ClusterPage = lazy(async () => (await import('./pages/cluster-page.js')).ClusterPage);
const DocsPage = lazy(async () => (await import('./pages/docs-page.js')).DocsPage);
const HostPage = lazy(async () => (await import('./pages/hosts/host-page.js')).HostPage);
const HostsPage = lazy(async () => (await import('./pages/hosts/host-list-page.js')).HostsPage);
const QueuePage = lazy(async () => (await import('./pages/locks/queue-page.js')).QueuePage);
const QueuesPage = lazy(async () => (await import('./pages/locks/queue-list-page.js')).QueuesPage);
const SearchPage = lazy(async () => (await import('./pages/search-page.js')).SearchPage);
const ServicePage = lazy(
  async () => (await import('./pages/services/service-detail-page.js')).ServicePage,
);
const TreePage = lazy(async () => (await import('./pages/tree/node-browser-page.js')).TreePage);

const PAGE_TITLES: Readonly<Record<Page, string>> = {
  overview: 'Overview',
  services: 'Services',
  hosts: 'Hosts',
  locks: 'Locks and groups',
  docs: 'Documentation',
  tree: 'Tree',
  events: 'Events',
  cluster: 'Cluster',
  find: 'Search',
};

export function App() {
  const { page, names, query } = currentRoute.value;
  const routePath = [page, ...names].join('/');
  const cluster = frame.value?.cluster;
  const customTitle = pageTitleOverride.value;
  const issueTotal = issueCount.value;
  // Update the tab title together with the page. `useEffect` would wait for an animation frame,
  // which is late on a busy machine.
  useLayoutEffect(() => {
    const pageTitle = customTitle || (names.at(-1) ?? PAGE_TITLES[page]);
    const issueCountPrefix = issueTotal > 0 ? `(${issueTotal}) ` : '';
    document.title =
      issueCountPrefix + [pageTitle, cluster, 'Rollcall'].filter(Boolean).join(' · ');
    showIcon(issueTotal > 0);
  }, [routePath, customTitle, cluster, issueTotal]);
  useScrollPosition([routePath, query.from, query.before, query.after, query.list].join());
  useFocusOnNavigation(routePath);
  // Without a leader, the member serves its last known state, which may be stale.
  const isStale = frame.value !== undefined && !(isLive.value && frame.value.leaderlessSince === 0);
  const staleClass = isStale ? (isLive.value ? 'old connected' : 'old') : '';
  return (
    <>
      <button type="button" class="skip" onClick={() => document.getElementById('main')!.focus()}>
        Skip to content
      </button>
      <TopBar />
      <ErrorBanners />
      <main id="main" tabIndex={-1} class={staleClass} data-can-act={canAct.value}>
        {showsSignIn.value ? <SignIn /> : <Contents key={identityChanges.value} />}
      </main>
      <footer>
        Rollcall {frame.value?.version} ·{' '}
        <a href={buildHref('docs')} onClick={closeSignIn}>
          Documentation
        </a>
      </footer>
      <Tabs isBottom />
      <ToastList />
      <ActiveConfirmDialog />
    </>
  );
}

function closeSignIn(): void {
  isSignInRequested.value = false;
}

/** Moves the focus to a new page, as a page load would, unless the user is typing. */
function useFocusOnNavigation(routePath: string): void {
  const previousPath = useRef(routePath);
  useLayoutEffect(() => {
    if (previousPath.current !== routePath && !document.activeElement?.matches('input, textarea'))
      document.getElementById('main')!.focus({ preventScroll: true });
    previousPath.current = routePath;
  }, [routePath]);
}

const icon = document.querySelector<HTMLLinkElement>('link[rel=icon]')!;
const normalIconHref = icon.getAttribute('href')!;

/** Switches the favicon, so that a tab with a problem stands out among many. */
function showIcon(hasIssue: boolean): void {
  const href = hasIssue ? icon.dataset.alert! : normalIconHref;
  if (icon.getAttribute('href') !== href) icon.href = href;
}

function Contents() {
  const { page, names } = currentRoute.value;
  if (page === 'overview') return <OverviewPage />;
  if (page === 'services' && names.length > 0)
    return <ServicePage key={names[0]} name={names[0]!} />;
  if (page === 'services') return <ServicesPage />;
  if (page === 'hosts' && names.length > 0) return <HostPage name={names[0]!} />;
  if (page === 'hosts') return <HostsPage />;
  if (page === 'locks' && names.length > 0) return <QueuePage path={`/${names.join('/')}`} />;
  if (page === 'locks') return <QueuesPage />;
  if (page === 'docs') return <DocsPage />;
  if (page === 'tree') return <TreePage />;
  if (page === 'events') return <EventsPage />;
  if (page === 'cluster') return <ClusterPage />;
  return <SearchPage />;
}
