/**
 * Loaded before a member's own code, to make it fail as no outside force can: ROLLCALL_TEST_AFFLICTION names one
 * affliction. Most of them strike when the process is sent SIGURG, which ends nobody.
 */
import { pathToFileURL } from 'node:url';

/** Of the member's own build. */
const dist = (path) => import(new URL(`../${path}`, pathToFileURL(process.argv[1])).href);
const onSignal = (strike) => process.on('SIGURG', strike);

/** Stands in for a method; `strike` decides by its arguments, and calls the true one itself. */
function replace(prototype, name, strike) {
  const original = prototype[name];
  if (typeof original !== 'function') throw new Error(`no method ${name}`);
  prototype[name] = function (...args) {
    return strike.call(this, (...own) => original.apply(this, own), ...args);
  };
}

/** A method throws once, at its first call after the signal. */
function throwOnce(prototype, name) {
  let isArmed = false;
  onSignal(() => {
    isArmed = true;
  });
  replace(prototype, name, (original, ...args) => {
    if (!isArmed) return original(...args);
    isArmed = false;
    throw new Error('afflicted');
  });
}

const BLOCK_MS = 5_000;
const HOUR_MS = 3_600_000;
const SWING_MS = 150;

const AFFLICTIONS = {
  /** The event loop stands still. */
  block: () =>
    onSignal(() => {
      const untilMs = performance.now() + BLOCK_MS;
      while (performance.now() < untilMs);
    }),
  /** The wall clock swings between an hour ahead, right, and an hour behind. */
  clock: () => {
    const now = Date.now;
    let isSwinging = false;
    onSignal(() => {
      isSwinging = true;
    });
    // Put in its place at once: a member takes the clock when it is loaded.
    const swing = () => (Math.floor(performance.now() / SWING_MS) % 3) - 1;
    Date.now = () => now() + (isSwinging ? HOUR_MS * swing() : 0);
  },
  'unary handler': async () => {
    const { AnonymousCallers } = await dist('protocols/grpc/unary-calls.js');
    throwOnce(AnonymousCallers.prototype, 'of');
  },
  'stream handler': async () => {
    const { AckBound } = await dist('protocols/grpc/stream.js');
    throwOnce(AckBound.prototype, 'sent');
  },
  delivery: async () => {
    const { SessionStream } = await dist('protocols/grpc/stream.js');
    throwOnce(SessionStream.prototype, 'deliver');
  },
  core: async () => {
    const { Raft } = await dist('raft/raft.js');
    throwOnce(Raft.prototype, 'step');
  },
  /** A change of a path with this name is made, and then fails. */
  apply: async () => {
    const { Tree } = await dist('state/state-machine.js');
    replace(Tree.prototype, 'apply', (original, command, context) => {
      const result = original(command, context);
      if (String(command.body.path).includes('poison')) throw new Error('afflicted');
      return result;
    });
  },
  /** A byte of the first state that is handed on goes bad on its way. */
  transit: async () => {
    const { Checkpointer } = await dist('server/replica/checkpointer.js');
    let isStruck = false;
    replace(Checkpointer.prototype, 'serve', async function* (original, request) {
      for await (const chunk of original(request)) {
        const rows = Uint8Array.from(chunk.rows);
        if (!isStruck && rows.length > 0) rows[rows.length >> 1] ^= 1;
        isStruck = true;
        yield { ...chunk, rows };
      }
    });
  },
};

await AFFLICTIONS[process.env.ROLLCALL_TEST_AFFLICTION]();
