/** The keys without which the cookies of the UI do not count (`model/ui-headers.ts`). */
import { UI_RELAY_ENTRY, UI_RELAY_HEADER, UI_SESSION_HEADER } from '../model/ui-headers.js';

/** A proxy can serve several members at one origin, each under its own path. */
const SESSION_ENTRY = `rollcall.session-key:${location.pathname}`;

/** The session key of this tab, if the browser refuses to store it. */
let unstoredKey = '';

/** Storage is read for each request, because another tab may have signed in or out. */
export function keyHeaders(): Record<string, string> {
  const sessionKey = unstoredKey || readEntry(SESSION_ENTRY);
  const relayKey = readEntry(UI_RELAY_ENTRY);
  return {
    ...(sessionKey !== '' && { [UI_SESSION_HEADER]: sessionKey }),
    ...(relayKey !== '' && { [UI_RELAY_HEADER]: relayKey }),
  };
}

/** An empty key removes the stored one. */
export function storeSessionKey(key: string): void {
  unstoredKey = '';
  try {
    if (key === '') localStorage.removeItem(SESSION_ENTRY);
    else localStorage.setItem(SESSION_ENTRY, key);
  } catch {
    unstoredKey = key;
  }
}

function readEntry(name: string): string {
  try {
    return localStorage.getItem(name) ?? '';
  } catch {
    return '';
  }
}
