/**
 * Stores the keys that must accompany the web UI's cookies for a request to be authenticated (see
 * `model/ui-headers.ts`).
 */
import { UI_RELAY_ENTRY, UI_RELAY_HEADER, UI_SESSION_HEADER } from '../model/ui-headers.js';

/**
 * The storage key includes the path, because a proxy can serve several members on one origin under
 * different paths.
 */
const SESSION_ENTRY = `rollcall.session-key:${location.pathname}`;

/** This tab's session key, kept in memory if the browser does not allow storing it. */
let unstoredKey = '';

/**
 * Returns the headers that carry the keys. Storage is read for each request, because another tab
 * may have signed in or out.
 */
export function keyHeaders(): Record<string, string> {
  const sessionKey = unstoredKey || readEntry(SESSION_ENTRY);
  const relayKey = readEntry(UI_RELAY_ENTRY);
  return {
    ...(sessionKey !== '' && { [UI_SESSION_HEADER]: sessionKey }),
    ...(relayKey !== '' && { [UI_RELAY_HEADER]: relayKey }),
  };
}

/** Stores the session key. An empty key removes the stored one. */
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
