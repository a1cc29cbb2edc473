/**
 * Setup that runs before each test file in the tiers that may not start processes (see
 * test/tiers.mjs). It seeds the property tests, and fails any test that opens a socket or starts a
 * process against its tier's rules, or that tries to reach an address that it does not own.
 */
import childProcess from 'node:child_process';
import dgram from 'node:dgram';
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import * as fc from 'fast-check';
import { afterAll, afterEach, inject } from 'vitest';
import { FOLDERS } from '../../tiers.mjs';
import { guardNetwork } from './network-guard.js';

declare module 'vitest' {
  interface ProvidedContext {
    folder: keyof typeof FOLDERS;
    seed: number;
  }
}

const folder = inject('folder');
const violations: string[] = [];
const restorers: (() => void)[] = [];

/**
 * Makes a method throw, by default for all arguments. The violation is also recorded, because the
 * code under test may catch the error.
 */
function forbid<Owner extends object>(
  owner: Owner,
  method: keyof Owner,
  message: string,
  isForbidden: (args: unknown[]) => boolean = () => true,
): void {
  const original = owner[method];
  owner[method] = function (this: Owner, ...args: unknown[]) {
    if (!isForbidden(args)) return Reflect.apply(original as () => unknown, this, args);
    violations.push(message);
    throw new Error(message);
  } as never;
  restorers.push(() => {
    owner[method] = original;
  });
}

/** Returns whether an argument or an option is an address in 127.0.0.0/8 other than 127.0.0.1. */
function hasLinuxOnlyAddress(args: unknown[]): boolean {
  // `net.connect` passes its arguments to the socket as one array.
  return args.flat().some((arg) => {
    const { host, address, localAddress } = Object(arg);
    return [arg, host, address, localAddress].some(
      (value) => typeof value === 'string' && /^(::ffff:)?127\.(?!0\.0\.1$)[\d.]+$/.test(value),
    );
  });
}

function reportViolations(): void {
  const [first] = violations.splice(0);
  if (first !== undefined) throw new Error(first);
}

fc.configureGlobal({ seed: inject('seed') });

restorers.push(guardNetwork((message) => violations.push(message)));

const NO_PROCESSES = `tests in test/${folder} may not start processes: move the test to test/e2e`;
forbid(childProcess.ChildProcess.prototype, 'spawn' as never, NO_PROCESSES);
for (const method of ['spawnSync', 'execSync', 'execFileSync'] as const)
  forbid(childProcess, method, NO_PROCESSES);
if (!FOLDERS[folder].sockets) {
  const message = `tests in test/${folder} may not open sockets: move the test to test/protocol or test/integration`;
  forbid(net.Server.prototype, 'listen', message);
  forbid(net.Socket.prototype, 'connect', message);
  forbid(dgram.Socket.prototype, 'bind', message);
} else if (!FOLDERS[folder].realTime) {
  const message = `tests in test/${folder} may use only the loopback addresses of macOS, 127.0.0.1 and ::1: move the test to test/integration`;
  forbid(net.Server.prototype, 'listen', message, hasLinuxOnlyAddress);
  forbid(net.Socket.prototype, 'connect', message, hasLinuxOnlyAddress);
  for (const method of ['bind', 'connect', 'send'] as const)
    forbid(dgram.Socket.prototype, method, message, hasLinuxOnlyAddress);
}
syncBuiltinESMExports();

afterEach(reportViolations);
afterAll(() => {
  for (const restore of restorers.toReversed()) restore();
  syncBuiltinESMExports();
  reportViolations();
});
