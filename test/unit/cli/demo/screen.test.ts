import { expect, test } from 'vitest';
import {
  createScreen,
  renderStateTable,
  type ScreenState,
  SUGGESTED_COMMANDS,
} from '../../../../src/cli/demo/screen.js';

const DEMO_STATUS: ScreenState = {
  members: [
    { name: 'r1', role: 'follower', term: 2, applied: 118, pid: 48211 },
    { name: 'r2', role: 'leader', term: 2, applied: 118, pid: 48213 },
    { name: 'r3', role: 'down', term: 2, applied: 90, pid: undefined },
  ],
  servers: [
    { name: 'web/red', state: 'UP', perSecond: 50, ok: 1204, failed: 0 },
    { name: 'web/blue', state: undefined, perSecond: 0, ok: 731, failed: 0 },
  ],
};

/**
 * Creates a screen on a fake terminal of the given height (or on a non-TTY) and records what is
 * written to it.
 */
function createRecordingScreen(terminal: { rows: number; columns?: number } | undefined) {
  const written: string[] = [];
  const out = {
    isTTY: terminal !== undefined,
    columns: terminal?.columns ?? 100,
    rows: terminal?.rows,
    write: (text: string) => written.push(text),
  };
  return { written, screen: createScreen(out as unknown as NodeJS.WriteStream) };
}

test('the demo status table shows members and servers side by side, with as many rows as the longer list', () => {
  const lines = renderStateTable(DEMO_STATUS).map((line) => line.replace(/ +/g, ' ').trim());
  expect(lines).toEqual([
    'MEMBER ROLE TERM APPLIED PID INSTANCE STATE REQ/S OK FAILED',
    'r1 follower 2 118 48211 web/red UP 50 1204 0',
    'r2 leader 2 118 48213 web/blue gone 0 731 0',
    'r3 down 2 90',
  ]);
});

test('without a TTY, the demo prints one plain line per event and no status table', () => {
  const { written, screen } = createRecordingScreen(undefined);
  screen.print('ready');
  screen.draw(DEMO_STATUS);
  screen.event('12:04:09 join');
  screen.close();
  expect(written).toEqual(['ready\n', '12:04:09 join\n']);
});

test('a redraw of the demo screen erases only the previous frame, not the output above it', () => {
  const { written, screen } = createRecordingScreen({ rows: 50 });
  screen.draw(DEMO_STATUS);
  const lines = written.at(-1)!.split('\n').length - 1;
  screen.draw(DEMO_STATUS);
  expect(written.at(-2)).toBe(`\x1b[${lines}A\r\x1b[J`);
});

test('a redraw also erases the second half of a line that has wrapped', () => {
  const { written, screen } = createRecordingScreen({ rows: 50, columns: 92 });
  screen.draw(DEMO_STATUS);
  const lines = written.at(-1)!.split('\n').length - 1;
  screen.draw(DEMO_STATUS);
  expect(written.at(-2)).toBe(`\x1b[${lines + 1}A\r\x1b[J`);
});

test('the web server that the demo suggests does not serve the directory to the network', () => {
  expect(SUGGESTED_COMMANDS.at(-1)).toMatch(/http\.server \d+ --bind 127\.0\.0\.1$/);
});

test('a short terminal shows fewer events, so that the demo screen never scrolls', () => {
  const { written, screen } = createRecordingScreen({ rows: 18 });
  for (let i = 0; i < 20; i++) screen.event(`event ${i}`);
  screen.draw(DEMO_STATUS);
  const lines = written.at(-1)!.split('\n').length - 1;
  expect(lines).toBeLessThan(18);
  expect(written.at(-1)).toContain('event 19');
  expect(written.at(-1)).not.toContain('event 15');
});

test('closing the demo screen shows the cursor again', () => {
  const { written, screen } = createRecordingScreen({ rows: 50 });
  screen.close();
  expect(written.at(-1)).toBe('\x1b[?25h');
});
