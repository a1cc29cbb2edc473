/**
 * Headers in which the web UI sends the keys that it keeps in `localStorage`. Browsers send a
 * cookie to every port of a host, but scope storage to one origin, so a cookie counts only
 * together with its key.
 */

/** The key of a session at a member. */
export const UI_SESSION_HEADER = 'rollcall-session-key';

/** The key of `rollcall ui`. */
export const UI_RELAY_HEADER = 'rollcall-relay-key';

/** The entry of `localStorage` in which `rollcall ui` stores its key. */
export const UI_RELAY_ENTRY = 'rollcall.relay-key';
