/**
 * Fault injection, preloaded before a member's own code to cause failures that cannot be triggered
 * from outside. ROLLCALL_TEST_AFFLICTION selects one fault. Most are triggered by SIGURG, which is
 * ignored by default.
 */
import { pathToFileURL } from 'node:url';

/** Imports a module from the build that the member runs. */
const importFromBuild = (path) =>
  import(new URL(`../${path}`, pathToFileURL(process.argv[1])).href);
const onSignal = (inject) => process.on('SIGURG', inject);

/**
 * Replaces a method with `inject`, which receives the original method and the arguments, and
 * decides whether to call it.
 */
function patchMethod(prototype, name, inject) {
  const original = prototype[name];
  if (typeof original !== 'function') throw new Error(`no method ${name}`);
  prototype[name] = function (...args) {
    return inject.call(this, (...originalArgs) => original.apply(this, originalArgs), ...args);
  };
}

/** Makes a method throw once, on its first call after the signal. */
function throwOnce(prototype, name) {
  let isArmed = false;
  onSignal(() => {
    isArmed = true;
  });
  patchMethod(prototype, name, (original, ...args) => {
    if (!isArmed) return original(...args);
    isArmed = false;
    throw new Error('afflicted');
  });
}

const BLOCK_MS = 5_000;
const HOUR_MS = 3_600_000;
const SWING_MS = 150;

const FAULTS = {
  /** Blocks the event loop. */
  block: () =>
    onSignal(() => {
      const untilMs = performance.now() + BLOCK_MS;
      while (performance.now() < untilMs);
    }),
  /** Makes the wall clock cycle between one hour behind, correct, and one hour ahead. */
  clock: () => {
    const now = Date.now;
    let isSwinging = false;
    onSignal(() => {
      isSwinging = true;
    });
    // Patch the clock immediately, because a member captures `Date.now` when it is loaded.
    const swing = () => (Math.floor(performance.now() / SWING_MS) % 3) - 1;
    Date.now = () => now() + (isSwinging ? HOUR_MS * swing() : 0);
  },
  'unary handler': async () => {
    const { UnaryCallerPool } = await importFromBuild('protocols/grpc/unary-calls.js');
    throwOnce(UnaryCallerPool.prototype, 'getCaller');
  },
  'stream handler': async () => {
    const { AckValidator } = await importFromBuild('protocols/grpc/session-stream.js');
    throwOnce(AckValidator.prototype, 'recordSent');
  },
  delivery: async () => {
    const { SessionStream } = await importFromBuild('protocols/grpc/session-stream.js');
    throwOnce(SessionStream.prototype, 'deliver');
  },
  core: async () => {
    const { Raft } = await importFromBuild('server/raft/raft.js');
    throwOnce(Raft.prototype, 'step');
  },
  /** Throws after applying a write whose path contains "poison". */
  apply: async () => {
    const { Tree } = await importFromBuild('server/state/state-machine.js');
    patchMethod(Tree.prototype, 'apply', (original, command, context) => {
      const result = original(command, context);
      if (String(command.body.path).includes('poison')) throw new Error('afflicted');
      return result;
    });
  },
  /** Corrupts one byte of the first checkpoint chunk that is sent to another member. */
  transit: async () => {
    const { Checkpointer } = await importFromBuild('server/member/replica/checkpointer.js');
    let isCorrupted = false;
    patchMethod(Checkpointer.prototype, 'serve', async function* (original, request) {
      for await (const chunk of original(request)) {
        const rows = Uint8Array.from(chunk.rows);
        if (!isCorrupted && rows.length > 0) rows[rows.length >> 1] ^= 1;
        isCorrupted = true;
        yield { ...chunk, rows };
      }
    });
  },
};

await FAULTS[process.env.ROLLCALL_TEST_AFFLICTION]();
