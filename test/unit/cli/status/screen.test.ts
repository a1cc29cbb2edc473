/** Checks that `rollcall status --watch` restores the terminal however it is stopped. */
import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { Screen } from '../../../../src/cli/status/live-view.js';

const SHOW_CURSOR_SEQUENCE = '\x1b[?25h';

/**
 * Opens a screen whose input is not a TTY, so Ctrl-C arrives as a signal instead of a key press.
 */
function openScreen() {
  const written: string[] = [];
  const out = { rows: 24, write: (text: string) => written.push(text) };
  const screen = new Screen(out as never, new PassThrough() as never);
  return { written, screen };
}

test.each(['SIGINT', 'SIGTERM', 'SIGHUP'] as const)(
  '%s stops the status screen, which then restores the cursor and removes its signal handler',
  (signal) => {
    const initialListenerCount = process.listenerCount(signal);
    const { written, screen } = openScreen();
    process.emit(signal, signal);
    expect(screen.quitSignal.aborted).toBe(true);
    screen.close();
    expect(written.join('')).toContain(SHOW_CURSOR_SEQUENCE);
    expect(process.listenerCount(signal)).toBe(initialListenerCount);
  },
);
