/** Tests how the flow control window follows the speed of a link. */
import { expect, test } from 'vitest';
import {
  DEFAULT_WINDOW_BYTES,
  ReceiveWindow,
  WINDOW_BYTES_MAX,
} from '../../../../src/common/rpc/receive-window.js';

const CHUNK_BYTES = 1_400;

test.for([20_000, 85_000, 400_000, 1_250_000, 125_000_000])(
  'at %d bytes per second, the window holds at least half a second, and at most one',
  (bytesPerSecond) => {
    const windows = [DEFAULT_WINDOW_BYTES];
    const session = {
      destroyed: false,
      setLocalWindowSize: (bytes) => expect(bytes).toBeGreaterThan(WINDOW_BYTES_MAX),
      settings: ({ initialWindowSize }) => windows.push(initialWindowSize),
    };
    const window = new ReceiveWindow(session);
    for (let bytes = 0; bytes < 20_000_000; bytes += CHUNK_BYTES)
      window.record(CHUNK_BYTES, (1_000 * bytes) / bytesPerSecond);
    expect(windows.at(-1)).toBeGreaterThanOrEqual(Math.min(bytesPerSecond / 2, WINDOW_BYTES_MAX));
    expect(windows.at(-1)).toBeLessThanOrEqual(Math.max(bytesPerSecond, DEFAULT_WINDOW_BYTES));
    // Node.js destroys a session with more than ten unacknowledged SETTINGS frames.
    expect(windows.length).toBeLessThan(10);
  },
);
