/** Source patches that modules need when they are bundled into the CommonJS build of the CLI. */
import { join } from 'node:path';
import protobuf from 'protobufjs';
import { root } from './staleness.mjs';

const HEALTH_PROTO = join(root, 'node_modules/grpc-health-check/proto/health/v1/health.proto');

/** Patches by the suffix of the module path. */
export const CLI_PATCHES = {
  '/dist/cli/main.js': wrapInAsyncFunction,
  '/dist/cli/demo/web-server.js': wrapInAsyncFunction,
  '/dist/cli/commands/bench/thread.js': wrapInAsyncFunction,
  '/grpc-health-check/build/src/health.js': (code) =>
    replaceOrThrow(
      code,
      "loadSync)('health/v1/health.proto'",
      `fromJSON)(${JSON.stringify(protobuf.loadSync(HEALTH_PROTO).toJSON())}`,
    ),
};

/**
 * Wraps the code after the imports in an async function, because a CommonJS script cannot use
 * top-level await. As with top-level await, the exit code is 13 if the function never finishes.
 */
function wrapInAsyncFunction(code) {
  const [, imports, rest] = /^(?:#!.*\n)?((?:import [^;]*;\s*)*)([\s\S]*)$/.exec(code);
  return `${imports}
    const reportUnsettled = () => { process.exitCode ??= 13; };
    process.once('beforeExit', reportUnsettled);
    (async () => {\n${rest}\n})().finally(() => process.off('beforeExit', reportUnsettled));`;
}

export function replaceOrThrow(code, from, to) {
  if (!code.includes(from)) throw new Error(`the text to patch was not found: ${from}`);
  return code.replace(from, () => to);
}

/**
 * Returns a bundler plugin that applies the patches, and a function that throws if one has matched
 * no module, which means that the file has moved.
 */
export function createPatcher(patches) {
  const suffixes = Object.keys(patches);
  const unapplied = new Set(suffixes);
  const transform = (code, id) => {
    const suffix = suffixes.find((candidate) => id.replaceAll('\\', '/').endsWith(candidate));
    if (suffix === undefined) return undefined;
    unapplied.delete(suffix);
    return { code: patches[suffix](code) };
  };
  const assertAllApplied = () => {
    if (unapplied.size > 0) throw new Error(`no module matches ${[...unapplied].join(' or ')}`);
  };
  return { plugin: { name: 'module-patches', transform }, assertAllApplied };
}
