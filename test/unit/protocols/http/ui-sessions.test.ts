/** Checks that web UI sessions expire, and that a full session table evicts fairly. */
import { expect, test } from 'vitest';
import {
  UI_SESSION_IDLE_MS_MAX,
  UI_SESSION_MS_MAX,
  UI_SESSIONS_MAX,
} from '../../../../src/protocols/http/limits.js';
import { UiSessions } from '../../../../src/protocols/http/ui-sessions.js';

function createTable() {
  const clock = { ms: 0, nowMs: () => clock.ms };
  return { clock, sessions: new UiSessions(clock) };
}

test('a web UI session expires when it has not been used for the idle timeout', () => {
  const { clock, sessions } = createTable();
  const secrets = sessions.open('Bearer a', 'token:a');
  clock.ms += UI_SESSION_IDLE_MS_MAX - 1;
  expect(sessions.find(secrets)?.authorization).toBe('Bearer a');
  clock.ms += UI_SESSION_IDLE_MS_MAX;
  expect(sessions.find(secrets)).toBeUndefined();
});

test('a web UI session in constant use expires at the absolute timeout', () => {
  const { clock, sessions } = createTable();
  const session = sessions.find(sessions.open('Bearer a', 'token:a'))!;
  for (; clock.ms < UI_SESSION_MS_MAX; clock.ms += 60_000) expect(session.touch()).toBe(true);
  expect(session.touch()).toBe(false);
});

test("a user who fills the web UI session table evicts only that user's own sessions, oldest first", () => {
  const { clock, sessions } = createTable();
  const first = sessions.open('Bearer a', 'token:a');
  const flood = Array.from({ length: UI_SESSIONS_MAX + 10 }, () => {
    clock.ms++;
    return sessions.open('Bearer b', 'token:b');
  });
  const last = sessions.open('Bearer c', 'token:c');
  const open = [first, ...flood, last].filter((secrets) => sessions.find(secrets));
  expect(open).toEqual([first, ...flood.slice(12), last]);
});
