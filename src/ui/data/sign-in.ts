/** The browser's side of sign-in with OpenID Connect, and sign-out. */
import { computed, signal } from '@preact/signals';
import { currentRoute, setInitialRoute } from '../router.js';
import { postOidc, request } from './api-client.js';
import { onIdentityChange } from './identity.js';
import { getSessionKey, hasOidcSession, storeSessionKey } from './session-keys.js';
import { viewError } from './view-feed.js';

/** Why the last attempt to sign in or out failed, or an empty string. */
export const signInError = signal('');

/** Whether to show the sign-in form although the member does not demand a sign-in. */
export const isSignInRequested = signal(false);
addEventListener('hashchange', () => {
  isSignInRequested.value = false;
});

/** Whether the sign-in form replaces the page. The documentation needs no sign-in. */
export const showsSignIn = computed(
  () =>
    isSignInRequested.value ||
    (viewError.value?.code === 'UNAUTHENTICATED' && currentRoute.value.page !== 'docs'),
);

let hadSession = getSessionKey() !== '';

// After a sign-out in any tab, the form appears at once, even if the member is unreachable.
onIdentityChange(() => {
  const hasSession = getSessionKey() !== '';
  isSignInRequested.value = hadSession && !hasSession;
  hadSession = hasSession;
});

/** The `sessionStorage` entry that keeps this tab's state while it is at the provider. */
const PENDING_ENTRY = 'rollcall.pending-sign-in';

/** Navigates to the provider, which redirects back to this page. */
export async function startSignIn(provider: string): Promise<void> {
  signInError.value = '';
  try {
    const body = { provider, redirectUri: location.origin + location.pathname };
    const { url, pending } = await postOidc<{ url: string; pending: object }>('start', body);
    const entry = { ...pending, provider, hash: location.hash };
    sessionStorage.setItem(PENDING_ENTRY, JSON.stringify(entry));
    location.assign(url);
  } catch (error) {
    signInError.value = (error as Error).message;
  }
}

/** Opens the session and restores the route, if the provider has just redirected to this page. */
export async function finishSignIn(): Promise<void> {
  const query = location.search;
  if (!new URLSearchParams(query).has('state')) return;
  // Keep the authorization code out of the browser's history.
  history.replaceState(null, '', location.pathname);
  try {
    const entry = sessionStorage.getItem(PENDING_ENTRY);
    if (entry === null) throw new Error('This sign-in was not started in this tab: sign in again.');
    sessionStorage.removeItem(PENDING_ENTRY);
    const { hash, ...pending } = JSON.parse(entry);
    setInitialRoute(hash);
    storeSessionKey((await postOidc<{ key: string }>('finish', { ...pending, query })).key);
  } catch (error) {
    isSignInRequested.value = true;
    signInError.value = (error as Error).message;
  }
}

/** Ends the session, and shows a warning on the sign-in form unless its refresh token is revoked. */
export async function signOut(): Promise<void> {
  const pendingWarning = hasOidcSession()
    ? postOidc<{ warning?: string }>('revoke', {}).then(
        ({ warning }) => warning,
        ({ message }: Error) => `the refresh token was deleted, but not revoked: ${message}`,
      )
    : request('session', { method: 'DELETE' }).then(
        () => undefined,
        () => undefined,
      );
  // The session is unusable without its key, even if the member or the provider is unreachable.
  storeSessionKey('');
  const warning = await pendingWarning;
  if (warning === undefined) return;
  signInError.value = `Signed out: ${warning}`;
  isSignInRequested.value = true;
}
