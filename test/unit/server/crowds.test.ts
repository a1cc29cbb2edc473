/**
 * Goal: watch fan-out never blocks the event loop for long, however many watchers there are. Ticks
 * and heartbeats run between slices, and every watcher receives every event in order.
 */
import { expect, test } from 'vitest';
import { SLICE_MS_MAX, WATCHES_NOTIFIED_AT_ONCE_MAX } from '../../../src/model/limits.js';
import { ConnectionFlusher } from '../../../src/server/clients/clients.js';
import { ClientConnection } from '../../../src/server/clients/connection.js';
import { WatchHub } from '../../../src/server/watches/watch-hub.js';
import { create, Driver, set } from '../../support/state/driver.js';

/** Simulated cost of delivering one event to one watch. */
const EACH_MS = 0.001;
const TURN_MS = 0.1;

/**
 * A set of connections that each watch the same node a given number of times. The fake clock
 * advances as messages are delivered.
 */
class Crowd {
  readonly driver = new Driver();
  readonly hub = new WatchHub(this.driver.tree);
  /** The revisions delivered to each connection's watches, indexed by connection. */
  readonly told: number[][] = [];
  readonly #flushing: ConnectionFlusher;
  #nowMs = 0;
  #isDue = false;

  /** `clockReadCostMs` is the time that elapses on every read of the clock. */
  constructor(connections: number, watches: number, lookMs = 0) {
    const nowMs = () => {
      this.#nowMs += lookMs;
      return this.#nowMs;
    };
    const clock = { nowMs, wallMs: () => 0 };
    const wake = () => {
      this.#isDue = true;
    };
    this.#flushing = new ConnectionFlusher({ clock, watches: this.hub, wake });
    this.do(create('/seen'));
    for (let i = 0; i < connections; i++) this.connect(watches);
  }

  do(body: Parameters<Driver['apply']>[0]): void {
    this.hub.publish(this.driver.apply(body).events);
  }

  /**
   * Runs one event-loop iteration and returns its duration, or undefined if no work was pending.
   */
  turn(): number | undefined {
    if (!this.#isDue) return undefined;
    this.#isDue = false;
    const beganMs = this.#nowMs;
    this.#flushing.run();
    return this.#nowMs - beganMs;
  }

  connect(watches: number, identities: readonly string[] = []): void {
    const revisions: number[] = [];
    this.told.push(revisions);
    const sink = {
      deliver: (
        batch: Parameters<ConstructorParameters<typeof ClientConnection>[1]['deliver']>[0],
      ) => {
        this.#nowMs += TURN_MS + batch.length * EACH_MS;
        for (const one of batch) if (one.type === 'events') revisions.push(one.batch.revision);
      },
      unsentBytes: () => 0,
    };
    const host = {
      handle: () => {},
      markDirty: (connection: ClientConnection) => this.#flushing.add(connection),
    };
    const connection = new ClientConnection({ identities, ordered: true, openedAtMs: 0 }, sink, {
      ...host,
      closed: () => {},
    });
    for (let watch = 1; watch <= watches; watch++) {
      const place = { path: '/seen', scope: 'node', start: 'now' } as const;
      this.hub.start(connection, { type: 'watch', id: watch, timeoutMs: 0, watch, ...place });
    }
  }
}

test.for([
  ['a thousand connections', 1_000, 1],
  ['a few connections with many watches', 10, WATCHES_NOTIFIED_AT_ONCE_MAX / 2],
] as const)(
  'watch events for %s are delivered in order, in short event-loop iterations',
  ([, connections, each]) => {
    const crowd = new Crowd(connections, each);
    const turnsMs: number[] = [];
    for (let i = 0; i < 3; i++) {
      crowd.do(set('/seen', `${i}`));
      turnsMs.push(crowd.turn()!);
    }
    for (let ms = crowd.turn(); ms !== undefined; ms = crowd.turn()) turnsMs.push(ms);
    expect(Math.max(...turnsMs)).toBeLessThan(SLICE_MS_MAX);
    for (const revisions of crowd.told) {
      expect(revisions).toHaveLength(3 * each);
      expect(revisions).toEqual([...revisions].sort((a, b) => a - b));
    }
  },
);

test('a client with one watch is notified in the first iteration, even if another identity has a thousand watches', () => {
  const crowd = new Crowd(1_000, 1);
  crowd.connect(1, ['token:ann']);
  crowd.do(set('/seen', 'x'));
  crowd.turn();
  expect(crowd.told.at(-1)).toHaveLength(1);
  expect(crowd.told.filter(({ length }) => length > 0).length).toBeLessThan(100);
});

test('all watchers are notified even on a CPU-starved machine where every clock read exceeds the time slice', () => {
  const crowd = new Crowd(3, 1, SLICE_MS_MAX);
  crowd.do(set('/seen', 'x'));
  for (let i = 0; i < 3; i++) crowd.turn();
  expect(crowd.told.map(({ length }) => length)).toEqual([1, 1, 1]);
});
